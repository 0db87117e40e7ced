#!/usr/bin/env bash
# Tries a package for ARM on a machine that QEMU emulates, with Debian's kernel, systemd, Podman and crun, and no network.
#   emulate.sh PACKAGE.deb
set -euo pipefail
package=$1
arch=$(dpkg-deb --field "$package" Architecture)
case $arch in
  arm64) kernel=linux-image-arm64 qemu=(qemu-system-aarch64 -cpu cortex-a72) ;;
  armhf) kernel=linux-image-armmp-lpae qemu=(qemu-system-arm -cpu cortex-a7) ;;
  *) echo "$package is for $arch: give one for arm64 or armhf" >&2; exit 1 ;;
esac
apt-get install -y -qq --no-install-recommends mmdebstrap qemu-system-arm kmod cpio e2fsprogs >/dev/null
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
root=$dir/root

# Packages are only unpacked: emulated, their scripts take longer than all the rest.
system=base-files,base-passwd,bash,dash,coreutils,diffutils,dpkg,findutils,grep,sed,libc-bin,util-linux,systemd-sysv,udev,kmod,dbus,procps,busybox-static
needed=$(dpkg-deb --field "$package" Depends | sed 's/runc | //; s/ //g')
mmdebstrap --quiet --variant=extract --skip=check/qemu --arch="$arch" --include="$system,$kernel,$needed" \
  --setup-hook='for d in bin sbin lib; do mkdir -p "$1/usr/$d"; ln -s usr/$d "$1/$d"; done' bookworm "$root"
for file in passwd group; do cp "$root/usr/share/base-passwd/$file.master" "$root/etc/$file"; done
rm -rf "$root/var/run"
ln -s /run "$root/var/run"
echo board >"$root/etc/hostname"
echo '127.0.0.1 localhost board' >"$root/etc/hosts"
echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"
: >"$root/etc/machine-id"
cp "$package" "$root/root/rookery.deb"
cp "$(dirname "$0")/board.sh" "$root/root/"
release=$(ls "$root/lib/modules")
depmod -b "$root" "$release"
mkfs.ext4 -q -d "$root" "$dir/disk" 8G

# The drivers for that disk are modules.
mkdir -p "$dir"/initrd/{dev,root}
cp "$root/bin/busybox" "$dir/initrd/"
{
  echo '#!/busybox sh'
  for module in $(modprobe -d "$root" -S "$release" --show-depends -a virtio_mmio virtio_blk crc32c_generic ext4 | awk '/^insmod/ && !seen[$2]++ {print $2}'); do
    cp "$module" "$dir/initrd/"
    echo "/busybox insmod /${module##*/}"
  done
  echo '/busybox mount -t devtmpfs dev /dev; /busybox mount -t ext4 /dev/vda /root; exec /busybox switch_root /root /lib/systemd/systemd'
} | install /dev/stdin "$dir/initrd/init"
(cd "$dir/initrd" && find . | cpio --quiet -o -H newc) >"$dir/initrd.cpio"

timeout 1h "${qemu[@]}" -machine virt -m 1G -nic none -nographic -no-reboot -kernel "$root/boot/vmlinuz-$release" -initrd "$dir/initrd.cpio" \
  -drive "file=$dir/disk,format=raw,if=none,id=disk,cache=unsafe" -device virtio-blk-device,drive=disk \
  -append 'console=ttyAMA0 quiet panic=-1 systemd.default_timeout_start_sec=600 systemd.wants=dbus.service systemd.run=/root/board.sh' </dev/null | tee "$dir/console"
grep -q 'board: passed' "$dir/console"
