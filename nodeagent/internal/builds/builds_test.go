package builds

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func needRoot(t *testing.T) {
	if testing.Short() {
		t.Skip("uses the kernel")
	}
	privileges.Require(t, privileges.Containers)
}

func unpacked(t *testing.T, dir string, entries ...tar.Header) (*os.Root, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, entry := range entries {
		must(t, w.WriteHeader(&entry))
	}
	must(t, errors.Join(w.Close(), os.MkdirAll(dir, 0o755)))
	root, err := os.OpenRoot(dir)
	must(t, err)
	t.Cleanup(func() { root.Close() })
	return root, unpack(root, &archive)
}

func link(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func TestUnpackWritesNothingOutside(t *testing.T) {
	outside := t.TempDir()
	for name, entries := range map[string][]tar.Header{
		"parent":        {{Name: "../escaped"}},
		"absolute":      {{Name: outside + "/escaped"}},
		"relative link": {link("up", ".."), {Name: "up/escaped"}},
		"absolute link": {link("up", outside), {Name: "up/escaped/file"}},
		"replaced link": {link("file", "../escaped"), {Name: "file"}},
		"hard link":     {{Typeflag: tar.TypeLink, Name: "file", Linkname: "../escaped"}},
		"fifo":          {{Typeflag: tar.TypeFifo, Name: "file"}},
	} {
		if _, err := unpacked(t, filepath.Join(outside, name), entries...); err == nil {
			t.Errorf("%s: accepted", name)
		}
		if _, err := os.Lstat(outside + "/escaped"); err == nil {
			t.Fatalf("%s: escaped", name)
		}
	}
}

func TestUnpackGivesTheModesOfAGitCheckout(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	root, err := unpacked(t, t.TempDir(), tar.Header{Name: "a/b/run", Mode: 0o4700}, tar.Header{Name: "a/text", Mode: 0o666})
	must(t, err)
	for name, want := range map[string]string{"a": "drwxr-xr-x", "a/b/run": "-rwxr-xr-x", "a/text": "-rw-r--r--"} {
		info, err := root.Stat(name)
		if must(t, err); info.Mode().String() != want {
			t.Errorf("%s is %s, want %s", name, info.Mode(), want)
		}
	}
}

func TestBuilderIsNotGivenPathsOfTheNode(t *testing.T) {
	outside := t.TempDir()
	root, err := unpacked(t, t.TempDir(), link("out", outside), link("web/.dockerignore", outside), link("in", "file"), tar.Header{Name: "file"})
	must(t, err)
	must(t, checkPaths(root, swarm.BuildSpec{Context: ".", Dockerfile: "in", Contexts: []swarm.NamedContext{{Path: "empty"}}}))
	for _, spec := range []swarm.BuildSpec{
		{Context: "out"}, {Context: "out/missing"}, {Context: "../state"}, {Context: "web"}, {Context: ".", Dockerfile: "out/file"},
		{Context: ".", Contexts: []swarm.NamedContext{{Path: "out"}}},
	} {
		if checkPaths(root, spec) == nil {
			t.Errorf("accepted %+v", spec)
		}
	}
}

func TestCachesOfPreviewsAreEvictedFirst(t *testing.T) {
	c := caches(t.TempDir())
	for _, step := range []struct {
		scope     string
		megabytes int
		want      string
	}{
		{"a", 1, "a"}, {"pr", 1, "a pr"}, {"b", 1, "a b"}, {"pr", 1, "a b"}, {"a", 1, "a b"}, {"c", 1, "a c"}, {"b", 3, "a c"},
	} {
		must(t, os.WriteFile(c.active(), bytes.Repeat([]byte{1}, step.megabytes<<20), 0o600))
		must(t, c.checkIn(c.path(step.scope, step.scope == "pr"), 5<<19))
		var kept []string
		for _, scope := range []string{"a", "b", "c", "pr"} {
			if _, err := os.Stat(c.path(scope, scope == "pr")); err == nil {
				kept = append(kept, scope)
			}
		}
		if got := strings.Join(kept, " "); got != step.want {
			t.Fatalf("after a build of %s: kept %q, want %q", step.scope, got, step.want)
		}
	}
}

func TestLimitsShrinkToWhatTheNodeCanSpare(t *testing.T) {
	const gb = 1 << 30
	settings := swarm.BuildSettings{}.Defaulted()
	for node, want := range map[capacity]limits{
		{32 * gb, 30 * gb, 500 * gb, 25 * gb}: {memory: 16 * gb, disk: 20 * gb, pids: 4096},
		{32 * gb, 10 * gb, 20 * gb, 3 * gb}:   {memory: 9 * gb, disk: gb, pids: 4096, lowMemory: true, lowDisk: true},
	} {
		if got := limitsFor(settings, node); got != want || got.check() != nil {
			t.Errorf("%+v: got %+v, want %+v", node, got, want)
		}
	}
	if limitsFor(settings, capacity{gb, gb, 20 * gb, 2 * gb}).check() == nil {
		t.Error("a build may use the disk's reserve")
	}
}

func TestPreviewsDoNotGetTheProxyPassword(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "ana:secret@proxy.test:3128")
	for preview, want := range map[bool]string{false: "http://ana:secret@proxy.test:3128", true: "http://proxy.test:3128"} {
		if got, _ := proxySettings(preview); got["https_proxy"] != want || got["HTTPS_PROXY"] != want {
			t.Errorf("preview %t: got %q, want %q", preview, got["https_proxy"], want)
		}
	}
}

