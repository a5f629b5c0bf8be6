package logstore

import "time"

// A wall clock that has jumped by more than maxClockStep may be wrong, until it has run for clockSettleTime.
// So may that of a node that has just booted.
const (
	maxClockStep    = time.Minute
	clockSettleTime = time.Hour
)

// steadyClock keeps a wall clock that is briefly years ahead from expiring all logs.
type steadyClock struct {
	origin time.Time     // the wall clock's reading at uptime 0, as of the last jump
	jumped time.Duration // the uptime at the last jump
}

// observe returns now if it can be trusted, and otherwise the zero time. The uptime is monotonic.
func (c *steadyClock) observe(now time.Time, uptime time.Duration) time.Time {
	if origin := now.Round(0).Add(-uptime); origin.Sub(c.origin).Abs() > maxClockStep {
		c.origin, c.jumped = origin, uptime
	}
	if uptime-c.jumped < clockSettleTime {
		return time.Time{}
	}
	return now
}
