package checkout

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
)

// An editor changes the files of a checkout while containers use it. No link of theirs leads it out.
type editor struct {
	*record
	dir         string
	staging     string
	root        *os.Root            // _data
	mark        *unwritten.Manifest // nil if the checkout is written
	mountPoints []string

	touched []string // the paths in _data that have to be synced
	parent  *os.File // keeps the last result of path valid
}

// edit runs a change, and then saves the record, also of a change that has failed halfway.
func edit(dir string, r *record, mountPoints []string, change func(*editor) error) error {
	root, err := os.OpenRoot(filepath.Join(dir, dataDir))
	if err != nil {
		return err
	}
	defer root.Close()
	e := &editor{record: r, dir: dir, staging: filepath.Join(dir, stagingDir), root: root, mountPoints: mountPoints}
	defer e.closeParent()
	if err := errors.Join(os.RemoveAll(e.staging), os.Mkdir(e.staging, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(e.staging)
	err = unwritten.Change(dir, func(mark *unwritten.Manifest) error {
		e.mark = mark
		return change(e)
	})
	if len(e.touched) > 0 {
		paths := []string{dir}
		for _, name := range slices.Compact(slices.Sorted(slices.Values(e.touched))) {
			paths = append(paths, filepath.Join(dir, dataDir, name))
		}
		err = errors.Join(err, syncAll(paths), unwritten.Sync(dir))
	}
	return errors.Join(err, r.save(dir))
}

// maxSingleSyncs is how many files are synced one by one. Syncing the file system is faster for more, but also
// waits for what everything else has written.
const maxSingleSyncs = 64

// syncAll makes files and directories durable. It skips links, and what a container has just removed.
func syncAll(paths []string) error {
	for _, path := range paths {
		if info, err := os.Lstat(path); err != nil || !info.IsDir() && !info.Mode().IsRegular() {
			continue
		}
		file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		if len(paths) > maxSingleSyncs {
			return errors.Join(unix.Syncfs(int(file.Fd())), file.Close())
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// path returns a path to a name in _data that is valid until the next call, or "" if its directory is missing.
func (e *editor) path(name string) string {
	e.closeParent()
	parent, err := e.root.OpenFile(filepath.Dir(name), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return ""
	}
	e.parent = parent
	return fmt.Sprintf("/proc/self/fd/%d/%s", parent.Fd(), filepath.Base(name))
}

func (e *editor) closeParent() {
	if e.parent != nil {
		_ = e.parent.Close() // it was only read
		e.parent = nil
	}
}

func (e *editor) versionOf(name string) unwritten.Version { return unwritten.VersionOf(e.path(name)) }

func (e *editor) hasHash(name, hash string) bool {
	found, err := hashOf(e.path(name))
	return err == nil && found == hash
}

// isClean reports whether a file is as git had it.
func (e *editor) isClean(name string) bool {
	old, known := e.files[name]
	return known && (old.Version != "" && old.Version == e.versionOf(name) || e.hasHash(name, old.Hash))
}

// isMounted reports whether a container may have a mount of a name, or a mount on it.
func (e *editor) isMounted(name string) bool {
	_, isPart := e.Parts[name]
	return isPart || e.Single[name] || slices.Contains(e.mountPoints, name)
}

func (e *editor) isAboveMount(name string) bool {
	return slices.ContainsFunc(e.mountPoints, func(point string) bool { return point != name && contains(name, point) })
}

// stage copies files next to the checkout, so that a full disk changes nothing. They are synced, because a
// power cut would otherwise leave empty files that count as written.
func (e *editor) stage(names []string, source func(name string) string) (staged []string, err error) {
	for i, name := range names {
		staged = append(staged, filepath.Join(e.staging, strconv.Itoa(i)))
		if err := copyFile(source(name), staged[i]); err != nil {
			return nil, err
		}
	}
	return staged, syncAll(staged)
}

// put moves a file or a link into _data. It is atomic, except for a file that is mounted, which keeps its inode.
func (e *editor) put(from, name string) error {
	e.touched = append(e.touched, filepath.Dir(name))
	if err := e.makeDirs(filepath.Dir(name)); err != nil {
		return err
	}
	if old, err := e.root.Lstat(name); err == nil && old.Mode().IsRegular() && e.isMounted(name) {
		if source, err := openFile(from); err == nil {
			defer source.Close()
			if err := e.overwrite(name, source); err != nil {
				return err
			}
			return os.Remove(from)
		}
	}
	return os.Rename(from, e.path(name))
}

func (e *editor) overwrite(name string, source *os.File) error {
	info, err := source.Stat()
	if err != nil {
		return err
	}
	file, err := e.root.OpenFile(name, os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	n, err := io.Copy(file, source)
	err = errors.Join(err, file.Truncate(n), file.Chmod(info.Mode().Perm()), file.Close())
	e.touched = append(e.touched, name)
	return cmp.Or(err, e.root.Chtimes(name, time.Time{}, info.ModTime()))
}

// makeDirs ignores the umask.
func (e *editor) makeDirs(dir string) error {
	if info, err := e.root.Stat(dir); err == nil && info.IsDir() || dir == "." {
		return nil
	}
	if err := e.makeDirs(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := e.root.Mkdir(dir, 0o700); err != nil {
		return err
	}
	e.touched = append(e.touched, filepath.Dir(dir))
	return e.root.Chmod(dir, 0o755)
}

// remove removes a file, and the directories that this leaves empty.
func (e *editor) remove(name string) {
	if e.isMounted(name) || e.root.Remove(name) != nil {
		return
	}
	if e.touched = append(e.touched, filepath.Dir(name)); e.mark != nil {
		e.mark.Set(name, "")
	}
	for dir := filepath.Dir(name); dir != "." && e.removeDir(dir); {
		dir = filepath.Dir(dir)
	}
}

// removeDir removes an empty directory, and reports whether it has.
func (e *editor) removeDir(dir string) bool {
	return !e.isMounted(dir) && unix.Rmdir(e.path(dir)) == nil
}

// keptPath is flat, so that no link of a container is part of it.
func (e *editor) keptPath(key, name string) string {
	sum := sha256.Sum256([]byte(key + "/" + name))
	return filepath.Join(e.dir, replacedDir, hex.EncodeToString(sum[:6]), filepath.Base(name))
}

// keep copies a written file that is about to lose its place.
func (e *editor) keep(source, key, name string) error {
	kept, temp := e.keptPath(key, name), filepath.Join(e.staging, "kept")
	if err := errors.Join(copyFile(source, temp), os.MkdirAll(filepath.Dir(kept), 0o700)); err != nil {
		return err
	}
	return errors.Join(os.Rename(temp, kept), syncAll([]string{kept, filepath.Dir(kept), filepath.Join(e.dir, replacedDir)}))
}

// copyFile copies a link, or a file with its owner, mode and modification time.
func copyFile(from, to string) error {
	if target, err := os.Readlink(from); err == nil {
		return os.Symlink(target, to)
	}
	source, err := openFile(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, source) // it shares the blocks where the file system can
	owner := info.Sys().(*syscall.Stat_t)
	err = errors.Join(err, file.Chown(int(owner.Uid), int(owner.Gid)), file.Chmod(info.Mode()&fs.ModePerm), file.Close())
	return cmp.Or(err, os.Chtimes(to, time.Time{}, info.ModTime()))
}
