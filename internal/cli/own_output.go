package cli

import (
	"io/fs"
	"os"
)

// IsOutput reports whether this process's standard output or standard error goes to a file.
func IsOutput(file fs.FileInfo) bool {
	for _, output := range []*os.File{os.Stdout, os.Stderr} {
		if info, err := output.Stat(); err == nil && os.SameFile(file, info) {
			return true
		}
	}
	return false
}