func TestDiskBoundsWritesAndReturnsSpace(t *testing.T) {
	needRoot(t)
	image := filepath.Join(t.TempDir(), "image")
	megabytes := func() int64 {
		info, err := os.Stat(image)
		must(t, err)
		return allocated(info) >> 20
	}
	must(t, formatDisk(t.Context(), image, 33<<30))
	d, err := mountDisk(image)
	must(t, err)
	must(t, d.prepare(32<<20))
	must(t, d.WriteFile(stateDir+"/kept", []byte("cached"), 0o600))
	if err := d.WriteFile(tempDir+"/big", bytes.Repeat([]byte{1}, 64<<20), 0o600); !errors.Is(err, syscall.ENOSPC) || !d.full() {
		t.Errorf("wrote twice the limit: %v", err)
	}
	must(t, d.unmount())
	if size := megabytes(); size < 28 || size > 40 {
		t.Errorf("a full disk of 32 MiB takes %d MiB", size)
	}

	d, err = mountDisk(image)
	must(t, err)
	must(t, d.compact())
	kept, err := d.ReadFile(stateDir + "/kept")
	must(t, errors.Join(err, d.unmount()))
	if size := megabytes(); size > 8 || string(kept) != "cached" {
		t.Errorf("the compacted disk takes %d MiB and has %q", size, kept)
	}
}

// runLimited runs a script in a new cgroup. scripts/kernel runs these tests with version 2.
func runLimited(t *testing.T, script string) *cgroup {
	needRoot(t)
	c := newCgroup(fmt.Sprintf("/gitswarm-test-%d-build", os.Getpid()))
	t.Cleanup(func() {
		if err := c.remove(); err != nil || len(cgroupDirs(c.path)) > 0 {
			t.Errorf("the cgroup was not removed: %v", err)
		}
	})
	must(t, c.create(limits{memory: 64 << 20, pids: 16}))
	must(t, c.setCPU(normalPriority, 0)) // nothing here guards against starvation
	cmd := exec.Command("sh", "-c", "read _; "+script)
	gate, err := cmd.StdinPipe()
	must(t, errors.Join(err, cmd.Start()))
	must(t, errors.Join(c.add(cmd.Process.Pid), gate.Close()))
	cmd.Wait()
	return c
}

func TestCgroupReportsTheLimitThatWasHit(t *testing.T) {
	for name, script := range map[string]string{
		"none":   "dd if=/dev/zero of=/dev/null bs=8M count=1",
		"memory": "dd if=/dev/zero of=/dev/null bs=128M count=1",
		"pids":   "for i in $(seq 32); do sleep 60 & done",
	} {
		t.Run(name, func(t *testing.T) {
			c := runLimited(t, script)
			if c.outOfMemory() != (name == "memory") || c.outOfPids(16) != (name == "pids") {
				t.Errorf("out of memory: %t, out of pids: %t", c.outOfMemory(), c.outOfPids(16))
			}
		})
	}
}

func TestStarvedBuildGetsASmallQuotaUntilCPUsAreIdle(t *testing.T) {
	c := runLimited(t, "true")
	quota := func() int64 { return max(readValue(c.file("cpu.max"), ""), readValue(c.file("cpu.cfs_quota_us"), "")) }
	weight := func() int64 { return max(readValue(c.file("cpu.weight"), ""), readValue(c.file("cpu.shares"), "")) }
	guard, now := starvationGuard{cgroup: c}, time.Now()
	must(t, errors.Join(c.setCPU(idlePriority, 0), guard.update(now), guard.update(now.Add(time.Hour)))) // an hour without idle time
	if want := int64(runtime.NumCPU()) * cpuPeriod.Microseconds() / 10; quota() != want || weight() < 100 {
		t.Errorf("on a busy node: quota %d, want %d; weight %d", quota(), want, weight())
	}
	guard.spare -= time.Duration(runtime.NumCPU()) * time.Hour
	must(t, guard.update(now.Add(2*time.Hour)))
	if quota() != 0 || weight() > 3 {
		t.Errorf("on an idle node: quota %d, weight %d", quota(), weight())
	}
}
