package lab

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"testing"
)

// SIGTERM to a process group also ends go test, which reads the output of the test binary.
func TestCleanupContinuesWithoutAReader(t *testing.T) {
	WipeIfAsked()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cleanup := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cleanup.Env, cleanup.Stderr = append(os.Environ(), wipeEnv+"=|"+dir+"|"), writer
	result := cleanup.Run()
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s was left behind: %v", dir, result)
	}
}
