// Package firststart records whether the container that first filled a data directory got to the end.
// The entrypoints of database images initialize only an empty directory, and do not notice that an
// earlier attempt was cut short. The package never changes the data, and does not decide when a first
// start is over.
//
// The record is an extended attribute of the directory. It therefore outlives tasks, stacks and
// reboots, moves with the files, and does not make the directory look used.
package firststart

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	attribute       = "user.gitswarm.first-start"
	maxMarkSize     = 1024
	maxEmptyEntries = 100 // a directory with more entries than this holds data, even if none is a file
	maxMarkDepth    = 4   // levels below a volume's directory; PostgreSQL 18 has _data/18/docker
)

// mark is the value of the attribute.
type mark struct {
	Task        swarm.TaskID    `json:"task"` // that fills the directory, or that last found it incomplete
	Service     swarm.ServiceID `json:"service"`
	Generation  uint64          `json:"generation,omitempty"`
	Interrupted bool            `json:"interrupted,omitempty"`
	Inode       uint64          `json:"inode,omitempty"` // of the directory on which it was set
}

// acceptedBy reports whether an operator has restarted the service since this directory was found
// incomplete. A copy has to be found incomplete again, because it may have been restored after the restart.
func (m mark) acceptedBy(own mark) bool {
	restarted := m.Service == own.Service && m.Generation < own.Generation
	return m.Interrupted && restarted && m.Inode == own.Inode
}

// Container is a container that has been created.
type Container struct {
	Task   swarm.AssignedTask
	Mounts map[string]string // writable host paths, by their paths in the container
	Others []string          // the targets of volumes and data directories, which an image may not declare
	Init   bool              // process 1 is an init process, and the entrypoint is its child

	// Runs reports whether another task's container runs on this node.
	Runs func(swarm.TaskID) bool
}

// Start is what a container found in its data directories. It is not safe for concurrent use.
type Start struct {
	container  Container
	pid        int // zero until Started
	database   bool
	filling    []directory // were empty
	incomplete []directory
}

type directory struct {
	*os.File
	path string // in the container
}

// Begin examines the directories of a container that is about to start, and marks the empty ones.
// The result is usable even if there is an error.
func Begin(c Container) (*Start, error) {
	return examine(c, func(s *Start, dir directory) (keep bool, err error) {
		own := mark{Task: c.Task.ID, Service: c.Task.Service, Generation: c.Task.Startup.Generation, Inode: dir.inode()}
		found, marked := dir.mark()
		switch {
		case dir.empty():
			s.filling = append(s.filling, dir)
			return true, dir.setMark(own)
		case !marked, found.Task != own.Task && !found.Interrupted && c.Runs(found.Task):
			return false, nil
		case found.acceptedBy(own):
			return false, dir.removeMark()
		}
		own.Interrupted = true
		s.incomplete = append(s.incomplete, dir)
		return true, dir.setMark(own)
	})
}

// Resume is Begin for a container that an earlier daemon has started. It changes nothing.
func Resume(c Container) (*Start, error) {
	return examine(c, func(s *Start, dir directory) (keep bool, err error) {
		switch found, marked := dir.mark(); {
		case marked && found.Interrupted:
			s.incomplete = append(s.incomplete, dir)
		case marked && found.Task == c.Task.ID:
			s.filling = append(s.filling, dir)
		default:
			return false, nil
		}
		return true, nil
	})
}

// examine passes each data directory of a container to sort, and closes those that it does not keep.
func examine(c Container, sort func(*Start, directory) (keep bool, err error)) (*Start, error) {
	s := &Start{container: c}
	var errs []error
	for _, name := range c.dataPaths() {
		file, err := c.open(name)
		if err != nil {
			continue // it is a file, or is not on a mount
		}
		keep, err := sort(s, directory{file, name})
		if errs = append(errs, err); !keep {
			errs = append(errs, file.Close())
		}
	}
	return s, errors.Join(errs...)
}

// Unfinished reports whether a directory in a tree has a first start that is running or was cut short.
// Directories that cannot be read count as unmarked.
func Unfinished(root string) (found bool) {
	_ = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error { // the function returns no error
		if err != nil || !entry.IsDir() {
			return nil
		}
		if _, err := unix.Lgetxattr(name, attribute, nil); err == nil {
			found = true
			return fs.SkipAll
		}
		if strings.Count(strings.TrimPrefix(name, root), "/") >= maxMarkDepth {
			return fs.SkipDir
		}
		return nil
	})
	return found
}

