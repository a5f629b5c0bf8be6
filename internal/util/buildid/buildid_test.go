package buildid

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadMatchesGoTool(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// Unlike `go tool buildid`, this reuses the standard library that was compiled for the tests.
	out, err := exec.CommandContext(t.Context(), "go", "run", "cmd/buildid", self).Output()
	if err != nil {
		t.Fatalf("run the buildid tool: %v", err)
	}
	if id, err := Read(self); err != nil || id == "" || id != strings.TrimSpace(string(out)) {
		t.Errorf("Read = %q, %v; want %s", id, err, out)
	}
}

func TestReadRejectsNonELFFile(t *testing.T) {
	text := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(text, []byte("#!/bin/sh\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if id, err := Read(text); err == nil {
		t.Errorf("Read of a script = %q, want an error", id)
	}
}
