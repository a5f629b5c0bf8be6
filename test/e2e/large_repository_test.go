//go:build workflows

package e2e

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	megabyte         = 1_000_000
	openPullRequests = 20
)

// GITSWARM_SOAK_REPOSITORY sets the repository's size in megabytes.
func TestLargeRepositoryIsStoredOnceAndSurvivesKills(t *testing.T) {
	megabytes, err := strconv.Atoi(cmp.Or(os.Getenv("GITSWARM_SOAK_REPOSITORY"), "200"))
	must(t, err)
	g := onGitea(t, "{comment: true}")
	for _, setting := range [][2]string{{"core.compression", "0"}, {"pack.window", "0"}, {"gc.auto", "0"}} { // random files only get slower
		must(t, exec.CommandContext(t.Context(), "git", "-C", g.repo.Work, "config", setting[0], setting[1]).Run())
	}
	for i := range megabytes {
		must(t, g.repo.Write(randomFile(fmt.Sprint("assets/", i), megabyte)))
	}
	files := shopAt("v2", "")
	files["gitswarm.yaml"] = "commit_status: {forge: gitea}\npreviews: {host: \"{name}.{host}\", max: 20, open: true}\npull_requests: {comment: true, preview: true}\n"
	commit := g.push(files)
	g.killWhileWritingPack("a fetch", int64(megabytes)*megabyte/4)
	g.run(0, "status", "--wait", "--revision", commit, "--timeout", "15m")
	expect(t, "production after a kill during a fetch", g.visit(g.http, "shop.example.org", ""), "v2")

	for number := 1; number <= openPullRequests; number++ {
		branch := fmt.Sprint("change-", number)
		g.commitTo(branch, shopAt("v3", fmt.Sprintf(", environment: {EDITION: '%d'}", number)))
		g.openPull(branch, branch)
		g.comment(number, "shop/web", "is running")
	}
	g.expectPreviewsServe()
	g.expectModestUse(megabytes)

	// Each commit adds a small pack, and only a compaction writes a larger one.
	running, killed := context.WithCancel(t.Context())
	go func() {
		defer killed()
		for sleep.For(running, time.Millisecond) == nil {
			if g.unfinishedPack() > 2*megabyte {
				g.kill()
				return
			}
		}
	}()
	for i := 0; running.Err() == nil; i++ {
		if i == 100 {
			t.Fatal("100 commits have not led to a compaction")
		}
		commit = g.push(randomFile(fmt.Sprint("more/", i), megabyte))
		g.Run(running, "status", "--wait", "--revision", commit) // it fails after the kill
	}
	g.restartAfterKill("a compaction")
	g.wait(g.push(shopAt("v1", "")), 0)
	expect(t, "production after a kill during a compaction", g.visit(g.http, "shop.example.org", ""), "v1")
	g.expectPreviewsServe()
	expect(t, "a plan", g.run(0, "plan", "change-1"), "shop/web")
	g.expectModestUse(megabytes)
}

func randomFile(name string, size int) map[string]string {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails
	return map[string]string{name: string(data)}
}

// cacheBytes sums the sizes of the files in the git cache whose names have a prefix.
func (g *giteaWorld) cacheBytes(prefix string) (bytes int64) {
	_ = filepath.Walk(filepath.Join(g.Dir, "data", "git"), func(_ string, info fs.FileInfo, err error) error { // files come and go
		if err == nil && info.Mode().IsRegular() && strings.HasPrefix(info.Name(), prefix) {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

func (g *giteaWorld) unfinishedPack() int64 { return g.cacheBytes("incoming-") }

func (g *giteaWorld) killWhileWritingPack(during string, size int64) {
	g.t.Helper()
	must(g.t, lab.Poll(g.t.Context(), 15*time.Minute, "the daemon writes a pack", func() bool { return g.unfinishedPack() > size }))
	g.kill()
	g.restartAfterKill(during)
}

func (g *giteaWorld) restartAfterKill(during string) {
	g.t.Helper()
	g.t.Logf("killed during %s, with %d bytes of an unfinished pack", during, g.unfinishedPack())
	_, err := g.StartDaemon(g.t.Context(), g.flags...)
	must(g.t, err)
}

func (g *giteaWorld) expectPreviewsServe() {
	g.t.Helper()
	for number := 1; number <= openPullRequests; number++ {
		host := fmt.Sprintf("pr-%d.shop.example.org", number)
		g.until(host+" serves its version", func() bool { return strings.Contains(g.visit(g.http, host, ""), "v3") })
	}
}

// expectModestUse compares the cache with the size of the random files, which a shallow clone also has.
func (g *giteaWorld) expectModestUse(megabytes int) {
	g.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.Daemon().PID()))
	must(g.t, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var peakKiB int64
	_, err = fmt.Sscan(rest, &peakKiB)
	must(g.t, err)
	cache, peak := g.cacheBytes("")/megabyte, peakKiB*1024/megabyte
	g.t.Logf("for %d MB of files, the cache has %d MB, and the daemon's peak RSS is %d MB", megabytes, cache, peak)
	if cache < int64(megabytes) || cache > int64(megabytes)*3/2 || peak > 300 {
		g.t.Error("want a cache of 1 to 1.5 times the files' size, and at most 300 MB of RSS")
	}
}
