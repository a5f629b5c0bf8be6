package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

// A mount is a directory that exceeds a limit. Its files are in directories of 1,000.
type mount struct {
	what          string
	files, size   int
	distinctNames bool // no two directories are the same git object
	distinctData  bool // nor are any two files
}

var oversized = []mount{
	{"4.004 GiB in 100 copies of a file", 100, 41 << 20, false, false},
	{"4.005 GiB in 100,000 different files", 100_000, 43_000, true, true},
	{"4.002 GiB in 990,000 copies of a file", 990_000, 4340, true, false},
	{"4.002 GiB in 990,000 different files", 990_000, 4340, true, true},
	{"1,001,000 files in identical directories", 1_001_000, 8, false, false},
	{"1,001,000 files with different names", 1_001_000, 8, true, false},
	{"1,001,000 different files", 1_001_000, 8, true, true},
}

// oversizedMounts measures each refusal with a new daemon, because peak RSS never falls.
func oversizedMounts(ctx context.Context, l *lab.Lab, out io.Writer, only string) error {
	fmt.Fprint(out, "\n| Mounted directory | CPU for the fetch | CPU after it (goal: 5 s) | peak RSS (goal: 300 MB) | its stack | the other stack |\n")
	fmt.Fprint(out, "|---|---|---|---|---|---|\n")
	for _, m := range oversized {
		if !strings.Contains(m.what, only) {
			continue
		}
		if err := withSite(ctx, l, func(s *site) error { return s.refuse(ctx, out, m) }); err != nil {
			return fmt.Errorf("%s: %w", m.what, err)
		}
	}
	return nil
}

// refuse deploys two stacks, and then a commit that fills the mount of one and changes the other.
func (s *site) refuse(ctx context.Context, out io.Writer, m mount) error {
	err := s.repo.Write(map[string]string{
		"shop/compose.yaml": s.stack(0) + "    volumes: ['./site:/site:ro']\n", "shop/site/index.html": "hello", "blog/compose.yaml": s.stack(0),
	})
	if err == nil {
		_, err = s.repo.Push("add stacks")
	}
	if err := errors.Join(err, s.follow(ctx, "--poll", "1h")); err != nil {
		return err
	}
	source, err := s.sourceOf(ctx, "shop")
	if err := errors.Join(err, s.importMount(ctx, m)); err != nil {
		return err
	}
	used, err := s.watchUsage(func() {
		_ = s.run(ctx, "source", "sync", source) // the result is read from the stacks
		_ = s.run(ctx, "status", "--wait", "--timeout", "5m")
	})
	if err != nil {
		return err
	}
	text, err := lab.Typed(ctx)(s.host, "status", "-o", "json")
	var shown struct{ Stacks []struct{ Sync, Head string } } // blog and shop
	if err := errors.Join(err, json.Unmarshal([]byte(text), &shown)); err != nil {
		return err
	}
	blog, shop, other := shown.Stacks[0], shown.Stacks[1], "held up"
	if blog.Head == shop.Head && (blog.Sync == "synced" || blog.Sync == "rolling") {
		other = "deployed"
	}
	seconds := func(d time.Duration) string { return stats.Short(d.Seconds()) + " s" }
	fmt.Fprintln(out, stats.Row(m.what, seconds(used.fetch), seconds(used.after), stats.Short(used.peak/1e6)+" MB", shop.Sync, other))
	return nil
}

// importMount commits to the server's repository directly, without a work tree.
func (s *site) importMount(ctx context.Context, m mount) error {
	cmd := exec.CommandContext(ctx, "git", "-C", s.repo.Bare, "-c", "core.compression=1", "fast-import", "--quiet", "--depth=0")
	pipe, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		return err
	}
	w, data := bufio.NewWriter(pipe), make([]byte, m.size)
	fmt.Fprintf(w, "blob\nmark :1\ndata %d\n%s\n", len(data), data)
	fmt.Fprint(w, "commit refs/heads/main\ncommitter Example <example@example.org> 1700000000 +0000\ndata 0\nfrom refs/heads/main^0\n")
	fmt.Fprintf(w, "M 100644 inline blog/compose.yaml\ndata %d\n%s\n", len(s.stack(1)), s.stack(1))
	for i := range m.files {
		name := i % 1000
		if m.distinctNames {
			name = i
		}
		if m.distinctData {
			copy(data, strconv.Itoa(i))
			fmt.Fprintf(w, "M 100644 inline shop/site/%d/%d\ndata %d\n%s\n", i/1000, name, len(data), data)
		} else {
			fmt.Fprintf(w, "M 100644 :1 shop/site/%d/%d\n", i/1000, name)
		}
	}
	return errors.Join(w.Flush(), pipe.Close(), cmd.Wait())
}

// usage is what the daemon and its children have used.
type usage struct {
	fetch, after time.Duration // CPU time until a new pack was stored, and from then on
	peak         float64       // bytes: the daemon's peak RSS plus that of its largest child
}

// watchUsage samples the daemon during some work.
func (s *site) watchUsage(work func()) (used usage, err error) {
	packs := func() int {
		found, _ := filepath.Glob(filepath.Join(filepath.Dir(s.host.State()), "git", "*", "objects", "pack", "pack-*.pack"))
		return len(found)
	}
	stored, done := packs(), make(chan struct{})
	began, err := s.daemonTime()
	go func() { defer close(done); work() }()
	var child float64
	for working, fetching := true, true; working; {
		select {
		case <-done:
			working = false
		case <-time.After(10 * time.Millisecond):
		}
		now, timeErr := s.daemonTime()
		if fetching = fetching && packs() == stored; fetching {
			used.fetch = now - began
		}
		used.after, child, err = now-began-used.fetch, max(child, s.loaderPeak()), errors.Join(err, timeErr)
	}
	peak, peakErr := s.procNumber("status", "VmHWM:")
	used.peak = (peak + child) * 1024
	return used, errors.Join(err, peakErr)
}

// loaderPeak returns the peak RSS of the daemon's largest child, in KiB. Without containers, that is a loader.
func (s *site) loaderPeak() (peak float64) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.host.PID()))
	for _, list := range lists {
		pids, _ := os.ReadFile(list) // threads and children may end at any time
		for pid := range strings.FieldsSeq(string(pids)) {
			status, _ := os.ReadFile("/proc/" + pid + "/status")
			_, rest, _ := strings.Cut(string(status), "VmHWM:")
			var size float64
			_, _ = fmt.Sscan(rest, &size)
			peak = max(peak, size)
		}
	}
	return peak
}
