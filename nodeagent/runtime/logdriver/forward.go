package logdriver

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Failed sends are retried with exponential backoff from minBackoff to maxBackoff.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Forwarding forwards one container's log to its receiver.
type Forwarding struct {
	Dir      string               // required: the log directory
	Bookmark string               // required: checkpoint file; written every second, so it should be on a tmpfs
	To       swarm.LogReceiver    // required
	From     Origin               // required
	Ended    <-chan struct{}      // required: closed when the log is complete
	Watcher  *tasklog.Watcher     // optional: may be shared with other logs
	Tell     func(problem string) // optional: called with the error when sending fails, and with "" on recovery
}

// Run sends all unsent lines in order and follows the log until it is complete or ctx is done.
// Failed sends are retried indefinitely. Delivery is at least once: after a crash, up to one second
// of lines is sent again.
func (f Forwarding) Run(ctx context.Context) error {
	s := &sender{Forwarding: f, encoder: newEncoder(f.To, f.From), conn: receiverConn{to: f.To}}
	defer s.conn.close()
	s.checkpoint = openCheckpoint(f.Bookmark)
	defer s.checkpoint.close()

	query := tasklog.Query{Since: s.checkpoint.at, Tail: -1, Follow: true, Ended: f.Ended, Watcher: f.Watcher, Gap: func() error { return s.reportGap(ctx) }}
	err := tasklog.Read(ctx, f.Dir, query, func(line tasklog.Line) error { return s.sendLine(ctx, line) })
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// sender holds the state of a running Forwarding.
type sender struct {
	Forwarding
	encoder    encoder
	conn       receiverConn
	checkpoint *checkpoint
	parts      [2]part // current partial line of stdout and stderr
	problem    string  // last value passed to Tell
}

// sendLine sends line unless it was already sent.
func (s *sender) sendLine(ctx context.Context, line tasklog.Line) error {
	if s.checkpoint.alreadySent(line.At) {
		return nil
	}
	if err := s.deliver(ctx, entry{at: line.At, stderr: line.Stderr, text: line.Text, part: s.partOf(line)}); err != nil {
		return err
	}
	s.checkpoint.advance(line.At)
	return nil
}

// partOf handles long lines that the log split into several records. It returns the position of the
// given record within the original line, or the zero value if the line was not split.
func (s *sender) partOf(line tasklog.Line) part {
	current := &s.parts[0]
	if line.Stderr {
		current = &s.parts[1]
	}
	if line.Part && current.id == "" {
		current.id = randomID()
	}
	if current.id == "" {
		return part{}
	}
	current.ordinal++
	found := *current
	if !line.Part {
		found.last = true
		*current = part{}
	}
	return found
}

// reportGap notifies the receiver that lines were lost to log rotation.
func (s *sender) reportGap(ctx context.Context) error {
	text := "gitswarm: lines before this one were not sent: the log was rotated while the receiver was unreachable"
	return s.deliver(ctx, entry{at: time.Now(), stderr: true, text: []byte(text)})
}

// deliver sends e, retrying until it succeeds or ctx is done.
func (s *sender) deliver(ctx context.Context, e entry) error {
	message := s.encoder.encode(e)
	for attempt := 0; ; attempt++ {
		err := s.conn.send(ctx, message)
		if err == nil {
			s.reportProblem("")
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.reportProblem(fmt.Sprintf("cannot send logs to %s %s: %s", s.To.Driver, cmp.Or(s.To.Address, "on this node"), stableErrorText(err)))
		if err := sleep.For(ctx, backoff.Delay(minBackoff, maxBackoff, attempt)); err != nil {
			return err
		}
	}
}

func (s *sender) reportProblem(problem string) {
	if problem != s.problem && s.Tell != nil {
		s.Tell(problem)
	}
	s.problem = problem
}
