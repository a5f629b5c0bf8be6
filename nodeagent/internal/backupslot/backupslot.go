// Package backupslot removes the replication slot of continuous backups from the files of a PostgreSQL server
// that could not start with it. It never changes the files of a server that may be running.
package backupslot

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
)

// maxFileSize limits what is read of a configuration file, in bytes.
const maxFileSize = 1 << 20

// setting matches a line of a configuration file, or an option, with a setting that can rule out slots.
var setting = lazyregexp.New(`(?im)(?:^[ \t]*|-c[ \t]*['"]?|--)(wal[_-]level|max[_-]replication[_-]slots)[ \t]*[= \t][ \t]*['"]?(\w+)`)

// Settings are those that a container gives its server. They take precedence in this order.
type Settings struct {
	Command []string
	Files   []string // the contents of the mounted files
}

// Release removes the slot from a data directory in dir if the server's settings allow no slots. The function
// is called only if there is a slot.
func Release(dir string, settings func() Settings) (released bool, err error) {
	root, err := os.OpenRoot(dir) // a container can plant symbolic links
	if err != nil {
		return false, nil // the mount is a file
	}
	defer root.Close()
	for _, data := range dataDirectories(root.FS()) {
		slot := path.Join(data, "pg_replslot", continuous.Slot)
		if _, err := root.Lstat(slot); err != nil {
			continue
		}
		if _, err := root.Lstat(path.Join(data, "postmaster.pid")); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		s := settings()
		if forbidsSlots(read(root, data, "postgresql.conf"), strings.Join(s.Files, "\n"),
			read(root, data, "postgresql.auto.conf"), strings.Join(s.Command, " ")) {
			return true, root.RemoveAll(slot)
		}
	}
	return false, nil
}

// dataDirectories returns the places where images keep the data: the mount itself, or a directory such as
// pgdata or 18/docker.
func dataDirectories(mount fs.FS) []string {
	const maxEntries = 20 // a larger directory holds something else
	dirs := []string{"."}
	for at := 0; at < len(dirs); at++ {
		if strings.Contains(dirs[at], "/") {
			continue
		}
		for _, name := range subdirectories(mount, dirs[at], maxEntries) {
			dirs = append(dirs, path.Join(dirs[at], name))
		}
	}
	return dirs
}

// subdirectories returns none if the directory cannot be read, or has more entries than the limit.
func subdirectories(mount fs.FS, dir string, limit int) (names []string) {
	file, err := mount.Open(dir)
	if err != nil {
		return nil
	}
	defer file.Close()
	entries, _ := file.(fs.ReadDirFile).ReadDir(limit + 1)
	for _, entry := range entries {
		if entry.IsDir() && len(entries) <= limit {
			names = append(names, entry.Name())
		}
	}
	return names
}

// read returns the text of a regular file, or "".
func read(root *os.Root, dir, name string) string {
	name = path.Join(dir, name)
	if info, err := root.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxFileSize {
		return ""
	}
	text, _ := root.ReadFile(name)
	return string(text)
}

// forbidsSlots evaluates sources of settings, of which the last one takes precedence.
func forbidsSlots(sources ...string) bool {
	var minimal, noSlots bool
	for _, source := range sources {
		for line := range strings.Lines(source) {
			line, _, _ = strings.Cut(line, "#")
			for _, match := range setting.FindAllSubmatch([]byte(strings.ToLower(line)), -1) {
				if name, value := string(match[1]), string(match[2]); strings.HasPrefix(name, "wal") {
					minimal = value == "minimal"
				} else {
					noSlots = value == "0"
				}
			}
		}
	}
	return minimal || noSlots
}
