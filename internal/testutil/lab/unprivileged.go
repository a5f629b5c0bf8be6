package lab

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
)

// The IDs of an unprivileged host, as LXC maps them by default.
const firstMappedID, mappedIDs = 100_000, 65_536

// delegateCgroupsScript creates the cgroups named $1 and gives them to the user $2.
const delegateCgroupsScript = `set -e
for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*; do
	[ -e "$hierarchy/cgroup.procs" ] && [ ! -L "$hierarchy" ] || continue
	own=$hierarchy/gitswarm/$1
	mkdir -p "$own/init"
	if [ "$hierarchy" = /sys/fs/cgroup ]; then
		for part in "$hierarchy" "${own%/*}"; do
			for name in $(cat "$part/cgroup.controllers"); do echo "+$name" >"$part/cgroup.subtree_control" || true; done
		done
	elif [ -e "$hierarchy/cpuset.cpus" ]; then
		for part in "${own%/*}" "$own" "$own/init"; do
			cat "$hierarchy/cpuset.cpus" >"$part/cpuset.cpus"
			cat "$hierarchy/cpuset.mems" >"$part/cpuset.mems"
		done
	fi
	chown -R "$2:$2" "$own"
done`

// inCgroupScript runs a command in the cgroups with the path $1.
const inCgroupScript = `for procs in /sys/fs/cgroup/gitswarm/$1/cgroup.procs /sys/fs/cgroup/*/gitswarm/$1/cgroup.procs; do
	[ ! -e "$procs" ] || echo 0 >"$procs"
done; shift; exec "$@"`

// bootUnprivilegedScript is the first process of an unprivileged host. It waits until it has been moved into
// its cgroups, and makes them the root of its own.
const bootUnprivilegedScript = `read -r _
exec unshare --cgroup bash -c '
set -e
mount --make-rprivate /
[ -w /dev/null ] || mount -n --bind "$GITSWARM_LAB_BOX/null" /dev/null # some machines reserve theirs for root
hierarchies=$(ls /sys/fs/cgroup)
mount -n -t sysfs sysfs /sys
if [ -z "${hierarchies##*cgroup.controllers*}" ]; then
	mount -n -t cgroup2 cgroup2 /sys/fs/cgroup
	echo 0 >/sys/fs/cgroup/init/cgroup.procs # a cgroup with processes cannot pass its controllers on
else
	mount -n -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
	while IFS=: read -r _ names _; do
		case $names in "" | name=*) continue ;; esac
		mkdir "/sys/fs/cgroup/$names"
		mount -n -t cgroup -o "$names" cgroup "/sys/fs/cgroup/$names"
		for name in ${names//,/ }; do [ -e "/sys/fs/cgroup/$name" ] || ln -s "$names" "/sys/fs/cgroup/$name"; done
	done </proc/self/cgroup
fi
` + openBox + `' box "$1"`

// AddUnprivilegedHost boots a host that is like an unprivileged LXC container: its root is an ordinary user of
// this machine, and it has cgroups of its own.
func (c *Cluster) AddUnprivilegedHost(ctx context.Context) (*Host, error) {
	number := strconv.Itoa(len(c.Hosts) + 1)
	h := &Host{Name: "n" + number, Address: subnet + number, cluster: c, unprivileged: true}
	h.Dir = filepath.Join(c.dir, h.Name)
	group, binaries := systemGroup(c.dir, h.Name), filepath.Join(c.dir, "bin")
	c.lab.marks.add(marksOf(h.data())...)
	c.lab.Claim(group)
	c.Hosts = append(c.Hosts, h)
	err := errors.Join(
		os.MkdirAll(h.data(), 0o711), os.Chown(h.data(), firstMappedID, firstMappedID),
		os.Chmod(c.lab.Dir, 0o711), os.Chmod(c.dir, 0o711), os.Chmod(c.ca, 0o644), os.Chmod(c.hostsFile(), 0o644),
		runIn(ctx, c.dir, "mknod", "-m", "666", "null", "c", "1", "3"),
		os.MkdirAll(binaries, 0o755), runIn(ctx, binaries, "install", c.lab.Bin, c.lab.Bin+"-shim", "."),
		runIn(ctx, "/", "bash", "-c", delegateCgroupsScript, "delegate", group, strconv.Itoa(firstMappedID)),
	)
	if err != nil {
		return nil, err
	}
	c.Bin = filepath.Join(binaries, filepath.Base(c.lab.Bin))
	return h, h.Boot()
}

// startUnprivileged starts the box's first process in a user namespace and in the box's cgroups.
func (b *box) startUnprivileged() error {
	ids := []syscall.SysProcIDMap{{HostID: firstMappedID, Size: mappedIDs}}
	attr := b.first.SysProcAttr
	attr.Cloneflags |= syscall.CLONE_NEWUSER | syscall.CLONE_NEWIPC
	attr.UidMappings, attr.GidMappings, attr.GidMappingsEnableSetgroups, attr.Credential = ids, ids, true, &syscall.Credential{}
	b.first.Dir = "/"
	proceed, err := b.first.StdinPipe()
	if err != nil {
		return err
	}
	defer proceed.Close()
	if err := b.first.Start(); err != nil {
		return err
	}
	lists, _ := filepath.Glob(filepath.Join(cgroupRoot, "*", "gitswarm", b.cgroup, "cgroup.procs")) // the pattern is valid
	if len(lists) == 0 {
		lists = []string{filepath.Join(cgroupRoot, "gitswarm", b.cgroup, "cgroup.procs")}
	}
	for _, list := range lists {
		err = errors.Join(err, os.WriteFile(list, []byte(strconv.Itoa(b.pid())), 0o600))
	}
	return err
}

// enterUnprivileged returns a command that runs nsenter with args, as the root of an unprivileged box.
func (b *box) enterUnprivileged(args []string) *exec.Cmd {
	enter := []string{"-c", inCgroupScript, "sh", b.cgroup + "/init", "nsenter", "--user", "--cgroup", "--ipc"}
	return exec.Command("sh", append(enter, args...)...)
}
