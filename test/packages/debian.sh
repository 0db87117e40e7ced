#!/usr/bin/env bash
# Makes a new Debian 12 in a directory, and downloads there what a package needs, without installing it.
#   debian.sh DIRECTORY PACKAGE.deb PACKAGE.rpm
set -euo pipefail
root=$1 package=$2
command -v mmdebstrap >/dev/null || apt-get install -y -qq --no-install-recommends mmdebstrap >/dev/null
rm -rf "$root"
mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,openssh-server,iproute2,curl,ca-certificates,procps,rpm bookworm "$root"
cp /etc/resolv.conf "$root/etc/resolv.conf"
cp "$package" "$root/root/rookery.deb"
cp "$3" "$root/root/rookery.rpm"
chroot "$root" sh -ec 'apt-get update -qq; apt-get install -y -qq --download-only /root/rookery.deb runc >/dev/null'
