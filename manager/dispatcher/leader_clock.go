package dispatcher

import "time"

// maxClockAge is how long a follower passes on the leader's clock without hearing from the leader.
const maxClockAge = time.Minute

// clockReading is the leader's wall clock from its last response to a heartbeat.
type clockReading struct {
	leader time.Time
	at     time.Time // only its monotonic reading counts
}

// leaderClock returns the leader's wall clock, or zero if it is unknown. All agents compare their own
// with it, including those of managers.
func (d *Dispatcher) leaderClock() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch age := time.Since(d.clock.at); {
	case d.term != nil:
		return time.Now()
	case age < maxClockAge:
		return d.clock.leader.Add(age)
	}
	return time.Time{}
}

// noteLeaderClock records the clock in the response to a heartbeat that was sent at the given time.
func (d *Dispatcher) noteLeaderClock(leader, sent time.Time) {
	if leader.IsZero() || time.Since(sent) > heartbeatTimeout {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clock = clockReading{leader.Round(0), time.Now()}
}
