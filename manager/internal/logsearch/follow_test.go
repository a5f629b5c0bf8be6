package logsearch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

type link int

const (
	connected link = iota
	broken
	silent   // streams stay open, and nothing arrives
	starting // followed streams end at once, without an error
)

// cluster has the nodes a and b, and records what a follower gets from them.
type cluster struct {
	t *testing.T

	mu     sync.Mutex
	state  State
	change chan struct{}
	links  map[swarm.NodeID]link
	lines  []swarm.LogLine
	got    []string
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, change: make(chan struct{}), links: map[swarm.NodeID]link{}}
	c.state.Nodes = []swarm.Node{node("a", swarm.NodeReady, swarm.Level), node("b", swarm.NodeReady, swarm.Level)}
	c.start("a", "a1")
	c.start("b", "b1")
	return c
}

func (c *cluster) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Nodes, c.state.Tasks = slices.Clone(c.state.Nodes), slices.Clone(c.state.Tasks)
	change()
	close(c.change)
	c.change = make(chan struct{})
}

func (c *cluster) start(on swarm.NodeID, id swarm.TaskID) {
	c.update(func() {
		c.state.Tasks = append(c.state.Tasks, swarm.Task{ID: id, Node: on, Status: swarm.TaskStatus{State: swarm.TaskHealthy}})
	})
}

// setB sets the link and the state of node b.
func (c *cluster) setB(l link, state swarm.NodeState) {
	c.update(func() { c.links["b"], c.state.Nodes[1].State = l, state })
}

// write adds lines that share their time.
func (c *cluster) write(on swarm.NodeID, id swarm.TaskID, texts ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, text := range texts {
		c.lines = append(c.lines, swarm.LogLine{Node: on, Task: id, At: time.Now(), Text: []byte(text)})
	}
}

func (c *cluster) Logs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	for next := 0; ; {
		c.mu.Lock()
		link, lines := c.links[query.Node], slices.Clone(c.lines[next:])
		c.mu.Unlock()
		switch {
		case link == broken:
			return errors.New("the connection was lost")
		case link == starting && query.Follow:
			return nil
		case link != silent:
			next += len(lines)
			lines = slices.DeleteFunc(lines, func(l swarm.LogLine) bool {
				selected := slices.Contains(query.Tasks, l.Task) || len(query.Stacks)+len(query.Access) > 0
				return l.Node != query.Node || !selected || l.At.Before(query.Since) || l.At.Before(query.After[l.Task])
			})
			if query.Tail >= 0 {
				lines = lines[max(len(lines)-query.Tail, 0):]
			}
			for _, line := range lines {
				if err := emit(line); err != nil {
					return err
				}
			}
			if !query.Follow {
				return nil
			}
		}
		if err := sleep.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

func (c *cluster) follow(query swarm.LogQuery) {
	record := func(text string) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.got = append(c.got, text)
		return nil
	}
	state := func() State {
		c.mu.Lock()
		defer c.mu.Unlock()
		now := c.state
		if now.Changed = c.change; len(query.Access) > 0 {
			now.Tasks = nil
		}
		return now
	}
	search := Search{Query: query, Tasks: state().Tasks, Nodes: state().Nodes}
	time.Sleep(time.Second) // so that the existing lines are older than the request
	go func() {
		err := search.Follow(c.t.Context(), c, state, Output{
			Line:     func(line swarm.LogLine) error { return record(string(line.Text)) },
			Notice:   func(n Notice) error { return record("[" + strings.TrimPrefix(n.Text, "lines may be missing: ") + "]") },
			CaughtUp: func() error { return nil },
		})
		if c.t.Context().Err() == nil {
			_ = record(fmt.Sprint("ended: ", err))
		}
	}()
}

// expect checks what has arrived since its last call.
func (c *cluster) expect(want ...string) {
	c.t.Helper()
	synctest.Sleep(time.Minute)
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Sort(c.got); !slices.Equal(c.got, slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("got %q, want %q", c.got, want)
	}
	c.got = nil
}

const bIsDown = "[host-b is down; its logs are unavailable until it returns]"

var shop = []swarm.LogSelector{{Key: "shop"}}

func TestFollowOutlastsANodeAndGetsEachOfItsLinesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write("b", "b1", "first", "same time")
		c.follow(swarm.LogQuery{Tail: -1, Stacks: shop})
		c.expect("first", "same time")

		c.setB(silent, swarm.NodeDown)
		c.write("b", "b1", "cut off")
		c.start("a", "a2")
		c.write("a", "a2", "replacement")
		c.expect(bIsDown, "replacement")

		c.update(func() { c.state.Tasks = slices.Delete(c.state.Tasks, 1, 2) })
		c.setB(connected, swarm.NodeReady)
		c.expect("cut off")

		c.update(func() { c.links["b"], c.state.Nodes = silent, c.state.Nodes[:1] })
		c.write("a", "a1", "still here")
		c.expect("[host-b has left the cluster]", "still here")
	})
}

func TestFollowRetriesANodeWhoseDaemonRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write("b", "b1", "old", "last")
		c.follow(swarm.LogQuery{Tail: 1, Stacks: shop})
		c.expect("last")

		c.setB(broken, swarm.NodeReady)
		synctest.Sleep(retryInterval / 2)
		c.setB(starting, swarm.NodeReady)
		c.write("b", "b1", "meanwhile")
		c.expect()
		c.setB(connected, swarm.NodeReady)
		c.expect("meanwhile")

		c.setB(broken, swarm.NodeReady)
		c.expect("[the logs on host-b could not be read: the connection was lost]")
	})
}

func TestFollowSearchesANodeThatWasDownAtTheStart(t *testing.T) {
	for tail, want := range map[int][]string{-1: {"old", "removed", "new"}, 0: {"new"}, 5: {"new"}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.write("b", "b1", "old")
			c.write("b", "b0", "removed")
			c.setB(silent, swarm.NodeDown)
			c.follow(swarm.LogQuery{Tail: tail, Stacks: shop})
			c.expect(bIsDown)
			c.write("b", "b1", "new")
			c.setB(connected, swarm.NodeReady)
			c.expect(want...)
		})
	}
}

func TestFollowWithTailZeroLosesNothingBeforeTheFirstLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.write("b", "b1", "old", "older")
		c.follow(swarm.LogQuery{Stacks: shop})
		c.expect()
		c.setB(broken, swarm.NodeDown)
		c.write("b", "b1", "new")
		c.expect(bIsDown)
		c.setB(connected, swarm.NodeReady)
		c.expect("new")
	})
}

func TestFollowedAccessLogIncludesReturningAndJoiningNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const web, api = `{"service":"shop/web"}`, `{"service":"shop/api"}`
		c := newCluster(t)
		c.write("b", accessLog, web)
		c.follow(swarm.LogQuery{Tail: -1, Access: []string{"shop"}})
		c.expect(web)
		c.setB(silent, swarm.NodeDown)
		c.write("b", accessLog, api)
		c.expect(bIsDown)
		c.setB(connected, swarm.NodeReady)
		c.expect(api)
		c.update(func() { c.state.Nodes = append(c.state.Nodes, node("c", swarm.NodeReady, swarm.Level)) })
		c.write("c", accessLog, web)
		c.expect(web)
	})
}

func TestFollowEndsWithItsStackAlthoughNodesAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.update(func() { c.state.Tasks = c.state.Tasks[1:] })
		c.follow(swarm.LogQuery{Tail: -1, Stacks: shop})
		c.expect()
		c.setB(silent, swarm.NodeDown)
		c.update(func() { c.state.Gone = true })
		c.expect(bIsDown, "ended: <nil>")
	})
}
