package main

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
)

// What a package allocates when it is initialized, every daemon and every command pays for.
func TestNoPackageAllocatesMuchAtStartup(t *testing.T) {
	const limit = 4 << 20
	cmd := exec.Command(os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	output, err := cmd.CombinedOutput()
	packages := regexp.MustCompile(`(?m)^init (\S+) .* (\d+) bytes`).FindAllStringSubmatch(string(output), -1)
	if err != nil || len(packages) == 0 {
		t.Fatalf("trace the startup: %v\n%s", err, output)
	}
	for _, p := range packages {
		if size, _ := strconv.Atoi(p[2]); size > limit {
			t.Errorf("%s allocates %d bytes, want at most %d", p[1], size, limit)
		}
	}
}
