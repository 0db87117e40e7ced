#!/usr/bin/env bash
# Makes the root file system of a newer system in a directory, for lab hosts to boot. It has nothing of Rookery.
#   root.sh debian13|podman6 DIRECTORY [PACKAGE...]
# debian13 is Debian 13 with its own Podman, crun and systemd. podman6 is that with the newest Podman and crun that Debian has.
# The directory is there only once it is complete.
set -euo pipefail
system=${1:-} root=${2:-}
[[ $system =~ ^(debian13|podman6)$ && $root ]] || { echo "usage: $0 debian13|podman6 DIRECTORY [PACKAGE...]" >&2; exit 2; }
shift 2
[ "$(id -u)" = 0 ] || { echo "$0 installs packages in $root: run it as root" >&2; exit 1; }
command -v mmdebstrap >/dev/null || apt-get install -y -qq --no-install-recommends mmdebstrap >/dev/null

packages=(systemd-sysv dbus podman crun conmon catatonit nftables btrfs-progs # what a peer needs
  rsync iproute2 procps curl ca-certificates openssh-server busybox-static bind9-dnsutils zstd restic bindfs e2fsprogs postgresql-client aardvark-dns "$@") # what tests use

# Podman 6 is in experimental until it moves to sid: apt takes the newer one. A mirror's lists of these two may be past their date.
newest() {
  printf 'deb [check-valid-until=no] http://deb.debian.org/debian %s main\n' sid experimental >"$1/etc/apt/sources.list.d/newest.list"
  cat >"$1/etc/apt/preferences.d/newest" <<END
Package: podman netavark golang-github-containers-common golang-github-containers-image crun conmon
Pin: release o=Debian
Pin-Priority: 900

Package: *
Pin: release n=sid
Pin-Priority: 100
END
  chroot "$1" sh -ec 'apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --solver 3.0 --no-strict-pinning podman netavark crun conmon >/dev/null
    apt-get clean; rm -rf /var/lib/apt/lists/*'
  [ "$(chroot "$1" dpkg-query -W -f '${Version}' podman | cut -d. -f1)" -ge 6 ] || { echo "Debian has no Podman 6 in sid or experimental" >&2; return 1; }
}
hooks=()
[ "$system" = debian13 ] || hooks=(--customize-hook="set -e; $(declare -f newest); newest \"\$1\"")

mkdir -p "$(dirname "$root")"
rm -rf --one-file-system "$root.new"
mmdebstrap --quiet --variant=minbase --include="${packages[*]}" "${hooks[@]}" \
  --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' trixie "$root.new"
rm -rf --one-file-system "$root"
mv "$root.new" "$root"
chroot "$root" dpkg-query -W podman crun conmon systemd