// dataPaths returns the task's DataDirs, the mounts below them, and Others.
func (c Container) dataPaths() []string {
	paths := slices.Concat(c.Task.Startup.DataDirs, c.Others)
	for i := range paths {
		paths[i] = path.Clean(paths[i])
	}
	for target := range c.Mounts {
		if c.declares(target) {
			paths = append(paths, target)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// declares reports whether a path is in one of the task's DataDirs.
func (c Container) declares(name string) bool {
	return slices.ContainsFunc(c.Task.Startup.DataDirs, func(dir string) bool { return strings.HasPrefix(name+"/", path.Clean(dir)+"/") })
}

// open opens a directory of the container on the closest mount that has it.
func (c Container) open(name string) (*os.File, error) {
	target := name
	for c.Mounts[target] == "" {
		if target == path.Dir(target) {
			return nil, fs.ErrNotExist
		}
		target = path.Dir(target)
	}
	root, err := os.OpenFile(c.Mounts[target], os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return openDirectory(root, "."+strings.TrimPrefix(name, target))
}

// openDirectory does not follow symbolic links out of root.
func openDirectory(root *os.File, name string) (*os.File, error) {
	fd, err := unix.Openat2(int(root.Fd()), name, &unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// Pending reports whether the container began on empty data, and Finish has not been called.
func (s *Start) Pending() bool { return len(s.filling) > 0 }

// Wrote reports whether a directory that was empty has a file now.
func (s *Start) Wrote() bool {
	return slices.ContainsFunc(s.filling, func(dir directory) bool { return !dir.empty() })
}

// Finish records that the first start is over.
func (s *Start) Finish() (err error) {
	for _, dir := range s.filling {
		err = errors.Join(err, dir.removeMark(), dir.Close())
	}
	s.filling = nil
	return err
}

// Incomplete returns a directory whose first start was cut short, or "". The restart of another service
// that shares the directory can accept its data at any time.
func (s *Start) Incomplete() string {
	for _, dir := range s.incomplete {
		if found, _ := dir.mark(); found.Interrupted {
			return dir.path
		}
	}
	return ""
}

// Close releases the directories and leaves their marks.
func (s *Start) Close() {
	for _, dir := range slices.Concat(s.filling, s.incomplete) {
		_ = dir.Close() // it was only read
	}
	s.filling, s.incomplete = nil, nil
}

// empty reports whether the directory has no regular file. Images come with directories and links there.
func (d directory) empty() bool {
	budget := maxEmptyEntries
	return hasNoFiles(d.File, ".", &budget)
}

// hasNoFiles reads no more than budget entries, however large the directory is.
func hasNoFiles(root *os.File, name string, budget *int) bool {
	dir, err := openDirectory(root, name)
	if err != nil {
		return false
	}
	entries, err := dir.ReadDir(*budget + 1)
	_ = dir.Close() // it was only read
	if *budget -= len(entries); *budget < 0 || err != nil && !errors.Is(err, io.EOF) {
		return false
	}
	return !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return entry.Type().IsRegular() || entry.IsDir() && !hasNoFiles(root, path.Join(name, entry.Name()), budget)
	})
}

func (d directory) inode() uint64 {
	var stat unix.Stat_t
	_ = unix.Fstat(int(d.Fd()), &stat) // the directory is open
	return stat.Ino
}

func (d directory) mark() (m mark, found bool) {
	value := make([]byte, maxMarkSize)
	n, err := unix.Fgetxattr(int(d.Fd()), attribute, value)
	return m, err == nil && json.Unmarshal(value[:n], &m) == nil
}

func (d directory) setMark(m mark) error {
	value, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return d.commit(unix.Fsetxattr(int(d.Fd()), attribute, value, 0))
}

func (d directory) removeMark() error { return d.commit(unix.Fremovexattr(int(d.Fd()), attribute)) }

// commit makes a change of the mark survive a power failure. Directories that cannot have one are no error.
func (d directory) commit(err error) error {
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EROFS) {
		return nil
	}
	if err == nil {
		err = d.Sync()
	}
	if err != nil {
		return fmt.Errorf("mark %s: %w", d.path, err)
	}
	return nil
}
