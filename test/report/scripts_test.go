package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const sample = "test/report/testdata/sample/"

// script runs one of the project's scripts in dir, detached from the run that this test is part of.
func script(t *testing.T, dir string, wantSuccess bool, name string, args ...string) string {
	t.Helper()
	path, err := filepath.Abs("../../scripts/" + name)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GITSWARM_TEST_RESULTS=", "MAKEFLAGS=")
	output, err := cmd.CombinedOutput()
	if (err == nil) != wantSuccess {
		t.Fatalf("%s %v: %v\n%s", name, args, err, output)
	}
	return string(output)
}

func contains(t *testing.T, output string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(output, want) {
			t.Errorf("%q is missing from:\n%s", want, output)
		}
	}
}

func TestReportShowsEveryFailureAndTheReasonOfEverySkip(t *testing.T) {
	t.Setenv("GITSWARM_TEST_STRICT", "")
	output := script(t, ".", false, "test", "-vet=off", "-count=1", "./"+sample+"...")
	contains(t, output, "got 1, want 2", "about to exit", "undefined: missing",
		"Skipped: no-such-program is not installed\n  "+sample+"mixed: TestLacksProgram\n  "+sample+"none: all tests\n",
		"  "+sample+"mixed: TestFails/inner\n", "  "+sample+"crash", "  "+sample+"broken\n",
		"\n1 passed, 4 failed, 2 skipped\n")
	_, summary, _ := strings.Cut(output, "\nFailed:\n")
	contains(t, summary, "got 1, want 2", "the output of a command")
	if strings.Contains(output, "noise") {
		t.Errorf("tests that did not fail have output:\n%s", output)
	}
}

func TestUnmetNeedFailsOnlyInCI(t *testing.T) {
	args := []string{"-vet=off", "-count=1", "-run=Lacks", "./" + sample + "mixed", "./" + sample + "none"}
	t.Setenv("GITSWARM_TEST_STRICT", "")
	contains(t, script(t, ".", true, "test", args...), "0 failed, 2 skipped")
	t.Setenv("GITSWARM_TEST_STRICT", "1")
	contains(t, script(t, ".", false, "test", args...), "2 failed, 0 skipped")
}

func TestStagesKeepGoingAndRerunOnlyWhatFailed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// left and right meet at a pipe, so they pass only side by side.
	write("Makefile", `first: ; mkfifo pipe
broken: ; test -e fixed
left: ; timeout 300 sh -c 'echo hello >pipe'
right: ; timeout 300 cat pipe
last: ; rm pipe
`)
	stages := func(wantSuccess bool, wantRuns int, flags ...string) string {
		t.Helper()
		output := script(t, dir, wantSuccess, "stages", append(flags, "first", "broken left + right", "last")...)
		if runs := strings.Count(output, "== make "); runs != wantRuns {
			t.Errorf("%d targets ran, want %d:\n%s", runs, wantRuns, output)
		}
		return output
	}
	contains(t, stages(false, 5, "--record", "record"), "Failed stages: broken\n")
	stages(false, 1, "--record", "record", "--failed")
	write("fixed", "")
	contains(t, stages(true, 1, "--record", "record", "--failed"), "== make broken\n", "ok in an earlier run")
	stages(true, 5, "--record", "record")
}
