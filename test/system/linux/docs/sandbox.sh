# Prepares the shell that runs the commands of one page, and defines the functions for rules.ts. It has network, mount and process
# namespaces of its own. Its working directory looks like a built clone, and is inside the writable folder $SANDBOX.
set -e
clone=$PWD
ip link set lo up
mount --bind "$SANDBOX" "$SANDBOX"
mkdir -p "$SANDBOX"/{clone/{build,node_modules},etc,tmp}
ln -s "$clone"/{Makefile,scripts,synod,*.json,.npmrc,.mocharc.json,src,gen,test,bench,proto,deploy,release,examples,clients} "$SANDBOX/clone"
ln -s "$clone"/build/{.built,.tests-built,bin,go,package,src,gen,test,bench,*.binpb} "$SANDBOX/clone/build"
ln -s "$clone"/node_modules/{*,.bin,.package-lock.json} "$SANDBOX/clone/node_modules"
for name in alternatives ld.so.cache; do [ ! -e /etc/$name ] || cp -R /etc/$name "$SANDBOX/etc"; done
# A namespace of an unprivileged user has a single user id.
echo 'synod:x:0:0::/:/bin/sh' > "$SANDBOX/etc/passwd"
echo 'hosts: files' > "$SANDBOX/etc/nsswitch.conf"
echo '127.0.0.1 localhost' > "$SANDBOX/etc/hosts"
mount --bind "$SANDBOX/etc" /etc
mount --bind -r "$clone" "$clone"
mount -o remount,bind,ro /
cd "$SANDBOX/clone"
export HOME=$SANDBOX TMPDIR=$SANDBOX/tmp PATH=$clone/build/bin:$clone/build/interop:$PATH
set +e -o pipefail -a

# Repeats a command until it succeeds, for at most 100 s, which is less than the limit of a whole line.
eventually() {
  local end=$((SECONDS + 100))
  until eval "$*"; do ((SECONDS < end)) && sleep 0.2 || return; done
}

# Clusters on loopback

# Waits until the replicas at these ports serve.
serving() { for port; do eventually "curl -fs 127.0.0.1:$port/health" || return; done; }

# Prints the id of the process that listens on a port.
pid_at() { ss -Hlntp "sport = $1" | grep -oP 'pid=\K\d+' | head -1; }

# Prints the port of the replica that leads, once there is one.
leader_of() {
  local port
  eventually "for port in $*; do curl -s 127.0.0.1:\$port/metrics | grep -x 'synod_leading 1' && break; done" > /dev/null && echo $port
}

# Ends all other processes of the namespace, and deletes the data of `make run`.
clean_up() {
  [ $$ = 1 ] || return
  kill -9 -1
  eventually '[ -z "$(ss -Hlnt)" ]' && rm -rf data
}

# Clusters on the machines db1.example.com to db3.example.com

# Runs a command on a machine.
on() { MACHINE=$1 NAME=db$1 nsenter --net --target "$(< "$SANDBOX/machine-$1")" bash -o pipefail -c "${*:2}"; }

# Gives each machine an address.
machines() {
  ip link add name switch up type bridge && ip address add 10.0.0.254/24 dev switch || return
  for n in 1 2 3; do
    unshare --net sh -c "echo \$\$ > '$SANDBOX/machine-$n' && exec sleep infinity" &
    echo "10.0.0.$n db$n.example.com" >> /etc/hosts
    eventually "[ -s '$SANDBOX/machine-$n' ]" &&
      ip link add name cable$n up master switch type veth peer name eth0 netns $! &&
      on $n "ip link set lo up && ip link set eth0 up && ip address add 10.0.0.$n/24 dev eth0" || return
  done
}

# Requests a path from the replica on a machine.
request() { curl -fs --max-time 5 --cacert tls/ca.crt --cert tls/client.crt --key tls/client.key "https://db$1.example.com:7101$2"; }
healthy() { for n; do eventually request $n /health || return; done; }

set +a
