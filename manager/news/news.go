// Package news decides what people hear of without asking: what changed since they were
// told last, whom it concerns, when it is sent and in which words. It sends nothing.
//
// It compares states, not events: what went wrong and right again between two looks is no
// news, and whoever leads next says nothing twice.
package news

import (
	"cmp"
	"path"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// How long something lasts before people are told.
const (
	nodeLasts   = 30 * time.Second
	waitLasts   = 5 * time.Minute
	sourceLasts = 5 * time.Minute
)

// Situation is all that the log has of what people may hear of.
type Situation struct {
	Now     time.Time
	Stacks  []swarm.StackRecord
	Nodes   []swarm.Node
	Sources []swarm.Source

	CronJobs []CronJob
}

// standing is how something is.
type standing struct {
	subject string     // key of swarm.Told.States
	open    bool       // it changes just now: what was told stands
	state   string     // empty: all is well, and nobody need know
	since   time.Time  // it is news from here on; zero means at once
	silent  bool       // something else says it
	news    swarm.News // of that state, or that all is well again
}

// Find compares how things are with what was told. It returns what to note as told, the
// news, and when time alone may bring some; zero means never.
func Find(facts Situation, told map[string]string) (states map[string]string, found []swarm.News, askAt time.Time) {
	states = make(map[string]string)
	known := make(map[string]bool)
	for _, s := range standings(facts) {
		known[s.subject] = true
		switch {
		case s.open || s.state == told[s.subject]:
			continue
		case facts.Now.Before(s.since):
			if askAt.IsZero() || s.since.Before(askAt) {
				askAt = s.since
			}
			continue
		}
		states[s.subject] = s.state
		if !s.silent {
			s.news.At = facts.Now
			s.news.Again = s.news.Event == swarm.NewsHealthy && !fine(told[s.subject])
			found = append(found, s.news)
		}
	}
	for subject := range told {
		if !known[subject] {
			states[subject] = "" // it is gone
		}
	}
	return states, found, askAt
}

func standings(facts Situation) []standing {
	var all []standing
	for _, r := range facts.Stacks {
		if r.Preview == nil { // who started one waits for it
			all = append(all, ofCommit(r), ofReplicas(r))
		}
	}
	for _, n := range facts.Nodes {
		all = append(all, ofNode(n))
	}
	all = append(all, ofPaths(facts.Nodes)...)
	for _, s := range facts.Sources {
		all = append(all, ofSource(s))
	}
	for _, job := range facts.CronJobs {
		all = append(all, ofCronJob(job))
	}
	return all
}

// healthyState begins the state of a commit that is healthy.
const healthyState = "healthy "

// fine reports whether a state was good news, or none.
func fine(state string) bool {
	return state == "" || len(state) > len(healthyState) && state[:len(healthyState)] == healthyState
}

// ofCommit says what became of a stack's newest commit.
func ofCommit(r swarm.StackRecord) standing {
	s := standing{subject: "commit of " + string(r.Name), open: r.Suspended != ""}
	s.news = swarm.News{Stack: r.Name, Revision: r.Head.Revision, Author: r.Head.Author}
	p := r.Problem
	switch {
	case p == nil:
		return s.ofRollout(r)
	case p.Kind == swarm.ProblemApproval:
		s.is(swarm.NewsApproval, p.Plan, p.Text)
		s.news.Plan = p.Plan
	case p.Kind == swarm.ProblemLoad, p.Kind == swarm.ProblemPolicy:
		s.is(swarm.NewsRefused, string(r.Head.Revision), p.Text)
	case p.Kind == swarm.ProblemWaiting:
		s.is(swarm.NewsWaiting, string(r.Head.Revision), p.Text)
		s.since = p.Since.Add(waitLasts)
	case p.Kind == swarm.ProblemQuarantine && !quarantined(r, r.Head.Revision): // it has what another commit failed with
		s.is(swarm.NewsRefused, string(r.Head.Revision), p.Text)
	case p.Kind == swarm.ProblemQuarantine:
		return s.ofRollout(r)
	default:
		s.open = true // somebody applied other content, and knows
	}
	return s
}

func quarantined(r swarm.StackRecord, revision swarm.Revision) bool {
	return slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool { return q.Revision == revision })
}

