# The machines db1.example.com to db3.example.com, which boot with systemd. They share /root with the lab, so no file needs copying.

boot_machines() {
  local n
  for n in 1 2 3; do echo "10.0.0.$n db$n.example.com" >> /etc/hosts; done
  for n in 1 2 3; do
    boot $n &> /var/log/machine-$n.log &
    nspawn[n]=$!
  done
  for n in 1 2 3; do
    eventually "on $n systemctl is-active multi-user.target" &&
      on $n "ip address add 10.0.0.$n/24 dev host0 && ip link set host0 up" || return
  done
}

boot() {
  local disk=/var/lib/db$1 group
  mkdir -p $disk/{upper,work,root}
  mount -t overlay -o lowerdir=/roots/machine,upperdir=$disk/upper,workdir=$disk/work overlay $disk/root
  cp /etc/hosts $disk/root/etc/
  for group in /sys/fs/cgroup/{unified,systemd}/db$1; do mkdir $group && echo $BASHPID > $group/cgroup.procs; done
  SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn --boot --directory $disk/root --machine db$1 --bind /root \
    --network-bridge br0 --register no --keep-unit --resolv-conf off --link-journal no --console pipe
}

# Runs a command on a machine.
on() { MACHINE=$1 nsenter --all --target "$(pgrep -P "${nspawn[$1]}" -x systemd)" bash -o pipefail -c "cd; ${*:2}"; }
on_all() { on 1 "$@" && on 2 "$@" && on 3 "$@"; }

# Requests a path from the replica on a machine.
request() { curl -fsS --max-time 30 --cacert tls/ca.crt --cert tls/client.crt --key tls/client.key "https://db$1.example.com:7101$2"; }
healthy() { for n; do eventually request $n /health || return; done; }

# Writes the configuration of each machine, with its id.
configure() { on_all 'sed "s/^id: 1/id: $MACHINE/" deploy/systemd/synod.yaml > /etc/synod/synod.yaml'; }

lose_disk() { on "$1" 'systemctl stop synod && rm -r /var/lib/synod/*'; }

# Delays each write and sync of a replica by a second, until it stops.
slow_disk() {
  local calls=pwrite64,pwritev,fsync,fdatasync
  on "$1" strace -f -e trace=$calls -e inject=$calls:delay_exit=1s -p '$(systemctl show -P MainPID synod)' &> strace.log &
  eventually grep -qs attached strace.log
}

small_disks() { on_all mount -t tmpfs -o size=256m,mode=755 tmpfs /var/lib; }

# Fills the small disk of a machine, and writes until its replica has used up its reserve.
fill_disk() {
  on "$1" 'head -c 256M /dev/zero > /var/lib/filler'
  for round in {1..8}; do
    for n in {1..16}; do printf "put large/$round/$n %0500000d\n"; done | synod shell --timeout 1m || return
    synod status --wide | grep FULL && return
  done
}
