package dispatcher

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/swarm"
)

// incompleteStacks are those whose assignments lack hostnames and aliases, because a spec could not be
// read. After a partition, a manager can have a log entry before it can fetch the entry's blobs.
type incompleteStacks struct {
	names    []swarm.StackName
	attempts int
	due      <-chan time.Time // nil while there are none
}

// add records the result of a refresh, and schedules a retry if one is needed.
func (s *incompleteStacks) add(names []swarm.StackName) {
	s.names = append(s.names, names...)
	slices.Sort(s.names)
	if s.names = slices.Compact(s.names); len(s.names) == 0 {
		s.attempts = 0
	} else if s.due == nil {
		s.attempts++
		s.due = time.After(backoff.Delay(time.Second, time.Minute, s.attempts))
	}
}

func (s *incompleteStacks) take() (names []swarm.StackName) {
	names, s.names, s.due = s.names, nil, nil
	return names
}
