// Package logcursor tracks how far logs have been read, so that a broken stream can be resumed without
// losing or repeating a line. It does not read logs.
package logcursor

import "time"

// Position is a place in one log. A time alone is not enough, because lines that were written together
// share theirs. The zero value is the start of the log.
type Position struct {
	// Tailed is set if reading starts with the last lines of the log. It is then unknown how many lines
	// have the first one's time, so all of those count as read.
	Tailed bool

	at    time.Time // of the last line read
	count int       // lines read with that time

	rewound bool
	skipped int // lines with that time since Rewind
}

// Time returns the time of the last line read, or the zero time.
func (p *Position) Time() time.Time { return p.at }

// Rewind announces that the log is read again, starting at Time or earlier.
func (p *Position) Rewind() { p.rewound, p.skipped = p.count > 0, 0 }

// Advance takes the time of the next line, and reports whether that line is new. Once the position has
// been reached again, an earlier time only means that the node's clock was set back.
func (p *Position) Advance(at time.Time) bool {
	same := at.Equal(p.at)
	switch {
	case p.rewound && p.skipped == 0 && at.Before(p.at):
		return false
	case p.rewound && same && (p.Tailed || p.skipped < p.count):
		p.skipped++
		return false
	case !same:
		p.Tailed = p.Tailed && p.count == 0
		p.at, p.count = at, 0
	}
	p.rewound = false
	p.count++
	return true
}
