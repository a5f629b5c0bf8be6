package store

import (
	"sync"
	"time"
)

// A clock that people or NTP set must neither end the deadlines of a rollout at
// once nor make it wait until the old time comes again. So the cluster has a
// time of its own: it begins each term with what the leader's wall clock says,
// unless the log was further already, and goes on by clocks that nobody sets.
type clock struct {
	wall    func() time.Time // nil is time.Now
	stopped bool             // only reach moves it; see Fork

	mu   sync.Mutex
	then time.Time // the cluster's
	at   time.Time // when that was here; its monotonic reading counts
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reckon()
}

// reckon needs mu. Before the first command there is only the wall clock.
func (c *clock) reckon() time.Time {
	if c.then.IsZero() {
		return c.walls()
	}
	if c.stopped {
		return c.then
	}
	return c.then.Add(time.Since(c.at))
}

func (c *clock) walls() time.Time {
	if c.wall != nil {
		return c.wall().UTC()
	}
	return time.Now().UTC().Round(0) // without the monotonic reading: Sub would take that
}

// reach notes a time that the log has come to. Its word is a little old when it
// comes: a clock that was put back by that each time would be slow.
func (c *clock) reach(then time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.then.IsZero() || then.After(c.reckon()) {
		c.then, c.at = then.UTC().Round(0), time.Now()
	}
}

// Now is the cluster's time. It never goes back.
func (s *Store) Now() time.Time { return s.machine.clock.now() }

// Behind is how far the cluster's time is behind this manager's wall clock. The
// next Lead catches up; it is negative where the log was ahead, which time
// alone mends.
func (s *Store) Behind() time.Duration {
	return s.machine.clock.walls().Sub(s.Now())
}

// stamp is when a command is proposed that does not say so itself.
func (s *Store) stamp(c Command) time.Time {
	now := s.Now()
	if wall := s.machine.clock.walls(); c.Lead != nil && wall.After(now) {
		return wall
	}
	return now
}
