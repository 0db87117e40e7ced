#!/usr/bin/busybox sh
# The first process of the machine that arm-run.sh boots.
export PATH=/usr/sbin:/usr/bin:/applets
trap 'echo "exit status $?"; busybox poweroff -f' EXIT
set -e
busybox mkdir -p /applets /dev /proc /sys /tmp
busybox mount -t proc proc /proc
busybox --install -s /applets
[ -e /bin/sh ] || ln -s /usr/bin/busybox /bin/sh # for a pool's standby
mount -t devtmpfs dev /dev
mount -t sysfs sys /sys
for module in /modules/*; do insmod "$module"; done
mount -t ext4 -o noinit_itable /dev/vda /tmp
echo "Linux $(uname -r), $(grep -m1 KernelPageSize /proc/self/smaps)"
cd /tmp
sh ./command
