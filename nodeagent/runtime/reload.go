package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/security/tmpfs"
	"github.com/gitswarm/gitswarm/swarm"
)

// Reload replaces files in a running container and then sends signal to its main process. Each file
// is replaced atomically: a reader sees either the old or the new contents. On error, some files
// may already have been replaced.
func (r *Runtime) Reload(ctx context.Context, id swarm.TaskID, files []swarm.File, contents map[swarm.Digest][]byte, signal string) error {
	ctx = r.namespaced(ctx)
	t, unlock := r.lock(id)
	defer unlock()
	l, err := r.alive(id)
	if err != nil {
		return err
	}
	if len(files) > 0 {
		if err := r.updateFiles(ctx, t, l, files, contents); err != nil {
			return environmentError("replace files: %w", err)
		}
	}
	if err := l.signal(ctx, signal); err != nil && !l.over() {
		return environmentError("send %s: %w", signal, err)
	}
	return nil
}

func (r *Runtime) updateFiles(ctx context.Context, t *task, l *life, files []swarm.File, contents map[swarm.Digest][]byte) error {
	files, err := r.reloadCheckouts(ctx, t, files, contents)
	if err != nil {
		return err
	}
	mountNS, err := l.openProc(ctx, "ns/mnt")
	if err != nil {
		return err
	}
	defer mountNS.Close()
	targets, _, err := r.mountedBy(ctx, t.id)
	if err != nil {
		return err
	}
	var single []swarm.File
	for _, file := range files {
		if !isDirectory(file) {
			single = append(single, file)
		} else if err := r.updateDirectory(t.cid, file, mountNS, targets); err != nil {
			return fmt.Errorf("update %s: %w", file.Target, err)
		}
	}
	if len(single) == 0 {
		return nil
	}
	return replaceFiles(mountNS, filepath.Join(r.runDir(t.cid), "files"), single, contents) // mounts there are removed with the task
}

// replaceFiles mounts new files in place of the container's current ones. The new files are written
// to a tmpfs, which is mounted at dir only during this call. Afterwards only the container's mounts
// refer to the tmpfs, so its memory is freed when the last of them is removed.
func replaceFiles(mountNS *os.File, dir string, files []swarm.File, contents map[swarm.Digest][]byte) error {
	if err := mountMemory(dir, files, contents); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}
	defer func() { _ = tmpfs.Unmount(dir) }() // on failure, it is unmounted with the task

	swaps := make([]mountSwap, 0, len(files))
	defer func() {
		for _, e := range swaps {
			e.mount.Close()
		}
	}()
	for i, file := range files {
		data, ok := contents[file.Content]
		if !ok {
			return fmt.Errorf("content %s of %s has not been received", file.Content, file.Target)
		}
		path := filepath.Join(dir, strconv.Itoa(i))
		if err := writeFile(path, data, file); err != nil {
			return fmt.Errorf("write %s: %w", file.Target, err)
		}
		mount, err := detachedMount(path, file)
		if err != nil {
			return fmt.Errorf("mount %s: %w", file.Target, err)
		}
		swaps = append(swaps, mountSwap{mount, file.Target})
	}
	return onDisposableThread(func() error { return swapInNamespace(mountNS, swaps) })
}

// mountSwap holds the detached mount of a new file and the path in the container where it is to be
// attached.
type mountSwap struct {
	mount  *os.File
	target string
}

// detachedMount returns a bind mount of path that is not attached to any mount namespace.
func detachedMount(path string, file swarm.File) (*os.File, error) {
	flags := uintptr(unix.MS_NODEV | unix.MS_NOSUID)
	if !file.Writable {
		flags |= unix.MS_RDONLY
	}
	if !executable(file) {
		flags |= unix.MS_NOEXEC
	}
	if err := unix.Mount(path, path, "", unix.MS_BIND, ""); err != nil {
		return nil, err
	}
	for _, change := range []uintptr{unix.MS_PRIVATE, unix.MS_REMOUNT | unix.MS_BIND | flags} {
		if err := unix.Mount("", path, "", change, ""); err != nil {
			return nil, err
		}
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// enterMountNamespace moves the calling thread, which must be disposable, into mountNS.
func enterMountNamespace(mountNS *os.File) error {
	if err := unix.Unshare(unix.CLONE_FS); err != nil { // otherwise all threads would share the new root
		return err
	}
	if err := unix.Setns(int(mountNS.Fd()), unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("enter mount namespace: %w", err)
	}
	return nil
}

// swapInNamespace moves the calling thread into mountNS and applies swaps there.
func swapInNamespace(mountNS *os.File, swaps []mountSwap) error {
	if err := enterMountNamespace(mountNS); err != nil {
		return err
	}
	for _, e := range swaps {
		if err := e.apply(); err != nil {
			return fmt.Errorf("mount %s: %w", e.target, err)
		}
	}
	return nil
}

// apply attaches the new mount beneath the old one and then detaches the old one. Before Linux 6.5
// it mounts on top instead, and the old mount remains until the container exits.
func (e mountSwap) apply() error {
	const flags, beneath = unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_SYMLINKS, 0x200 // MOVE_MOUNT_BENEATH
	err := unix.MoveMount(int(e.mount.Fd()), "", unix.AT_FDCWD, e.target, flags|beneath)
	if errors.Is(err, unix.EINVAL) {
		return unix.MoveMount(int(e.mount.Fd()), "", unix.AT_FDCWD, e.target, flags)
	}
	if err != nil {
		return err
	}
	return unix.Unmount(e.target, unix.MNT_DETACH)
}

// onDisposableThread runs fn on a dedicated OS thread that exits afterwards. It never uses the main
// thread, because /proc/self shows that thread's mounts to the whole process.
func onDisposableThread(fn func() error) error {
	done := make(chan error, 1)
	go func() {
		goruntime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			done <- onDisposableThread(fn)
			goruntime.UnlockOSThread()
			return
		}
		done <- fn()
	}()
	return <-done
}
