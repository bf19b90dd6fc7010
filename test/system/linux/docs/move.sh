# The reader's etcd for move.test.ts: three members with TLS and users, and a client that keeps writing. It needs sandbox.sh.
set -a
ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
etcd_members=db1=https://db1.example.com:2380,db2=https://db2.example.com:2380,db3=https://db3.example.com:2380

# Runs etcdctl as a user, with this port of all machines.
client() { etcdctl --user "$1:secret" --endpoints "$(printf "https://db%s.example.com:$2\n" 1 2 3 | paste -s -d ,)" "${@:3}"; }

# Starts the program $etcd on a machine.
start_etcd() {
  "$etcd" --name $NAME --data-dir $NAME.etcd --initial-cluster $etcd_members --bcrypt-cost 4 \
    --listen-peer-urls https://0.0.0.0:2380 --initial-advertise-peer-urls https://$NAME.example.com:2380 \
    --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://$NAME.example.com:2379 \
    --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth \
    --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt --peer-client-cert-auth &>> $NAME.log &
}

# Replaces the directory of a machine's etcd by the snapshot of the way back.
restore_etcd() {
  rm -r $NAME.etcd && "$restorer" snapshot restore back.db --name $NAME --data-dir $NAME.etcd --initial-cluster $etcd_members \
    --initial-advertise-peer-urls https://$NAME.example.com:2380
}

# The sandbox has no systemd.
systemctl() {
  [ "$*" = 'disable --now etcd' ] || return
  local pid=$(pid_at 2379)
  kill -9 $pid && eventually '[ -z "$(pid_at 2379)" ]'
}

# Creates the certificates and the cluster. etcd requires the certificate of a peer to name the address that it connects from.
existing_etcd() {
  machines && synod certs . --hosts db1.example.com,db2.example.com,db3.example.com,10.0.0.1,10.0.0.2,10.0.0.3 || return
  for n in 1 2 3; do on $n start_etcd; done
  echo secret > root.password
  eventually client root 2379 endpoint health &&
    client root 2379 user add root:secret && client root 2379 user grant-role root root &&
    client root 2379 user add app:secret && client root 2379 role add app && client root 2379 user grant-role app app &&
    client root 2379 role grant-permission app --prefix readwrite app/ && client root 2379 auth enable &&
    client root 2379 put private key
}

# Puts new keys through a port, and lists those that were acknowledged.
keep_writing() {
  for ((n = 0; n < 10000; n++)); do
    if client app $1 put app/$1-$n value; then echo app/$1-$n >> acknowledged-$1; fi
    sleep 0.2
  done &> writer-$1.log
}

# Waits until another put through a port is acknowledged.
writes_continue() {
  local count=$(wc -l < acknowledged-$1)
  eventually "((\$(wc -l < acknowledged-$1) > $count))"
}

# Fails unless the cluster at a port has every acknowledged key, and restricts the user as before.
has_everything() {
  sort acknowledged-* > expected
  client app $1 get --prefix --keys-only app/ | sort > found || return
  ! comm -23 expected found | grep . && client root $1 get private | grep -x key &&
    { client app $1 get private 2>&1 || true; } | grep 'permission denied'
}
set +a
