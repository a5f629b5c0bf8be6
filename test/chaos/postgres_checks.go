package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	checkNeedlessFailover check = "needless-failover"
	checkUpdateOrder      check = "update-order"
)

// A commit is a write that was acknowledged to a client.
type commit struct {
	note   string // unique
	client string
	acked  time.Time

	// Known only to the clients that are attached to one node.
	node     string
	timeline int
}

// A server is one run of PostgreSQL on a node.
type server struct {
	node     string
	started  time.Time
	timeline int // 0 for a standby
}

// lostCommits returns an error if an acknowledged note is not stored.
func lostCommits(commits []commit, stored map[string]bool) error {
	lost := slices.DeleteFunc(slices.Clone(commits), func(c commit) bool { return stored[c.note] })
	if len(lost) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d acknowledged transactions are missing, among them %s from %s",
		len(lost), len(commits), lost[0].note, lost[0].acked.UTC().Format(clock))
}

// overlappingPrimaries returns an error if a primary acknowledged a write after its successor had.
// Each promotion begins a timeline with a higher number.
func overlappingPrimaries(commits []commit) error {
	var newest commit
	for _, c := range byTime(commits) {
		switch {
		case c.node == "":
		case c.timeline > newest.timeline:
			newest = c
		case c.timeline < newest.timeline || c.node != newest.node:
			return fmt.Errorf("%s acknowledged %s on timeline %d at %s, although %s had acknowledged a write on timeline %d at %s",
				c.node, c.note, c.timeline, c.acked.UTC().Format(clock), newest.node, newest.timeline, newest.acked.UTC().Format(clock))
		}
	}
	return nil
}

// longestPause returns the longest time within a period in which a client got no acknowledgement.
func longestPause(commits []commit, client string, from, to time.Time) (longest time.Duration) {
	for _, c := range byTime(commits) {
		if c.client == client && c.acked.After(from) && c.acked.Before(to) {
			longest, from = max(longest, c.acked.Sub(from)), c.acked
		}
	}
	return max(longest, to.Sub(from))
}

func byTime(commits []commit) []commit {
	return slices.SortedFunc(slices.Values(commits), func(a, b commit) int { return a.acked.Compare(b.acked) })
}

func primaryOf(servers []server) server {
	for _, s := range servers {
		if s.timeline > 0 {
			return s
		}
	}
	return server{}
}

// failedOver returns an error unless the same process is the primary, on the same timeline.
func failedOver(before, after []server) error {
	if old, now := primaryOf(before), primaryOf(after); old != now {
		return fmt.Errorf("the primary was %s, and is now %s", old, now)
	}
	return nil
}

func (s server) String() string {
	return fmt.Sprintf("%s (timeline %d, started at %s)", s.node, s.timeline, s.started.UTC().Format(clock))
}

// misorderedUpdate returns an error unless an update replaced every server, the primary last, with
// one change of primary.
func misorderedUpdate(before, after []server) error {
	for _, now := range after {
		if slices.ContainsFunc(before, func(old server) bool { return old.node == now.node && old.started.Equal(now.started) }) {
			return fmt.Errorf("the server on %s was not replaced", now.node)
		}
	}
	old := primaryOf(before)
	if last := slices.MaxFunc(after, func(a, b server) int { return a.started.Compare(b.started) }); last.node != old.node {
		return fmt.Errorf("the primary on %s was replaced before the standby on %s", old.node, last.node)
	}
	if changes := primaryOf(after).timeline - old.timeline; changes != 1 {
		return fmt.Errorf("the primary changed %d times instead of once", changes)
	}
	return nil
}
