package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
	"github.com/gitswarm/gitswarm/swarm"
)

// protectFromRestore keeps the task of a restore from writing to any storage but its staged copy.
// Given a mount and its source on the node, it returns what to mount instead: an overlay whose
// writes go with the task, or else the source itself, read-only.
func (r *Runtime) protectFromRestore(b *blueprint, m swarm.Mount, source string, index int) (swarm.Mount, string) {
	shadowed, isShadow := b.Spec.Once.Restore.Shadowed[m.Target]
	if m.Kind == swarm.MountVolume && !isShadow || m.Source == swarm.DockerAPI {
		return m, source // the staged copy, or storage of the task's own
	}
	scratch := isShadow // a volume that is not on this node stays anonymous
	if name, err := volumeDir(shadowed); err == nil {
		if data := filepath.Join(r.config.Dir, "volumes", name, dataDir); pathExists(data) {
			source, scratch = data, false
		}
	}
	if m.ReadOnly {
		return m, source
	}
	name := "scratch-" + strconv.Itoa(index)
	target := filepath.Join(r.runDir(b.id), "sub", name)
	if err := mountScratchLayer(source, filepath.Join(r.dir(b.id), name), target); err != nil {
		m.ReadOnly = !scratch // for example, the source is a file or contains the data directory
		return m, source
	}
	return m, target
}

// mountScratchLayer mounts a copy-on-write view of lower on target, and keeps the changes in dir.
func mountScratchLayer(lower, dir, target string) error {
	opened, err := os.OpenFile(lower, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer opened.Close()
	info, err := opened.Stat()
	if err != nil {
		return err
	}
	upper, work, owner := filepath.Join(dir, "upper"), filepath.Join(dir, "work"), info.Sys().(*syscall.Stat_t)
	if err := errors.Join(
		os.MkdirAll(upper, 0o700), os.MkdirAll(work, 0o700), makeTarget(target, true),
		os.Chown(upper, int(owner.Uid), int(owner.Gid)), os.Chmod(upper, info.Mode()), // the overlay's root has the attributes of upper
	); err != nil {
		return err
	}
	// The descriptor avoids escaping commas and colons in the path.
	options := fmt.Sprintf("lowerdir=/proc/self/fd/%d,upperdir=%s,workdir=%s", opened.Fd(), upper, work)
	if hostfeatures.Unprivileged() { // trusted.* attributes need the real root
		return unix.Mount("overlay", target, "overlay", 0, options+",userxattr")
	}
	// These options skip syncing changes that are discarded anyway, let directories be renamed, and make
	// chown copy no data. Some kernels lack them.
	if unix.Mount("overlay", target, "overlay", 0, options+",volatile,index=off,redirect_dir=on,metacopy=on") == nil {
		return nil
	}
	return unix.Mount("overlay", target, "overlay", 0, options)
}
