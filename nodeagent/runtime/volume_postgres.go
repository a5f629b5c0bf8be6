package runtime

import (
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
)

// Each scan of the volumes looks for PostgreSQL's data, so the search is short. It reaches 18/docker.
const (
	postgresSearchDepth = 2
	postgresSearchWidth = 64 // entries that are read of a directory
	postgresSearchDirs  = 6  // a directory with more subdirectories is not searched
)

// postgresDirectories returns swarm.VolumeCopy.Postgres for a volume's directory. What cannot be read is left out.
func postgresDirectories(volume string) string {
	root, err := os.Open(volume)
	if err != nil {
		return ""
	}
	defer root.Close()
	return searchPostgres(root, ".", postgresSearchDepth)
}

func searchPostgres(root *os.File, dir string, depth int) (found string) {
	version, _ := readBounded(root, path.Join(dir, "PG_VERSION"))
	if data := (dbupgrade.Directory{Major: strings.TrimSpace(string(version)), Path: dir}); data.Valid() {
		found = data.String()
	}
	if depth == 0 || found != "" && dir != "." {
		return found
	}
	opened, err := openIn(root, dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return found
	}
	defer opened.Close()
	entries, _ := opened.ReadDir(postgresSearchWidth)
	if found != "" { // version 18 and later may have started below the files of an earlier one
		entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !dbupgrade.Directory{Major: e.Name()}.Valid() })
	}
	if entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() }); len(entries) > postgresSearchDirs {
		return found
	}
	slices.SortFunc(entries, func(a, b os.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	for _, entry := range entries {
		found += searchPostgres(root, path.Join(dir, entry.Name()), depth-1)
	}
	return found
}
