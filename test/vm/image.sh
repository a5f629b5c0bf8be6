#!/usr/bin/env bash
# Prints the directory that holds a stock Debian 13 server: disk.img, vmlinuz and initrd.img.
# The first run builds it, which takes minutes; the user's cache keeps it until this file changes.
set -euo pipefail
cache=${XDG_CACHE_HOME:-$HOME/.cache}/gitswarm-lab
image=$cache/vm-$(sha256sum <"$0" | cut -c1-16)
mkdir -p "$cache"
exec 9>"$cache/vm.lock"
flock 9
[ ! -d "$image" ] || { echo "$image"; exit; }

work=$image.building root=$image.building/root
rm -rf --one-file-system "$work"
mkdir "$work"
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive

# The mounts of the installation stay in a mount namespace of its own.
unshare --mount bash -euo pipefail -s "$root" >&2 <<'INSTALL'
root=$1
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
debootstrap --variant=minbase trixie "$root" </dev/null
mount -t proc proc "$root/proc"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
mkdir -p "$root/etc/initramfs-tools/conf.d"
printf 'MODULES=list\nCOMPRESS=zstd\nCOMPRESSLEVEL=1\n' >"$root/etc/initramfs-tools/conf.d/small"
printf '%s\n' virtio_pci virtio_blk crc32c_generic ext4 >"$root/etc/initramfs-tools/modules"
chroot "$root" apt-get -qq -y --no-install-recommends install \
	linux-image-amd64 initramfs-tools zstd kmod e2fsprogs systemd-sysv systemd-resolved udev dbus procps \
	apparmor ufw firewalld docker.io docker-cli openssh-server ca-certificates curl crun runc nftables iproute2 </dev/null
chroot "$root" systemctl enable systemd-networkd
chroot "$root" systemctl disable firewalld
chroot "$root" apt-get clean
rm -rf "$root"/usr/sbin/policy-rc.d "$root"/etc/dpkg/dpkg.cfg.d/unsafe-io "$root"/var/lib/apt/lists/*_*
: >"$root/etc/machine-id"
echo '/dev/vda / ext4 errors=remount-ro 0 1' >"$root/etc/fstab"
mkdir -p -m 700 "$root/root/.ssh"
mkdir -p "$root/var/log/journal"
INSTALL

cp "$root"/boot/vmlinuz-* "$work/vmlinuz"
cp "$root"/boot/initrd.img-* "$work/initrd.img"
mkfs.ext4 -q -d "$root" "$work/disk.img" 8G >&2
rm -rf --one-file-system "$root"
mv "$work" "$image"
echo "$image"
