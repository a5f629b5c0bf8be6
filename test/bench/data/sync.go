package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// A syncer is one of the two tools that syncs compares.
type syncer struct {
	sync       func(context.Context) error
	copy       string // directory
	took, sent stats.Samples
}

// syncs compares standby syncs with rsync. That runs as a daemon, so it pays for no encryption, and
// it neither flushes its copy nor keeps it usable meanwhile.
func (b *bench) syncs(ctx context.Context, s *site) error {
	if err := s.deployIdle(ctx, "{standby: {interval: 24h, max_pause: 1m}}"); err != nil {
		return err
	}
	paths, err := addFiles(dataDir(s.from), b.size*megabyte, false)
	if err != nil {
		return err
	}
	theirs, stop, err := s.startRsync(ctx)
	if err != nil {
		return err
	}
	defer stop()
	ours := &syncer{sync: s.sync, copy: standbyDir(s.to)}
	if err := ours.sync(ctx); err != nil {
		return err
	}

	var changes stats.Samples
	for round := range b.rounds {
		note("sync, round %d of %d", round+1, b.rounds)
		changed, err := changePages(paths)
		if err == nil {
			err = inTurns(round, func() error { return ours.measure(ctx, s) }, func() error { return theirs.measure(ctx, s) })
		}
		if err != nil {
			return err
		}
		changes = append(changes, float64(changed)/megabyte)
	}
	what := fmt.Sprintf("sync of %s in %d files after 1%% of the 8 KiB pages changed; reference: rsync", bytesize.Text(b.size*megabyte), len(paths))
	b.row(what, ours.took.Text("ms"), theirs.took.Text("ms"), stats.Ratio(ours.took, theirs.took), "≤ 1")
	b.row("traffic of the source node; reference: changed bytes", ours.sent.Text("MB"), changes.Text("MB"), stats.Ratio(ours.sent, changes), "≤ 2")
	b.row("the same; reference: rsync", ours.sent.Text("MB"), theirs.sent.Text("MB"), stats.Ratio(ours.sent, theirs.sent), "")
	return nil
}

// startRsync starts an rsync daemon on the other worker and makes the first copy.
func (s *site) startRsync(ctx context.Context) (_ *syncer, stop func(), err error) {
	dir, config := filepath.Join(s.to.Dir, "rsync"), filepath.Join(s.to.Dir, "rsyncd.conf")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, nil, err
	}
	text := "reverse lookup = no\nlog file = /dev/null\n[copy]\nread only = no\nuid = 0\ngid = 0\npath = " + dir + "\n"
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, nil, err
	}
	daemon, err := s.to.Spawn("rsync", nil, "rsync", "--daemon", "--no-detach", "--config", config)
	if err != nil {
		return nil, nil, err
	}
	rsync := &syncer{copy: dir, sync: func(ctx context.Context) error {
		_, err := s.from.Exec(ctx, "rsync", "--archive", "--inplace", "--delete", "--modify-window=-1", dataDir(s.from)+"/", s.to.Address+"::copy")
		return err
	}}
	if lab.Poll(ctx, stepTimeout, "rsync has made a copy", func() bool { err = rsync.sync(ctx); return err == nil }) != nil {
		daemon.Kill()
		return nil, nil, err
	}
	return rsync, daemon.Kill, nil
}

func (t *syncer) measure(ctx context.Context, s *site) error {
	unix.Sync() // neither pays for what the other has left unwritten
	before, err := traffic(s.from)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := t.sync(ctx); err != nil {
		return err
	}
	t.took.Add(time.Since(began))
	after, err := traffic(s.from)
	if err != nil {
		return err
	}
	t.sent = append(t.sent, float64(after-before)/megabyte)
	return expectSameFiles(ctx, dataDir(s.from), t.copy)
}

func expectSameFiles(ctx context.Context, original, copied string) error {
	if text, err := exec.CommandContext(ctx, "diff", "-rq", original, copied).CombinedOutput(); err != nil {
		return fmt.Errorf("the copy differs: %w: %.1000s", err, text)
	}
	return nil
}

// traffic returns the bytes that a host has sent and received.
func traffic(h *lab.Host) (uint64, error) {
	daemon, err := procfs.NewProc(h.PID())
	if err != nil {
		return 0, err
	}
	devices, err := daemon.NetDev()
	return devices["eth0"].TxBytes + devices["eth0"].RxBytes, err
}
