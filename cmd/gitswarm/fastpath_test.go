package main

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/cmd/gitswarm/internal/fastpath"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/util/buildid"
)

func TestOnlyCommandsWithDaemonCodeSkipTheFastPath(t *testing.T) {
	full := strings.Fields("daemon doctor down import leave policy promote release up validate completion help")
	for _, command := range rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}).Commands() {
		if got, want := fastpath.Handles(command.Name()), !slices.Contains(full, command.Name()); got != want {
			t.Errorf("fastpath.Handles(%q) = %t, want %t", command.Name(), got, want)
		}
	}
}

func TestClientCommandsStartWithoutDaemonCodeOnlyNextToTheSameBuild(t *testing.T) {
	if testing.Short() {
		t.Skip("links the binaries")
	}
	t.Parallel()
	program := buildBinaries(t)
	client := program + "-client"

	// trace returns the packages that `gitswarm version` initializes in each binary that it runs.
	trace := func() []string {
		t.Helper()
		cmd := commandWithoutDaemon(program, "version")
		cmd.Env = append(cmd.Env, "GODEBUG=inittrace=1")
		output, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(output), "\nclient ") {
			t.Fatalf("gitswarm version: %v\n%s", err, output)
		}
		return strings.Split(string(output), "init runtime @")[1:]
	}
	binaries := trace()
	if len(binaries) != 2 {
		t.Fatalf("%d binaries ran, want gitswarm and then gitswarm-client", len(binaries))
	}
	checkInitTrace(t, binaries[1])
	if allocated := initBytes(t, binaries[0], ""); allocated > 60_000 {
		t.Errorf("gitswarm allocated %d bytes before it executed the client, want at most 60000:\n%s", allocated, binaries[0])
	}

	ignored := func(what string) {
		t.Helper()
		if len(trace()) != 1 {
			t.Errorf("gitswarm executed a client that %s", what)
		}
	}
	must(t, os.Chmod(program, 0o755))
	must(t, os.Chmod(client, 0o757))
	ignored("anyone can modify")
	must(t, os.Chmod(client, 0o644))
	ignored("is not executable")
	must(t, os.Chmod(client, 0o755))
	if privileges.Root() == nil {
		must(t, os.Chown(client, 1, -1))
		ignored("has another owner")
		must(t, os.Chown(client, 0, -1))
	}
	id, err := buildid.Read(client)
	must(t, err)
	content, err := os.ReadFile(client)
	must(t, err)
	must(t, os.WriteFile(client, []byte(strings.Replace(string(content), id, strings.Repeat("x", len(id)), 1)), 0o755))
	ignored("is from another build")
	must(t, os.Remove(client))
	ignored("does not exist")

	// The daemon, the proxy, the router and the Compose loader pay for the full initialization.
	if allocated := initBytes(t, trace()[0], "github.com/gitswarm/"); allocated > 1_000_000 {
		t.Errorf("gitswarm's own packages allocate %d bytes at startup, want at most 1000000: use lazyregexp or sync.OnceValue", allocated)
	}
}

// initBytes sums what the packages with a path prefix allocate in GODEBUG=inittrace=1 output.
func initBytes(t *testing.T, trace, prefix string) (total int) {
	t.Helper()
	for _, match := range regexp.MustCompile(`(?m)^init `+regexp.QuoteMeta(prefix)+`.* (\d+) bytes`).FindAllStringSubmatch(trace, -1) {
		size, err := strconv.Atoi(match[1])
		must(t, err)
		total += size
	}
	return total
}
