package checkout

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
)

// SQLite keeps committed transactions in NAME-wal, and what undoes an unfinished one in NAME-journal. If only the
// database file is mounted, those are in the container's writable layer. They cannot be mounted too, because SQLite
// deletes them. So the node keeps a copy for the next container. The copy is outside _data, because a journal
// corrupts any other version of the database than its own. See https://sqlite.org/howtocorrupt.html, section 1.4.

const (
	journalsDir   = "journals"
	journalRecord = "record"
	sqliteHeader  = "SQLite format 3\x00"
)

var journalSuffixes = []string{"-wal", "-journal"}

// journals describes the kept journals of one database.
type journals struct {
	Database  unwritten.Version `json:"database"`  // that they belong to
	Container string            `json:"container"` // that had them last
	Suffixes  []string          `json:"suffixes"`
}

// A Database is a single file, as one container mounts it.
type Database struct {
	Dir       string // that keeps the journals: that of the checkout or the volume, if it is in one
	Root      string // that Subpath is relative to
	Subpath   string
	Container string
	Name      string // of the file in the container
}

func (d Database) kept(name string) string { return filepath.Join(d.Dir, journalsDir, d.Subpath, name) }

func (d Database) version() unwritten.Version {
	return unwritten.VersionOf(filepath.Join(d.Root, d.Subpath))
}

// Stat returns nil unless the file is an SQLite database.
func (d Database) Stat() *syscall.Stat_t {
	root, err := os.OpenRoot(d.Root)
	if err != nil {
		return nil
	}
	defer root.Close()
	if info, err := root.Lstat(d.Subpath); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	file, err := root.OpenFile(d.Subpath, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer file.Close()
	header := make([]byte, len(sqliteHeader))
	_, _ = io.ReadFull(file, header) // a short read does not match
	if info, err := file.Stat(); err == nil && string(header) == sqliteHeader {
		return info.Sys().(*syscall.Stat_t)
	}
	return nil
}

// KeepJournals copies the database's journals from the container's directory that has its mount point. The
// container must be frozen or have ended.
func (d Database) KeepJournals(from string) error {
	var last journals
	if _, err := atomicfile.ReadJSON(d.kept(journalRecord), &last); err != nil {
		return err
	}
	next := journals{Database: d.version(), Container: d.Container}
	next.Suffixes = slices.DeleteFunc(slices.Clone(journalSuffixes), func(suffix string) bool {
		info, err := os.Lstat(filepath.Join(from, d.Name+suffix))
		return err != nil || !info.Mode().IsRegular() || info.Size() == 0
	})
	if len(next.Suffixes) == 0 {
		if last.Container != d.Container { // this one has never had them
			return nil
		}
		return os.RemoveAll(d.kept(""))
	}
	unwritten.Unmark(d.Dir)
	if err := os.MkdirAll(d.kept(""), 0o700); err != nil {
		return err
	}
	for _, suffix := range next.Suffixes {
		if err := copyJournal(filepath.Join(from, d.Name+suffix), d.kept(suffix)); err != nil {
			return err
		}
	}
	return atomicfile.WriteJSON(d.kept(journalRecord), next, atomicfile.Options{})
}

// RestoreJournals copies the kept journals into a new container's directory that has the database's mount point,
// unless the database has changed since.
func (d Database) RestoreJournals(to string) error {
	var last journals
	if found, err := atomicfile.ReadJSON(d.kept(journalRecord), &last); !found || err != nil {
		return err
	}
	if last.Database != d.version() {
		return os.RemoveAll(d.kept(""))
	}
	for _, suffix := range journalSuffixes {
		if !slices.Contains(last.Suffixes, suffix) {
			continue
		}
		if err := copyJournal(d.kept(suffix), filepath.Join(to, d.Name+suffix)); err != nil {
			return err
		}
	}
	last.Container = d.Container
	return atomicfile.WriteJSON(d.kept(journalRecord), last, atomicfile.Options{})
}

// copyJournal durably replaces a file with a copy that has the owner and permissions of the original.
func copyJournal(from, to string) error {
	source, err := openFile(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	temp, owner := to+".new", info.Sys().(*syscall.Stat_t)
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, source)
	err = cmp.Or(err, file.Chown(int(owner.Uid), int(owner.Gid)), file.Chmod(info.Mode().Perm()), file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(temp, to)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return atomicfile.SyncFolder(filepath.Dir(to))
}
