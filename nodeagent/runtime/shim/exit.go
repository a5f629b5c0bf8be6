package shim

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

const exitFile = "exit"

// Exit is the record of a task's end.
type Exit struct {
	Code int       `json:"code"` // 128 plus the signal that killed it
	At   time.Time `json:"at"`
	OOM  bool      `json:"oom,omitempty"`  // the kernel killed one of its processes for lack of memory
	Lost bool      `json:"lost,omitempty"` // Code is made up: no one saw the end

	Fenced bool `json:"fenced,omitempty"` // it was killed because its lease expired
}

// ReadExit reads the record in a task's directory; ok is false if there is
// none.
func ReadExit(dir string) (exit Exit, ok bool) {
	data, err := os.ReadFile(filepath.Join(dir, exitFile))
	if err != nil || json.Unmarshal(data, &exit) != nil {
		return Exit{}, false
	}
	return exit, true
}

// WriteExit writes the record, wholly or not at all but for a power cut. A
// directory that is gone is the error os.ErrNotExist.
func WriteExit(dir string, exit Exit) error {
	data, err := json.Marshal(exit)
	if err != nil {
		return fmt.Errorf("write exit record: %w", err)
	}
	return atomicfile.Write(filepath.Join(dir, exitFile), data, atomicfile.Options{NoSync: true})
}
