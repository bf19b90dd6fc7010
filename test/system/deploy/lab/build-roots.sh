#!/bin/bash
# Usage: build-roots.sh DIRECTORY
# Builds three root file systems of Debian, none of which has Node.js. Needs root and debootstrap.
#   base      replaces the base images, because the lab reaches no registry
#   machine   boots with systemd, and has Debian's etcd
#   lab       runs the machines, podman and containerd
set -eu
mkdir -p "$1"
cd "$1"
rm -rf --one-file-system base machine lab

# No mount and no process outlives the command.
isolated() { unshare --mount --pid --uts --fork --kill-child --mount-proc "$@"; }

add_packages() {
  isolated chroot "$1" sh -ec "
    mount -t proc -o ro proc /proc
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends ${*:2}
    apt-get clean"
}

isolated debootstrap --variant=minbase trixie base
# Packages must not start their services.
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin base/usr/sbin/policy-rc.d
echo force-unsafe-io > base/etc/dpkg/dpkg.cfg.d/no-sync
cp /etc/hosts base/etc/
rm base/var/cache/apt/archives/*.deb

cp -a base machine
add_packages machine systemd dbus procps iproute2 curl strace
cp -a machine lab
add_packages machine etcd-server
add_packages lab systemd-container podman runc containerd containernetworking-plugins tini catatonit iptables netavark dnsmasq-base

for root in base machine lab; do
  echo '127.0.0.1 localhost lab' > $root/etc/hosts
  echo 'nameserver 127.0.0.1' > $root/etc/resolv.conf
  rm -rf $root/etc/hostname $root/var/lib/apt/lists/* $root/usr/share/{doc,locale,man}
done
# Each machine draws its own id, and starts only what a test enables.
: > machine/etc/machine-id
rm -rf machine/var/lib/dbus/machine-id machine/etc/systemd/system/{timers.target.wants,multi-user.target.wants/etcd.service}
