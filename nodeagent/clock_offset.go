package nodeagent

import (
	"sync/atomic"
	"time"
)

const (
	// A message can only be late, so the smallest offset within clockWindow is the most accurate one.
	clockWindow = 15 * time.Second

	// An offset is reported from minClockOffset, until it has changed by clockTolerance and a tenth.
	minClockOffset = 5 * time.Second
	clockTolerance = 2 * time.Second
)

// clockOffset estimates how far this node's wall clock is ahead of the leader's.
type clockOffset struct {
	reported atomic.Int64

	// The current window, which only the session's receiver uses.
	began    time.Time
	samples  int
	smallest time.Duration
}

// observe records the leader's clock from a message that arrived at now. Older managers send none.
func (c *clockOffset) observe(leader, now time.Time) {
	if leader.IsZero() {
		return
	}
	offset := now.Round(0).Sub(leader)
	if c.samples == 0 {
		c.began, c.smallest = now, offset
	}
	c.samples, c.smallest = c.samples+1, min(c.smallest, offset)
	if c.samples < 3 || now.Sub(c.began) < clockWindow {
		return
	}
	c.samples = 0
	if reported := c.get(); (c.smallest - reported).Abs() < max(clockTolerance, reported.Abs()/10) {
		return
	}
	if c.smallest.Abs() < minClockOffset {
		c.smallest = 0
	}
	c.reported.Store(int64(c.smallest.Round(time.Second)))
}

func (c *clockOffset) get() time.Duration { return time.Duration(c.reported.Load()) }
