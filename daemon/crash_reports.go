package daemon

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/crash"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/internal/wire"
)

// The delays between attempts to send a crash report. Managers of an older release refuse it until they
// are upgraded.
const (
	crashRetryBase  = 250 * time.Millisecond
	crashRetryLimit = time.Minute
)

// beginSession reports how the previous daemon ended, and keeps this one's crash output. A failure is
// only logged, because the daemon must also start on a full disk.
func (c Config) beginSession() *crash.Session {
	dir := crash.In(c.DataDir)
	c.logCrash(dir.Recover())
	session, err := dir.Begin(label(build.Version()))
	if err != nil {
		c.Log.Warn("a crash of this daemon will not be reported", "err", err)
	}
	return session
}

// crashHandler returns the function that records the output of a process that has ended unexpectedly.
func (c Config) crashHandler(process string) func(output []byte) {
	return func(output []byte) {
		c.logCrash(crash.In(c.DataDir).Save(process, output))
		select {
		case c.crashed <- struct{}{}:
		default:
		}
	}
}

func (c Config) logCrash(r crash.Report, err error) {
	if err != nil {
		c.Log.Warn("failed to record an unexpected exit", "cause", r.Summary, "err", err)
	} else if r.Summary != "" {
		c.Log.Warn("recorded an unexpected exit", "cause", r.Summary, "report", r.Path)
	}
}

// reportCrashes turns this node's crash reports into cluster events until ctx is done. It does not
// depend on the agent, which may be what keeps crashing.
func (d *daemon) reportCrashes(ctx context.Context) error {
	retry := backoff.Backoff{Base: crashRetryBase, Limit: crashRetryLimit}
	for {
		var again <-chan time.Time
		now, changed := d.membership()
		if err := d.sendCrashes(ctx, now); err != nil {
			d.config.Log.Debug("failed to send crash reports to the managers; will retry", "err", err)
			again = time.After(retry.Next())
		} else {
			retry.Reset()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-d.config.crashed:
		case <-again:
		}
	}
}

func (d *daemon) sendCrashes(ctx context.Context, now membership) error {
	if now.self == nil || now.left || now.removed { // also while locked
		return nil
	}
	reports, err := crash.In(d.config.DataDir).List()
	if err != nil {
		return err
	}
	doctor := "gitswarm doctor"
	if d.config.DataDir != DefaultDataDir {
		doctor += " --data-dir " + d.config.DataDir
	}
	for _, r := range reports {
		if !r.Unsent {
			continue
		}
		text := fmt.Sprintf("%s; for details, run `%s` on the node or read %s", r.Summary, doctor, r.Path)
		err := d.askManagers(now, func(address string) error {
			ctx, cancel := context.WithTimeout(ctx, askTime)
			defer cancel()
			return wire.ReportCrash(ctx, now.self, address, text)
		})
		if err != nil {
			return err
		}
		if err := r.MarkSent(); err != nil {
			return err
		}
	}
	return nil
}
