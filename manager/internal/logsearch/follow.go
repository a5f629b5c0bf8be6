package logsearch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/logcursor"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	retryInterval = time.Second

	// quietFailures is how many attempts in a row may fail without a notice, as while a daemon restarts.
	quietFailures = 1

	// accessOverlap is how far a node's access log is resumed before its newest line. Each service has a
	// log of its own, and those are in order only roughly.
	accessOverlap = 10 * time.Second

	// accessLog stands for a node's access log among its tasks. It never ends.
	accessLog swarm.TaskID = ""
)

// State is the part of the cluster state that decides what to follow.
type State struct {
	Tasks   []swarm.Task // the selected ones that have started
	Nodes   []swarm.Node // all of them
	Gone    bool         // what was selected no longer exists
	Changed <-chan struct{}
}

// Output receives a followed log. Its functions are not called concurrently.
type Output struct {
	Line     func(swarm.LogLine) error
	Notice   func(Notice) error
	CaughtUp func() error // called once, after the lines that existed at the start
}

// Follow runs the search, and then follows the selected tasks and their successors. A node that cannot be
// read gets a notice, and is read from the same place when it returns. Follow ends if ctx or out fails,
// or if the selection is gone and its logs have ended.
func (s Search) Follow(ctx context.Context, streams Streams, state func() State, out Output) error {
	f := &follower{Search: s, streams: streams, out: out, nodes: map[swarm.NodeID]*followedNode{}, noticed: map[string]bool{}}
	if err := f.catchUp(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()

	events := make(chan event)
	var retry <-chan time.Time
	for now := state(); ; {
		sources, err := f.reconcile(ctx, now)
		if err != nil || now.Gone && f.open == 0 {
			return err
		}
		if len(sources) > 0 {
			readers.Go(func() { forward(ctx, sources, events) })
		}
		for changed := false; !changed && err == nil; {
			select {
			case <-ctx.Done():
				err = ctx.Err()
			case <-now.Changed:
				now, changed = state(), true
			case <-retry:
				for _, node := range f.nodes {
					node.paused = false
				}
				retry, changed = nil, true
			case e := <-events:
				if err, changed = f.handle(e), e.ended != nil; changed && retry == nil {
					retry = time.After(retryInterval)
				}
			}
		}
		if err != nil {
			return err
		}
	}
}

// follower is the state of one Follow. Only that call's goroutine uses it.
type follower struct {
	Search
	streams Streams
	out     Output
	nodes   map[swarm.NodeID]*followedNode
	noticed map[string]bool // by text
	open    int             // streams of all nodes
}

// followedNode is what has been read from one node.
type followedNode struct {
	swarm.Node                                // as last seen in the cluster
	since      time.Time                      // where the logs without a position start
	positions  map[string]*logcursor.Position // by logName
	unfinished map[swarm.TaskID]bool          // false once a task's log has been read to its end
	streams    []*stream

	missed   *part // its share of the search, until that has been read
	paused   bool  // until the next retry
	failures int   // in a row
}

// stream is one request to a node. As an error, it marks its own end behind its last line.
type stream struct {
	part
	tasks  []swarm.TaskID
	ended  []swarm.TaskID // those that had ended before the request, so that it reads all of their logs
	cancel context.CancelFunc
}

func (*stream) Error() string { return "the stream has ended" }

// event is a line or the end of a stream.
type event struct {
	line  swarm.LogLine
	ended *stream
}

// forward merges streams that were opened together.
func forward(ctx context.Context, sources []wire.Lines, events chan<- event) {
	_ = wire.MergeLines(ctx, sources, true, func(line swarm.LogLine, end error) error { // fails only with ctx
		ended, _ := errors.AsType[*stream](end)
		select {
		case events <- event{line, ended}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// catchUp runs the search, which also finds the position in each log.
func (f *follower) catchUp(ctx context.Context) error {
	search, started, tail := f.Search, time.Now(), f.Query.Tail
	if tail == 0 {
		search.Query.Tail, search.Query.Stacks = 1, nil // the last line is only needed for its position
	}
	parts := search.parts()
	err := merge(ctx, parts, f.streams, func(line swarm.LogLine) error {
		if f.advance(line, tail >= 0); tail == 0 {
			return nil
		}
		return f.out.Line(line)
	})
	if err == nil {
		err = f.out.CaughtUp()
	}
	for _, p := range parts {
		node := f.node(p.node.ID)
		if node.Node = p.node; p.err != nil {
			if tail >= 0 && node.since.Before(started) { // by the time it returns, those are not the last lines
				node.since = started
			}
			node.missed, node.failures = p, 1
		}
		err = cmp.Or(err, f.notify(p))
	}
	return err
}

func (f *follower) node(id swarm.NodeID) *followedNode {
	if f.nodes[id] == nil {
		f.nodes[id] = &followedNode{
			ID: id, since: f.Query.Since,
			positions: map[string]*logcursor.Position{}, unfinished: map[swarm.TaskID]bool{},
		}
	}
	return f.nodes[id]
}

// advance reports whether a line is new.
func (f *follower) advance(line swarm.LogLine, tailed bool) bool {
	node, name := f.node(line.Node), logName(line)
	if node.failures = 0; node.positions[name] == nil {
		node.positions[name] = &logcursor.Position{Tailed: tailed}
	}
	return node.positions[name].Advance(line.At)
}

// logName names the log of a line within its node.
func logName(line swarm.LogLine) string {
	if line.Task != accessLog {
		return string(line.Task)
	}
	var request struct{ Service string }
	if json.Unmarshal(line.Text, &request) != nil {
		return string(line.Text) // a notice about dropped requests
	}
	return request.Service
}

// reconcile cancels the streams of nodes that are down or removed, and returns those to open on the others.
func (f *follower) reconcile(ctx context.Context, now State) (sources []wire.Lines, err error) {
	members, live := map[swarm.NodeID]bool{}, map[swarm.TaskID]bool{accessLog: true}
	for _, member := range now.Nodes {
		node := f.node(member.ID)
		if node.Node, members[member.ID] = member, true; len(f.Query.Access) > 0 {
			node.unfinished[accessLog] = true
		}
	}
	for _, task := range now.Tasks {
		live[task.ID] = task.Status.State.Live()
		if _, known := f.node(task.Node).unfinished[task.ID]; !known {
			f.node(task.Node).unfinished[task.ID] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(f.nodes)) {
		node := f.nodes[id]
		if !members[id] || node.State == swarm.NodeDown {
			err = cmp.Or(err, f.giveUp(node, !members[id]))
		} else if next := f.nextStream(node, live, now.Gone); next != nil {
			sources = append(sources, f.start(ctx, node, next))
		}
	}
	return sources, err
}

// giveUp stops waiting for a node that may never close its streams, and says that it is missing.
func (f *follower) giveUp(node *followedNode, removed bool) error {
	for _, s := range node.streams {
		s.cancel()
	}
	p := part{node: node.Node, err: errDown, removed: removed}
	if p.query.Tasks = node.unfinishedTasks(); len(p.query.Tasks) == 0 || node.missed != nil && node.missed.removed {
		return nil
	}
	return f.notify(&p)
}

func (n *followedNode) unfinishedTasks() []swarm.TaskID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n.unfinished)), func(id swarm.TaskID) bool { return !n.unfinished[id] })
}

// nextStream returns a request for the logs of a node that no stream reads, or nil.
func (f *follower) nextStream(node *followedNode, live map[swarm.TaskID]bool, gone bool) *stream {
	s := &stream{node: node.Node}
	switch {
	case node.paused || gone || node.missed != nil && len(node.streams) > 0:
		return nil
	case node.missed != nil:
		s.query = node.missed.query
		s.query.Since, s.query.Tail = node.since, -1
		node.rewindAll()
		return s
	}
	streaming := map[swarm.TaskID]bool{}
	for _, other := range node.streams {
		for _, task := range other.tasks {
			streaming[task] = true
		}
	}
	if s.tasks = slices.DeleteFunc(node.unfinishedTasks(), func(id swarm.TaskID) bool { return streaming[id] }); len(s.tasks) == 0 {
		return nil
	}
	s.query = swarm.LogQuery{Node: node.ID, Follow: true, Since: node.since, Tail: -1, Grep: f.Query.Grep, Access: f.Query.Access}
	if len(f.Query.Access) > 0 {
		if from := node.rewindAll().Add(-accessOverlap); from.After(node.since) {
			s.query.Since = from
		}
		return s
	}
	s.query.Tasks, s.query.After = s.tasks, map[swarm.TaskID]time.Time{}
	for _, task := range s.tasks {
		if position := node.positions[string(task)]; position != nil {
			position.Rewind()
			s.query.After[task] = position.Time()
		}
		if !live[task] {
			s.ended = append(s.ended, task)
		}
	}
	return s
}

// rewindAll rewinds all logs of the node, and returns the time of their newest line.
func (n *followedNode) rewindAll() (newest time.Time) {
	for _, position := range n.positions {
		if position.Rewind(); position.Time().After(newest) {
			newest = position.Time()
		}
	}
	return newest
}

// start records a stream as open, and returns the function that reads it.
func (f *follower) start(ctx context.Context, node *followedNode, s *stream) wire.Lines {
	ctx, s.cancel = context.WithCancel(ctx)
	node.streams = append(node.streams, s)
	f.open++
	return func(_ context.Context, emit func(swarm.LogLine) error) error {
		s.read(ctx, f.streams, emit)
		s.err = cmp.Or(s.err, ctx.Err())
		return s
	}
}

func (f *follower) handle(e event) error {
	s := e.ended
	if s == nil {
		if f.advance(e.line, false) {
			return f.out.Line(e.line)
		}
		return nil
	}
	s.cancel()
	f.open--
	node := f.nodes[s.node.ID]
	node.streams = slices.DeleteFunc(node.streams, func(other *stream) bool { return other == s })
	if s.err != nil {
		node.paused = true
		if node.failures++; node.failures <= quietFailures || errors.Is(s.err, context.Canceled) {
			return nil
		}
		return f.notify(&s.part)
	}
	// A node also ends the stream of a running task while its daemon starts or stops, so those are asked for again.
	node.failures, node.paused = 0, node.paused || len(s.ended) < len(s.tasks)
	for _, task := range s.ended {
		node.unfinished[task] = false
	}
	if s.query.Follow {
		return nil
	}
	node.missed = nil
	return f.notify(&s.part)
}

// notify passes on each notice once.
func (f *follower) notify(p *part) error {
	for _, notice := range p.notices() {
		if !f.noticed[notice.Text] {
			f.noticed[notice.Text] = true
			if err := f.out.Notice(notice); err != nil {
				return err
			}
		}
	}
	return nil
}
