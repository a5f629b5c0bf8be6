// Package straydata looks for a database that a container has written where no copy of its volumes includes
// it. It judges by the names of files, reads a bounded number of them, and never opens one.
package straydata

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const maxEntries = 2000 // that are read of one tree

var (
	// databaseFiles are in the data directories of PostgreSQL, MySQL, MariaDB, MongoDB and Redis.
	databaseFiles = []string{"PG_VERSION", "ibdata1", "mysql.ibd", "aria_log_control", "WiredTiger", "dump.rdb", "appendonly.aof.manifest"}
	// databaseDirs are where their images keep them, unless PGDATA is set.
	databaseDirs = []string{"/var/lib/postgresql", "/var/lib/pgsql", "/var/lib/mysql", "/var/lib/mongodb", "/var/lib/redis", "/bitnami", "/data"}

	runtimeFiles = []string{".pid", ".lock", ".log", ".tmp"}
)

// Container is a running container.
type Container struct {
	Root    fs.FS            // as the container sees it; nil if the node cannot look inside
	Named   map[string]fs.FS // its writable named volumes, by target
	Mounts  []string         // the targets of all mounts
	PGData  string           // the variable PGDATA
	Started time.Time
}

// Find returns the database that a container keeps in its writable layer, or the zero value.
func Find(c Container) (found swarm.StrayData) {
	onlyData := len(c.Named) > 0
	for _, volume := range c.Named {
		onlyData = onlyData && isEmpty(volume)
	}
	if dir := c.databaseInLayer(); dir != "" {
		return swarm.StrayData{Path: dir, Layer: true, Database: true, Only: onlyData}
	}
	return found
}

// databaseInLayer returns the directory of a database that is on no mount, or "". One that came with the image
// and is never written does not count.
func (c Container) databaseInLayer() string {
	for _, dir := range append([]string{path.Clean(c.PGData)}, databaseDirs...) {
		if c.Root == nil || !path.IsAbs(dir) || isInAny(dir, c.Mounts) {
			continue
		}
		if tree, err := fs.Sub(c.Root, dir[1:]); err == nil {
			if files := c.examine(tree, dir, c.Started); files.database && files.data {
				return dir
			}
		}
	}
	return ""
}

// contents records which kinds of file a tree has.
type contents struct{ data, database bool }

// examine reads the tree that a container has at dir, without the mounts in it. Only files that were modified
// after since count as data.
func (c Container) examine(tree fs.FS, dir string, since time.Time) (found contents) {
	entries := 0
	_ = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error { // the function returns no error
		at := path.Join(dir, name)
		switch entries++; {
		case entries > maxEntries || found.database && found.data:
			return fs.SkipAll
		case err != nil:
			return nil
		case name != "." && slices.Contains(c.Mounts, at):
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		case !entry.Type().IsRegular() || slices.Contains(runtimeFiles, path.Ext(name)):
			return nil
		}
		inPGData := path.IsAbs(c.PGData) && isBelow(at, c.PGData)
		found.database = found.database || inPGData || slices.Contains(databaseFiles, entry.Name())
		if info, err := entry.Info(); err == nil && !info.ModTime().Before(since) {
			found.data = true
		}
		return nil
	})
	return found
}

// isEmpty reports whether a tree certainly has no files.
func isEmpty(tree fs.FS) bool {
	empty, entries := true, 0
	_ = fs.WalkDir(tree, ".", func(_ string, entry fs.DirEntry, err error) error { // the function returns no error
		if entries++; err != nil || !entry.IsDir() || entries > maxEntries {
			empty = false
			return fs.SkipAll
		}
		return nil
	})
	return empty
}

func isBelow(name, dir string) bool {
	return strings.HasPrefix(name, strings.TrimSuffix(path.Clean(dir), "/")+"/")
}

func isInAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return name == dir || isBelow(name, dir) })
}
