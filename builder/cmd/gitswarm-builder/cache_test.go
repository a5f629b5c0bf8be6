package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

const cachedSteps = "FROM base\nRUN echo executed\nCOPY . /src\n"

func TestCacheSurvivesFailureCancellationAndKill(t *testing.T) {
	n := newNode(t)
	n.Inline = cachedSteps
	n.build()
	for name, stop := range map[string]func(string){
		"failure": nil, "cancellation": func(string) { n.cancel() }, "kill": func(string) { n.process.Kill() },
	} {
		if n.Inline, n.onLog = cachedSteps+"RUN echo started; sleep 1000", stop; stop == nil {
			n.Inline = cachedSteps + "RUN false"
		}
		n.write("file", rand.Text())
		_, err := n.try()
		equal(t, name+" left no result", errors.Is(err, buildproto.ErrNoResult), name == "kill")

		text := rand.Text()
		n.write("file", text)
		n.Inline, n.onLog = cachedSteps, nil
		equal(t, "file after "+name, n.files(n.build())["src/file"].text, text)
		equal(t, "step after "+name, n.steps["[2/3] RUN echo executed"], buildproto.Cached)
	}
	n.NoCache = true
	n.build()
	contains(t, n.log, "executed")
}

// A cache mount with an owner is an overlay, and so is a stage that a later build reads.
func TestVolatileOverlaysCanBeMountedAgain(t *testing.T) {
	n := newNode(t)
	for i, want := range []string{"0\n", "0\n1\n"} {
		n.Inline = fmt.Sprintf(`FROM base AS first
RUN grep ' / .*volatile' /proc/mounts >/mount
FROM base
RUN --mount=type=cache,target=/c,uid=1 --mount=from=first,target=/f,rw echo %d >>/c/runs && cp /c/runs /f/mount /
COPY --from=first --link /mount /copy%[1]d`, i)
		equal(t, "runs", n.files(n.build())["runs"].text, want)
	}
}

func TestDamagedCacheIsDiscarded(t *testing.T) {
	n := newNode(t)
	n.Inline = cachedSteps
	n.build()
	for name, text := range map[string]string{
		"status":                "the ID of an earlier boot",
		"records.db":            strings.Repeat("x", 1<<16),
		"containerd.db":         "short",
		"snapshots/metadata.db": "short",
	} {
		must(t, os.WriteFile(filepath.Join(n.StateDir, "cache", name), []byte(text), 0o600))
		n.build()
		equal(t, "step after damage to "+name, n.steps["[2/3] RUN echo executed"], buildproto.Done)
	}
}

func TestBuildsRecoverFromAFullDisk(t *testing.T) {
	n := newNode(t)
	disk := filepath.Join(t.TempDir(), "disk")
	run(t, "mkfs.ext4", "-q", "-m0", disk, "48M")
	run(t, "mount", "-o", "loop", disk, n.StateDir)
	t.Cleanup(func() { run(t, "umount", n.StateDir) })
	for _, step := range []string{
		"cat /dev/zero >/big",
		"--mount=type=cache,target=/c cat /dev/zero >/c/big",
		"head -c 24000000 /dev/urandom >/fits-but-not-its-layer",
	} {
		n.Inline = "FROM base\nRUN " + step
		n.expectFailure(buildproto.DiskFull)
		n.Inline = "FROM base\nRUN head -c 20000000 /dev/zero >/big && rm /big"
		n.build()
	}
}

func TestCacheIsPrunedToItsBound(t *testing.T) {
	n := newNode(t)
	n.CacheBytes = 16 << 20
	for i := range 6 {
		n.Inline = fmt.Sprintf("%sRUN --mount=type=cache,target=/c%d head -c 2000000 /dev/urandom | tee /c%[2]d/f >/f", cachedSteps, i)
		n.build()
		var used int64
		fmt.Sscan(run(t, "du", "-sB1", n.StateDir), &used)
		if used > n.CacheBytes+1<<20 { // the databases are not counted
			t.Fatalf("build %d left %d bytes", i, used)
		}
	}
	equal(t, "the shared step", n.steps["[stage-0 2/4] RUN echo executed"], buildproto.Cached)
}
