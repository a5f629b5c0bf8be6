package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	// The search runs its own executable through `go test -exec`.
	if os.Getenv(recordEnv) != "" {
		main()
		return
	}
	m.Run()
}

const sampleTests = `package sample

import (
	"os"
	"runtime"
	"testing"
)

func TestSteady(t *testing.T) {}

func TestExcluded(t *testing.T) { t.Fail() }

func TestNeedsTwoProcs(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 {
		t.Fatal("only one proc")
	}
}

func TestExitsWithOneSeed(t *testing.T) {
	if os.Getenv("RAPID_SEED") == "6" {
		os.Exit(3)
	}
}
`

func TestSearchListsFailuresByTest(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"go.mod":                "module sample\n",
		"Makefile":              "check:\n\tgo test -vet=off $(TESTFLAGS) -skip Excluded ./sample\n",
		"sample/sample_test.go": sampleTests,
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	o := options{runs: 4, seed: 4, loops: 1, jobs: 2, packages: regexp.MustCompile(""), logDir: "logs"}
	if err := search(t.Context(), &out, o, []string{"check"}); err == nil {
		t.Error("the search succeeded although tests failed")
	}
	match := regexp.MustCompile(`2 tests failed in 4 runs of test binaries
sample \(no test\)
    seed 6: \S+
sample TestNeedsTwoProcs
    seed 4: (\S+)
$`).FindStringSubmatch(out.String())
	if match == nil {
		t.Fatalf("unexpected report:\n%s", &out)
	}
	if log, err := os.ReadFile(match[1]); err != nil || !strings.Contains(string(log), "only one proc") {
		t.Errorf("the log lacks the failure: %q, %v", log, err)
	}
	if logs, err := os.ReadDir("logs"); err != nil || len(logs) != 2 {
		t.Errorf("got %d logs (%v), want those of the 2 failed runs", len(logs), err)
	}
}

func TestInterruptKeepsEarlierFailuresOfARunningBinary(t *testing.T) {
	dir := t.TempDir()
	binary, started := filepath.Join(dir, "sample.test"), filepath.Join(dir, "started")
	script := `#!/bin/sh
trap 'echo "--- FAIL: TestInterrupted (0s)"; exit 1' INT
echo "--- FAIL: TestEarlier (0s)"
: >started
while :; do sleep 0.1; done
`
	if err := os.WriteFile(binary, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(started, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		defer interrupt()
		if _, err := os.ReadFile(started); err != nil {
			t.Error(err)
		}
	}()
	suites := []suite{{Package: "sample", Dir: dir, Binary: binary, Env: os.Environ()}}
	results, err := repeat(ctx, t.Output(), options{runs: 1, seed: 1, jobs: 1, logDir: dir}, suites)
	if err == nil {
		t.Error("an interrupted search succeeded")
	}
	if len(results) != 1 || strings.Join(results[0].failed, " ") != "TestEarlier" {
		t.Fatalf("got %+v, want one result with the failure of TestEarlier", results)
	}
	if _, err := os.Stat(results[0].log); err != nil {
		t.Errorf("the log was not kept: %v", err)
	}
}
