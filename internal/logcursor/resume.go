package logcursor

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

// overlap is how far a resumed stream starts before the newest line. The lines of a node can be late by
// as long as it takes to report the node as unreachable.
const overlap = time.Minute

// Stream is a client's place in a followed response of /v1/logs.
type Stream struct {
	since      time.Time
	newest     time.Time
	tailed     bool
	incomplete bool // the response lacks a node, whose lines since the time above may still come
	positions  map[origin]*Position
}

// origin identifies a log whose lines arrive in order.
type origin struct {
	node, name string
	stderr     bool
}

// NewStream returns the place at the start of a request with the given parameters.
func NewStream(since time.Time, tail int, now time.Time) *Stream {
	if tail >= 0 && since.Before(now) {
		since = now // a resumed stream has no tail, and must not add the lines that this one leaves out
	}
	return &Stream{since: since, tailed: tail >= 0, positions: map[origin]*Position{}}
}

// IsNew reports whether a line has not been seen before the last Resume. Notices are always new.
func (s *Stream) IsNew(line control.LogLine) bool {
	if line.Notice != "" {
		s.incomplete = s.incomplete || line.Notice == control.LogUnreachable
		return true
	}
	from := origin{line.Node, line.Task, line.Stderr}
	if line.Request != nil {
		from.name = string(line.Request.Service)
	}
	if s.positions[from] == nil {
		s.positions[from] = &Position{Tailed: s.tailed}
	}
	if line.At.After(s.newest) {
		s.newest = line.At
	}
	return s.positions[from].Advance(line.At)
}

// Resume returns the since parameter for the next request, which must have no tail.
func (s *Stream) Resume() (since time.Time) {
	if from := s.newest.Add(-overlap); !s.incomplete && from.After(s.since) {
		s.since = from
	}
	s.newest, s.tailed, s.incomplete = time.Time{}, false, false
	for _, position := range s.positions {
		position.Rewind()
	}
	return s.since
}
