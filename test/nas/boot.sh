#!/usr/bin/env bash
# Runs a test program in User-mode Linux, beside Debian's NFS server and Samba. It is made for `go test -exec`:
#   boot.sh PROGRAM ARGUMENT...
# That kernel has this machine's files read-only, and no network but its own loopback.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin

if [ -z "${ROOKERY_NAS_RUN:-}" ]; then
  run=$(mktemp -d)
  trap 'rm -rf "$run"' EXIT
  printf '%q ' "$@" >"$run/command"
  # In a session of its own, because it ends by killing its process group.
  setsid -w linux.uml mem=600M rootfstype=hostfs rootflags=/ ro quiet con=null con0=null,fd:1 "uml_dir=$run" \
    "ROOKERY_NAS_RUN=$run" "init=$(realpath "$0")" </dev/null 2>&1 | tee "$run/output" || true
  grep -q '^exit status 0' "$run/output"
  exit
fi

trap 'echo "exit status $?"; busybox poweroff -f' EXIT
mount -t proc proc /proc
mount -t sysfs sys /sys
for dir in /run /mnt /var/lib/samba /var/lib/nfs /var/log /var/cache/samba; do mount -t tmpfs tmpfs $dir; done
mkdir -p /mnt/{lib/modules,tmp,nfs,smb} /var/lib/samba/private /var/lib/nfs/v4recovery /var/log/samba /run/samba
ln -s "/usr/lib/uml/modules/$(uname -r)" /mnt/lib/modules/
printf '#!/bin/sh\nexec /sbin/modprobe -d /mnt "$@"\n' >/mnt/modprobe
chmod +x /mnt/modprobe
echo /mnt/modprobe >/proc/sys/kernel/modprobe
/mnt/modprobe -a ipv6 nfsd nfsv4 cifs
ip link set lo up

mount -t tmpfs tmpfs /mnt/nfs
mkdir /mnt/nfs/{data,squashed}
mount -t tmpfs -o mode=755 tmpfs /mnt/nfs/squashed
touch /var/lib/nfs/{etab,rmtab}
mount -t nfsd nfsd /proc/fs/nfsd
rpcbind
exportfs -i -o rw,insecure,no_subtree_check,no_root_squash,fsid=0 127.0.0.1:/mnt/nfs
exportfs -i -o rw,insecure,no_subtree_check,fsid=1 127.0.0.1:/mnt/nfs/squashed
rpc.mountd
rpc.nfsd --grace-time 10 --lease-time 10 2

cat >/run/smb.conf <<END
[global]
load printers = no
disable spoolss = yes
map to guest = bad user
[data]
path = /mnt/smb
read only = no
[open house]
path = /mnt/smb
guest ok = yes
END
smbd -s /run/smb.conf -D

TMPDIR=/mnt/tmp bash "$ROOKERY_NAS_RUN/command"