func (s *standing) is(event swarm.NewsEvent, what, why string) {
	s.state, s.news.Event, s.news.Why = string(event)+" "+what, event, why
}

// ofRollout says how the last rollout ended. One that failed because of the environment is
// tried again and again, and that is no news.
func (s standing) ofRollout(r swarm.StackRecord) standing {
	rollout := r.Rollout
	s.news.Revision, s.news.Author = rollout.To.Revision, rollout.To.Author
	what := string(rollout.To.Revision)
	if rollout.Again.IsZero() {
		what += " " + rollout.Began.UTC().Format(time.RFC3339)
	}
	switch rollout.Phase {
	case swarm.PhaseHealthy:
		s.is(swarm.NewsHealthy, string(rollout.To.Revision), "")
		s.silent = r.Told != "" && r.Told != toldHealthy // ofReplicas says so, once that has lasted
	case swarm.PhaseRolledBack:
		s.is(swarm.NewsRolledBack, what, rollout.Why)
	case swarm.PhaseFailed, swarm.PhasePaused:
		s.is(swarm.NewsFailed, what, rollout.Why)
	case swarm.PhaseWaiting:
		s.is(swarm.NewsWaiting, string(rollout.To.Revision), rollout.Why)
		s.since = rollout.Began.Add(waitLasts)
	default:
		s.open = true
	}
	s.open = s.open || r.Removing
	return s
}

// What swarm.StackRecord.Told says of a stack that runs well, and of one that has no
// replica of some service.
const (
	toldHealthy = "healthy"
	toldDown    = "down"
)

// ofReplicas says how a stack runs, whatever commits do.
func ofReplicas(r swarm.StackRecord) standing {
	s := standing{subject: "replicas of " + string(r.Name), open: r.Removing || r.Suspended != ""}
	s.news = swarm.News{Event: swarm.NewsHealthy, Stack: r.Name, Revision: r.Rollout.To.Revision}
	if r.Told != "" && r.Told != toldHealthy {
		s.state, s.news.Event = r.Told, swarm.NewsDegraded
		if r.Told == toldDown {
			s.news.Event = swarm.NewsDown
		}
	}
	return s
}

// ofNode says whether a node answers. Whoever drained it may switch it off.
func ofNode(n swarm.Node) standing {
	s := standing{subject: "node " + string(n.ID), open: n.State == swarm.NodeUnknown}
	s.news = swarm.News{Event: swarm.NewsHealthy, Node: cmp.Or(n.Description.Hostname, string(n.ID))}
	if n.State == swarm.NodeDown && n.Availability != swarm.NodeDrained {
		s.state, s.since, s.news.Event = "down", n.Since.Add(nodeLasts), swarm.NewsNodeLost
	}
	return s
}

func ofSource(source swarm.Source) standing {
	s := standing{subject: "source " + string(source.ID), open: source.Suspended != ""}
	s.news = swarm.News{Event: swarm.NewsHealthy, Source: source.ID}
	if p := source.Status.Problem; p != "" {
		s.state, s.since = "unreadable", source.Status.Since.Add(sourceLasts)
		s.news.Event, s.news.Why = swarm.NewsUnreadable, p
	}
	return s
}

// Concerns reports whether a receiver asked for such news. Who names stacks hears of those
// alone.
func Concerns(r swarm.Receiver, n swarm.News) bool {
	if len(r.On) > 0 && !slices.Contains(r.On, n.Event) {
		return false
	}
	return len(r.Stacks) == 0 || slices.ContainsFunc(r.Stacks, func(pattern string) bool {
		matches, err := path.Match(pattern, string(n.Stack))
		return err == nil && matches && n.Stack != ""
	})
}
