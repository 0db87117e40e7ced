#!/usr/bin/env bash
# Installs what a Debian 12 machine lacks to build, run and test Rookery: Debian
# packages, and Go in the version given, by Debian's own older Go. It changes
# nothing that is there. With a second argument, "test" or "soak", it installs what
# only tests have a use for, too.
set -euo pipefail
version=$1
export PATH=$PATH:/usr/local/go/bin

packages=(podman runc conmon catatonit nftables btrfs-progs iproute2 busybox-static dnsutils zstd jq gcc libc6-dev make git gnupg openssh-client ca-certificates curl procps util-linux dbus-daemon)
installed() { dpkg-query -W -f '${db:Status-Abbrev}' "$1" 2>/dev/null | grep -q '^ii'; }
missing=()
for p in "${packages[@]}"; do
  installed "$p" || missing+=("$p")
done
enough() { command -v go >/dev/null && [ "$(printf '%s\n' "go${version%.*}" "$(go env GOVERSION)" | sort -V | head -1)" = "go${version%.*}" ]; }
enough || command -v go >/dev/null || missing+=(golang-go)
if [ ${#missing[@]} -gt 0 ]; then
  [ "$(id -u)" = 0 ] || { echo "these packages are missing: ${missing[*]}; install them, or run this as root" >&2; exit 1; }
  echo "installing ${missing[*]}"
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
fi
# Of use to one test each. As they come they are off, Postgres if no database is made for it. firewalld,
# which has a test too, is not installed here, since it starts at once and closes the machine.
extra=()
for p in ufw postgresql sqlite3 redis-tools swtpm minisign chromium restic rsync bindfs xfsprogs; do
  [ -z "${2:-}" ] || installed "$p" || extra+=("$p")
done
if [ ${#extra[@]} -gt 0 ] && [ "$(id -u)" = 0 ]; then
  settings=/etc/postgresql-common/createcluster.d
  mkdir -p $settings
  echo 'create_main_cluster = false' >$settings/rookery.conf
  { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${extra[@]}" >/dev/null; } ||
    echo "${extra[*]} cannot be installed: the tests of ufw and XFS will be left out, and those of the console, a database, a TPM, restic, folders and shares will fail" >&2
  rm $settings/rookery.conf
  rmdir --ignore-fail-on-non-empty --parents $settings
fi

# For test/nas. The servers run only inside User-mode Linux: their units are masked first, or they would start here.
if [ "${2:-}" = soak ] && [ "$(id -u)" = 0 ]; then
  nas=()
  for p in user-mode-linux kmod cifs-utils samba nfs-kernel-server; do installed "$p" || nas+=("$p"); done
  mask() { echo "masking $*"; mkdir -p /etc/systemd/system; for unit; do ln -sf /dev/null "/etc/systemd/system/$unit.service"; done; }
  installed samba || mask smbd nmbd samba-ad-dc
  installed nfs-kernel-server || mask nfs-server
  [ ${#nas[@]} = 0 ] ||
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${nas[@]}" >/dev/null; } ||
    echo "${nas[*]} cannot be installed: the tests of NFS and SMB will fail" >&2
fi

[ -z "${2:-}" ] || configs/node.sh bin/node || echo "Node.js cannot be installed: the console's tests and linters will fail" >&2

# A test signs in to a host of its own. An SSH server that was installed would let others in, too.
if [ -n "${2:-}" ] && [ ! -e bin/sshd ]; then
  scratch=$(mktemp -d)
  (cd "$scratch" && apt-get download -qq openssh-server libwrap0 && for p in *.deb; do dpkg -x "$p" sshd; done) &&
    mkdir -p bin && mv "$scratch/sshd" bin/sshd || echo "openssh-server cannot be downloaded: the test of \`rookery peers add\` will fail" >&2
  rm -rf "$scratch"
fi

# The name server of the test of ACME's dns-01. Installed, it would start. Its libraries come with dnsutils.
if [ -n "${2:-}" ] && ! bin/bind9/usr/sbin/named -v >/dev/null 2>&1; then
  scratch=$(mktemp -d)
  (cd "$scratch" && apt-get download -qq "bind9=$(dpkg-query -W -f '${Version}' bind9-libs)" && dpkg -x ./*.deb bind9) &&
    mkdir -p bin && rm -rf bin/bind9 && mv "$scratch/bind9" bin/bind9 || echo "bind9 cannot be downloaded: the test of dns-01 will fail" >&2
  rm -rf "$scratch"
fi

enough && exit 0
[ "$(id -u)" = 0 ] || { echo "Go $version is missing: run this as root" >&2; exit 1; }
echo "installing Go $version in /usr/local/go"
[ ! -e /usr/local/go ] || { echo "/usr/local/go is an older Go; move it away" >&2; exit 1; }
scratch=$(mktemp -d)
trap 'chmod -R u+w "$scratch"; rm -rf "$scratch"' EXIT
# The toolchain is a module, checked against the checksum database as any other.
module=golang.org/toolchain@v0.0.1-go$version.linux-$(dpkg --print-architecture)
(cd "$scratch" && GOFLAGS=-mod=mod GOPATH="$scratch/go" go mod download "$module")
cp -r "$scratch/go/pkg/mod/$module" /usr/local/go
chmod -R u+w /usr/local/go
chmod +x /usr/local/go/bin/* /usr/local/go/pkg/tool/*/*  # an older Go drops the mode
