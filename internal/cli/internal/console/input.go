package console

import (
	"io"
	"io/fs"
	"os"
)

// HasInput reports whether in is a file or pipe with input that has not been read. It does not read
// or block. The idle pipe that ssh or a CI runner provides has no input.
func HasInput(in io.Reader) bool {
	file, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	switch {
	case err != nil:
		return false
	case info.Mode().IsRegular():
		offset, err := file.Seek(0, io.SeekCurrent)
		return err == nil && offset < info.Size()
	}
	return info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0 && pipeHasInput(file, info)
}
