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
	allocated := 0
	for _, match := range regexp.MustCompile(`(\d+) bytes`).FindAllStringSubmatch(binaries[0], -1) {
		size, err := strconv.Atoi(match[1])
		must(t, err)
		allocated += size
	}
	if allocated > 60_000 {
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
	if os.Geteuid() == 0 {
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
}
