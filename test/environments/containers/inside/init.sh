#!/bin/bash
# The lab's first process. It switches to the root file system that has the tools.
set -euo pipefail
lab=$1 cache=$1/cache root=$1/cache/tools
mount --bind "$root" "$root"
mount --bind "$lab/state" "$root/lab"
for name in node kube coredns base suite deploy installed npm-cache; do mount --bind "$cache/$name" "$root/opt/$name"; done
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
for name in run dev; do mount -t tmpfs -o mode=755 tmpfs "$root/$name"; done
mount -t tmpfs tmpfs "$root/tmp"
for name in null zero full random urandom tty; do touch "$root/dev/$name" && mount --bind "/dev/$name" "$root/dev/$name"; done
mkdir "$root"/dev/{pts,shm}
mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
ln -s /proc/self/fd "$root/dev/fd"
ln -s fd/0 "$root/dev/stdin" && ln -s fd/1 "$root/dev/stdout" && ln -s fd/2 "$root/dev/stderr"
cd "$root"
pivot_root . mnt
cd /
umount --lazy /mnt
mount --make-rshared /
source /opt/suite/inside/common.sh
mount_cgroups
hostname lab
ip link set lo up
echo '127.0.0.1 localhost lab' >/etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
touch /lab/ready
exec catatonit -P
