//go:build !linux

package console

import (
	"io/fs"
	"os"
	"runtime"
)

// pipeHasInput reports whether a pipe holds data, which is its size on macOS. On Windows that is not
// known, so every pipe counts.
func pipeHasInput(_ *os.File, info fs.FileInfo) bool {
	return info.Size() > 0 || runtime.GOOS == "windows"
}
