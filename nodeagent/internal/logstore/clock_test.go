package logstore

import (
	"testing"
	"time"
)

func TestAClockThatIsBrieflyAheadExpiresNothing(t *testing.T) {
	n := newNode(t)
	n.ran(originOf("shop/web.1.a"), 1, "kept")
	var (
		clock  steadyClock
		uptime time.Duration
	)
	run := func(lasts, ahead time.Duration) {
		for end := uptime + lasts; uptime < end; uptime += sweepInterval {
			n.enforceRetention(clock.observe(epoch.Add(uptime+ahead), uptime))
		}
	}
	for range 2 { // after a boot, and later
		run(clockSettleTime/2, 10*maxAge)
		run(2*clockSettleTime, 0)
	}
	n.want(all(shop...), "kept")

	run(2*clockSettleTime, maxAge)
	if lines, _ := n.read(all(shop...)); len(lines) > 0 {
		t.Errorf("%q did not expire after the clock had settled", lines)
	}
}
