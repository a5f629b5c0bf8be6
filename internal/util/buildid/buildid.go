// Package buildid reads the build ID that the Go linker embeds in a binary. Builds with identical
// content have the same ID.
package buildid

import (
	"debug/elf"
	"strings"
)

// noteHeaderSize is the number of bytes before the ID in its ELF note: three 4-byte fields and the
// owner name, "Go" (https://go.dev/src/cmd/internal/buildid/note.go).
const noteHeaderSize = 16

// Read returns the Go build ID of the binary at path, as printed by `go tool buildid`, or "" if it
// has none. It returns an error if path is not an ELF file.
func Read(path string) (string, error) {
	file, err := elf.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()

	section := file.Section(".note.go.buildid")
	if section == nil {
		return "", nil
	}
	note, err := section.Data()
	if err != nil || len(note) <= noteHeaderSize {
		return "", err
	}
	return strings.TrimRight(string(note[noteHeaderSize:]), "\x00"), nil
}
