package straydata

import (
	"io/fs"
	"slices"
)

// HasDatabase reports whether a tree is a database server's data directory, or has one near its top.
func HasDatabase(tree fs.FS) (found bool) {
	entries := 0
	_ = fs.WalkDir(tree, ".", func(_ string, entry fs.DirEntry, err error) error { // the function returns no error
		entries++
		if found = err == nil && slices.Contains(databaseFiles, entry.Name()); found || entries > maxEntries {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
