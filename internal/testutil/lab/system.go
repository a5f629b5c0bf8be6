package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// debootstrapScript installs a minimal Debian with systemd into the directory $1. The packages in
// the remaining arguments are only downloaded, so that tests can install them offline.
const debootstrapScript = `set -euo pipefail
root=$1 work=$1.making
shift
rm -rf "$work"
debootstrap --variant=minbase --include=systemd-sysv,ca-certificates bookworm "$work"
cp /etc/resolv.conf "$work/etc/"
chroot "$work" apt-get -qq update
chroot "$work" apt-get -qq -y --download-only install "$@"
chroot "$work" systemctl mask console-getty.service
mv "$work" "$root"
`

// prefetchedPackages are gitswarm's dependencies and the tools that installation tests use.
var prefetchedPackages = []string{"crun", "runc", "nftables", "iproute2", "git", "openssh-server", "sudo", "rpm", "dnf", "zypper", "createrepo-c", "podman", "skopeo"}

// debianSystem returns the root directory of a minimal Debian installation. The installation is
// kept in the user's cache directory, so only the first call takes minutes.
func debianSystem(ctx context.Context) (root string, err error) {
	cache, lock, err := lockCache()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	key := sha256.Sum256(fmt.Append(nil, debootstrapScript, prefetchedPackages))
	root = filepath.Join(cache, fmt.Sprintf("system-%x", key[:8]))
	if _, err := os.Stat(root); !errors.Is(err, fs.ErrNotExist) {
		return root, err
	}
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-c", debootstrapScript, "recipe", root}, prefetchedPackages...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive")
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install Debian into %s (package debootstrap): %w\n%s", root, err, text)
	}
	return root, nil
}

// NewMachine adds a host with its own root file system: a fresh Debian with systemd as PID 1 and
// without gitswarm.
func (c *Cluster) NewMachine(ctx context.Context) (*Host, error) {
	system, err := debianSystem(ctx)
	if err != nil {
		return nil, err
	}
	number := strconv.Itoa(len(c.Hosts) + 1)
	h := &Host{Name: "n" + number, Address: subnet + number, cluster: c}
	h.Dir = filepath.Join(c.dir, h.Name)
	h.Disk = filepath.Join(h.Dir, "disk")
	if err := os.MkdirAll(h.Dir, 0o755); err != nil {
		return nil, err
	}
	if text, err := exec.CommandContext(ctx, "cp", "-a", system, h.Disk).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("install %s: %w: %s", h.Name, err, text)
	}
	if err := errors.Join(h.trustRegistry(), os.WriteFile(filepath.Join(h.Disk, "etc/hostname"), []byte(h.Name+"\n"), 0o644),
		os.WriteFile(filepath.Join(h.Disk, "etc/hosts"), []byte("127.0.0.1 localhost "+h.Name+"\n"), 0o644)); err != nil {
		return nil, err
	}
	c.lab.Claim(systemGroup(c.dir, h.Name))
	c.Hosts = append(c.Hosts, h)
	if err := h.Boot(); err != nil {
		return nil, err
	}
	return h, Poll(ctx, time.Minute, h.Name+" has started its services", func() bool {
		state, _ := h.Exec(ctx, "sh", "-c", "systemctl is-system-running || true") // systemd may not be up yet
		return strings.TrimSpace(state) == "running" || strings.TrimSpace(state) == "degraded"
	})
}

// trustRegistry adds the registry's CA to the host's trust store.
func (h *Host) trustRegistry() error {
	text, err := os.ReadFile(h.cluster.ca)
	if err != nil {
		return err
	}
	certificate, _, _ := strings.Cut(string(text), "-----BEGIN PRIVATE KEY")
	if err := os.WriteFile(filepath.Join(h.Disk, "usr/local/share/ca-certificates/lab.crt"), []byte(certificate), 0o644); err != nil {
		return err
	}
	if text, err := exec.Command("chroot", h.Disk, "update-ca-certificates").CombinedOutput(); err != nil {
		return fmt.Errorf("trust the registry on %s: %w: %s", h.Name, err, text)
	}
	return nil
}

// systemGroup returns the name of a host's root cgroup, which is under the gitswarm cgroup.
func systemGroup(dir, name string) string { return filepath.Base(dir) + "-" + name }

// removeSystemGroups removes the root cgroups of all hosts of the cluster in dir.
func removeSystemGroups(dir string) error { return removeGroupsNamed(systemGroup(dir, "*")) }

// bootSystemScript runs as PID 1 of a host. It enters new cgroups and execs systemd. Its arguments
// are the hostname ($1), the root directory ($2) and the name of the cgroups ($3).
const bootSystemScript = `set -e
for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*; do
	[ -e "$hierarchy/cgroup.procs" ] && [ ! -L "$hierarchy" ] || continue
	own=$hierarchy/gitswarm/$3
	mkdir -p "$own"
	for part in "${own%/*}" "$own"; do
		[ ! -e "$part/cpuset.cpus" ] || [ -e "$hierarchy/cgroup.controllers" ] || { cat "$hierarchy/cpuset.cpus" >"$part/cpuset.cpus"; cat "$hierarchy/cpuset.mems" >"$part/cpuset.mems"; }
	done
	echo 0 >"$own/cgroup.procs"
done
exec unshare --cgroup bash -c '
set -e
hostname "$1"
mount --make-rprivate /
mount --bind "$2" "$2"
cd "$2"
hierarchies=$(ls /sys/fs/cgroup)
mount -t proc proc proc
mount -t sysfs sysfs sys
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
	mount -t cgroup2 cgroup2 sys/fs/cgroup
else
	mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
	for name in $hierarchies; do
		mkdir "sys/fs/cgroup/$name"
		case $name in
		unified) mount -t cgroup2 cgroup2 sys/fs/cgroup/unified; mount --bind /dev/null sys/fs/cgroup/unified/cgroup.controllers ;;
		systemd) mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd ;;
		*) mount -t cgroup -o "$name" cgroup "sys/fs/cgroup/$name" ;;
		esac
	done
fi
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do touch dev/$device; mount --bind /dev/$device dev/$device; done
[ ! -e /dev/loop-control ] || cp -a /dev/loop* dev/ # for build caches
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
for n in 0.stdin 1.stdout 2.stderr; do ln -s "/proc/self/fd/${n%.*}" "dev/${n#*.}"; done
mount -t tmpfs -o mode=755 tmpfs run
mkdir -p mnt
pivot_root . mnt
umount -l /mnt
echo open
exec env -i container=lab PATH=/usr/sbin:/usr/bin /lib/systemd/systemd --log-target=null </dev/null >/dev/null 2>&1
' system "$@"
`

// joinCgroupsScript runs a command in the host's cgroups, like a login session.
const joinCgroupsScript = `for procs in /sys/fs/cgroup/cgroup.procs /sys/fs/cgroup/*/cgroup.procs; do [ ! -e "$procs" ] || echo 0 >"$procs"; done; exec "$@"`
