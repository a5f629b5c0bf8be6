package main

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// buildBinaries builds the binaries with scripts/build, or copies those that make has built with it.
// It returns the path of gitswarm.
func buildBinaries(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	build := exec.Command("../../scripts/build", dir)
	if prebuilt := os.Getenv("GITSWARM_LAB_BIN"); prebuilt != "" {
		build = exec.Command("cp", filepath.Join(prebuilt, "gitswarm"), filepath.Join(prebuilt, "gitswarm-client"), dir)
	}
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, text)
	}
	return filepath.Join(dir, "gitswarm")
}

// commandWithoutDaemon returns a command whose GITSWARM_HOST has no daemon listening.
func commandWithoutDaemon(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Args[0] = "gitswarm" // under this name, the test binary runs main
	cmd.Env = append(os.Environ(), "GITSWARM_HOST=unix:///dev/null")
	return cmd
}

func TestClientRunsEveryCommandWithoutDaemonCode(t *testing.T) {
	t.Parallel()
	client := buildBinaries(t) + "-client"
	cmd := commandWithoutDaemon(client, "version")
	cmd.Env = append(cmd.Env, "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	must(t, err)
	checkInitTrace(t, string(trace))

	for _, command := range rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}).Commands() {
		help, err := commandWithoutDaemon(client, command.Name(), "--help").CombinedOutput()
		if want := cmp.Or(command.Long, command.Short); err != nil || !strings.Contains(string(help), want) {
			t.Errorf("gitswarm-client %s --help = %q, %v; want gitswarm's help text", command.Name(), help, err)
		}
	}
}

// checkInitTrace checks GODEBUG=inittrace=1 output for heavy packages and excessive allocation.
func checkInitTrace(t *testing.T, trace string) {
	t.Helper()
	bytes := 0
	for _, line := range regexp.MustCompile(`(?m)^init (\S+) .* (\d+) bytes`).FindAllStringSubmatch(trace, -1) {
		size, err := strconv.Atoi(line[2])
		must(t, err)
		bytes += size
		for _, heavy := range []string{"santhosh-tekuri/jsonschema", "prometheus/client_golang", "hashicorp/raft", "protobuf/types", "gitswarm/gitsync"} {
			if strings.Contains(line[1], heavy) && !strings.HasSuffix(line[1], "/sops") { // `secret edit` needs sops
				t.Errorf("%s was initialized; gitswarm-client must not import it", line[1])
			}
		}
	}
	if bytes == 0 || bytes > 900_000 { // about 820,000 in 2026, against 4,700,000 for the full binary
		t.Errorf("package initialization allocated %d bytes, want 1 to 900000", bytes)
	}
}

// BenchmarkStart reports the median startup CPU time of an empty Go program, gitswarm and
// gitswarm-client. The runs are interleaved.
func BenchmarkStart(b *testing.B) {
	program := buildBinaries(b)
	empty := filepath.Join(b.TempDir(), "empty")
	source := empty + ".go"
	must(b, os.WriteFile(source, []byte("package main\n\nfunc main() {}\n"), 0o600))
	if text, err := exec.Command("go", "build", "-o", empty, source).CombinedOutput(); err != nil {
		b.Fatalf("build: %v\n%s", err, text)
	}

	cpuTimes := map[string][]time.Duration{}
	for b.Loop() {
		for name, cmd := range map[string]*exec.Cmd{
			"empty": exec.Command(empty), "gitswarm": commandWithoutDaemon(program, "version"),
			"client": commandWithoutDaemon(program+"-client", "version"),
		} {
			if err := cmd.Run(); err != nil {
				b.Fatalf("run %s: %v", name, err)
			}
			cpuTimes[name] = append(cpuTimes[name], cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		}
	}
	for name, times := range cpuTimes {
		slices.Sort(times)
		b.ReportMetric(float64(times[len(times)/2].Microseconds())/1000, name+"-ms")
	}
}
