// Package news decides which alerts and notifications to send. It determines what has changed since
// the last notification and which receivers subscribe to it. It also batches, rate limits and
// formats the notifications. It does no I/O; package notify delivers them.
//
// Alerts are level-triggered: the package compares states, not events. A failure that resolves
// between two evaluations is therefore not reported, and a new leader does not send duplicates.
package news

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// How long a condition must persist before it triggers an alert.
const (
	nodeAlertDelay   = 30 * time.Second
	waitAlertDelay   = 5 * time.Minute
	sourceAlertDelay = 5 * time.Minute
)

// Situation is the cluster state that notifications are derived from.
type Situation struct {
	Now     time.Time
	Stacks  []swarm.StackRecord
	Nodes   []swarm.Node
	Sources []swarm.Source
	Builds  []swarm.Build

	CronJobs []CronJob

	Data           []status.DataCheck
	DataIncomplete bool // a stack could not be loaded, so Data may lack its checks

	FloatingIP swarm.FloatingIP
}

// An observation is the current state of something that can raise an alert, such as a stack or a
// node. The subject and state fields are persisted and compared at the next evaluation. Changing
// their format would resend alerts after an upgrade.
type observation struct {
	subject      string             // key in swarm.Told.States
	inFlux       bool               // the state is in transition; keep the last notified one
	state        string             // empty means healthy with nothing to report
	notBefore    time.Time          // earliest time to notify; zero means immediately
	silent       bool               // record the state without notifying; another subject reports it
	notification swarm.Notification // sent on entering this state, including a recovery
}

// Find compares the cluster with the states that were last notified. It returns the new states,
// which the caller must persist, and the notifications to send. It also returns when to call Find
// again even if nothing changes; a zero time means never.
func Find(cluster Situation, notified map[string]string) (states map[string]string, found []swarm.Notification, recheck time.Time) {
	states = make(map[string]string)
	known := make(map[string]bool)
	for _, s := range observeAll(cluster) {
		known[s.subject] = true
		switch {
		case s.inFlux || s.state == notified[s.subject]:
			continue
		case cluster.Now.Before(s.notBefore):
			if recheck.IsZero() || s.notBefore.Before(recheck) {
				recheck = s.notBefore
			}
			continue
		}
		states[s.subject] = s.state
		if !s.silent {
			s.notification.At = cluster.Now
			s.notification.Again = s.notification.Event == swarm.NewsHealthy && !isHealthyState(notified[s.subject])
			found = append(found, s.notification)
		}
	}
	for subject := range notified {
		if mayExist := cluster.DataIncomplete && strings.HasPrefix(subject, dataPrefix); !known[subject] && !mayExist {
			states[subject] = "" // the subject no longer exists
		}
	}
	return states, found, recheck
}

func observeAll(cluster Situation) []observation {
	var all []observation
	for _, r := range cluster.Stacks {
		switch {
		case r.Preview != nil: // the author of a preview is already watching it
		case r.AwaitsBuild():
			all = append(all, observeBuilds(r, cluster.Builds), observeReplicas(r), observeImageUpdates(r))
		default:
			all = append(all, observeCommit(r), observeReplicas(r), observeImageUpdates(r))
		}
	}
	for _, n := range cluster.Nodes {
		all = append(all, observeNode(n))
	}
	all = append(all, observePaths(cluster.Nodes)...)
	all = append(all, observeFloatingIP(cluster)...)
	for _, s := range cluster.Sources {
		all = append(all, observeSource(s))
	}
	for _, job := range cluster.CronJobs {
		all = append(all, observeCronJob(job))
	}
	for _, check := range cluster.Data {
		all = append(all, observeData(check))
	}
	return all
}

// healthyPrefix is the prefix of the state of a healthy commit.
const healthyPrefix = "healthy "

// isHealthyState reports whether a stored alert state is empty or records a healthy commit.
func isHealthyState(state string) bool {
	return state == "" || len(state) > len(healthyPrefix) && state[:len(healthyPrefix)] == healthyPrefix
}

// observeCommit observes the outcome of a stack's newest commit.
func observeCommit(r swarm.StackRecord) observation {
	s := observation{subject: "commit of " + string(r.Name), inFlux: r.Suspended != ""}
	s.notification = swarm.Notification{Stack: r.Name, Revision: r.Head.Revision, Author: r.Head.Author}
	p := r.Problem
	switch {
	case p == nil:
		return s.withRollout(r)
	case r.Held() && p.Hold.After == "" && !p.Hold.Opens.IsZero(): // waiting for a window is normal
		return s.withRollout(r)
	case r.Held():
		s.set(swarm.NewsWaiting, string(r.Head.Revision), p.Text)
		s.notBefore = p.Since.Add(waitAlertDelay)
	case p.Kind == swarm.ProblemApproval:
		s.set(swarm.NewsApproval, p.Plan, p.Text)
		s.notification.Plan = p.Plan
	case p.Kind == swarm.ProblemLoad, p.Kind == swarm.ProblemPolicy:
		s.set(swarm.NewsRefused, string(r.Head.Revision), p.Text)
	case p.Kind == swarm.ProblemWaiting:
		s.set(swarm.NewsWaiting, string(r.Head.Revision), p.Text)
		s.notBefore = p.Since.Add(waitAlertDelay)
	case p.Kind == swarm.ProblemQuarantine && !quarantined(r, r.Head.Revision): // same content as another commit that failed
		s.set(swarm.NewsRefused, string(r.Head.Revision), p.Text)
	case p.Kind == swarm.ProblemQuarantine:
		return s.withRollout(r)
	default:
		s.inFlux = true // an operator applied other content manually and needs no alert
	}
	return s
}

