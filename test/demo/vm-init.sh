#!/bin/busybox sh
# shellcheck shell=dash
# PID 1 of the virtual machine that scripts/demo-vm boots. Its arguments are the demo's flags.
set -eu
trap 'busybox stty sane; busybox reboot -f' EXIT # stty waits until the console has sent its output
export PATH=/usr/bin HOME=/tmp GITSWARM_LAB_BIN=/demo/bin GIT_TEMPLATE_DIR=

# An OCI runtime cannot pivot away from the initramfs, but it can from a bind mount of it.
if [ ! -e /bin/sh ]; then
	/usr/bin/busybox --install -s /usr/bin
	mount -o bind / /mnt
	cd /mnt
	mount -o move . /
	exec chroot . /init "$@"
fi

mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
mount -t tmpfs -o size=32g tmp /tmp # only a limit; the daemon would report a smaller disk as full
ln -s git /usr/bin/git-receive-pack
ln -s git /usr/bin/git-upload-pack
for module in virtio_pci virtio_rng virtio_console virtio_net crc32c_generic overlay; do
	modprobe -q $module || true # it may be built in
done

hostname demo
echo 'root:x:0:0:root:/tmp:/bin/sh' >/etc/passwd
echo '127.0.0.1 localhost demo' >/etc/hosts
echo 'nameserver 192.168.76.3' >/etc/resolv.conf
ip link set lo up
ip link set eth0 up
ip address add 192.168.76.15/24 dev eth0
ip route add default via 192.168.76.2

cd /demo
status=0
{ stty -opost <&1 && bin/rollout "$@"; } >/dev/hvc0 2>&1 || status=$?
echo "demo-status=$status"