func quarantined(r swarm.StackRecord, revision swarm.Revision) bool {
	return slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool { return q.Revision == revision })
}

func (s *observation) set(event swarm.NotificationEvent, id, reason string) {
	s.state, s.notification.Event, s.notification.Why = string(event)+" "+id, event, reason
}

// withRollout adds the outcome of the stack's last rollout to the observation. A rollout that fails
// for an external reason is retried automatically. All such retries produce the same alert state,
// so the failure is reported only once.
func (s observation) withRollout(r swarm.StackRecord) observation {
	rollout := r.Rollout
	s.notification.Revision, s.notification.Author = rollout.To.Revision, rollout.To.Author
	id := string(rollout.To.Revision)
	if rollout.Again.IsZero() {
		id += " " + rollout.Began.UTC().Format(time.RFC3339)
	}
	switch rollout.Phase {
	case swarm.PhaseHealthy:
		s.set(swarm.NewsHealthy, string(rollout.To.Revision), "")
		s.silent = r.Told != "" && r.Told != reportedHealthy // observeReplicas reports the recovery once it is stable
	case swarm.PhaseRolledBack:
		s.set(swarm.NewsRolledBack, id, rollout.Why)
	case swarm.PhaseFailed, swarm.PhasePaused:
		s.set(swarm.NewsFailed, id, rollout.Why)
	case swarm.PhaseWaiting:
		s.set(swarm.NewsWaiting, string(rollout.To.Revision), rollout.Why)
		s.notBefore = rollout.Began.Add(waitAlertDelay)
	default:
		s.inFlux = true
	}
	s.inFlux = s.inFlux || r.Removing || r.IsStopped()
	return s
}

// Values of swarm.StackRecord.Told, the last reported runtime state. One means that the stack is
// healthy, the other that at least one service has no replicas.
const (
	reportedHealthy = "healthy"
	reportedDown    = "down"
)

// observeReplicas observes the runtime health of a stack, independently of commits.
func observeReplicas(r swarm.StackRecord) observation {
	s := observation{subject: "replicas of " + string(r.Name), inFlux: r.Removing || r.Frozen()}
	s.notification = swarm.Notification{Event: swarm.NewsHealthy, Stack: r.Name, Revision: r.Rollout.To.Revision}
	if r.Told != "" && r.Told != reportedHealthy {
		s.state, s.notification.Event = r.Told, swarm.NewsDegraded
		if r.Told == reportedDown {
			s.notification.Event = swarm.NewsDown
		}
	}
	return s
}

// observeNode observes whether a node is reachable. A drained node may be shut down without an
// alert.
func observeNode(n swarm.Node) observation {
	s := observation{subject: "node " + string(n.ID), inFlux: n.State == swarm.NodeUnknown}
	s.notification = swarm.Notification{Event: swarm.NewsHealthy, Node: cmp.Or(n.Description.Hostname, string(n.ID))}
	if n.State == swarm.NodeDown && n.Availability != swarm.NodeDrained {
		s.state, s.notBefore, s.notification.Event = "down", n.Since.Add(nodeAlertDelay), swarm.NewsNodeLost
	}
	return s
}

func observeSource(source swarm.Source) observation {
	s := observation{subject: "source " + string(source.ID), inFlux: source.Suspended != ""}
	s.notification = swarm.Notification{Event: swarm.NewsHealthy, Source: source.ID}
	if p := source.Status.Problem; p != "" {
		s.state, s.notBefore = "unreadable", source.Status.Since.Add(sourceAlertDelay)
		s.notification.Event, s.notification.Why = swarm.NewsUnreadable, p
	}
	return s
}

// Concerns reports whether receiver r subscribes to notification n. A receiver with a stack filter
// gets only notifications about matching stacks.
func Concerns(r swarm.Receiver, n swarm.Notification) bool {
	if len(r.On) > 0 && !slices.Contains(r.On, n.Event) {
		return false
	}
	return len(r.Stacks) == 0 || slices.ContainsFunc(r.Stacks, func(pattern string) bool {
		matches, err := path.Match(pattern, string(n.Stack))
		return err == nil && matches && n.Stack != ""
	})
}
