// Package news turns the problems that package status derives into alerts. It determines what has changed
// since the last notification and which receivers subscribe to it. It also batches, rate limits and formats
// the notifications. It detects no problems itself and does no I/O; package notify delivers the notifications.
//
// Alerts are level-triggered: the package compares states, not events, so a new leader does not send
// duplicates. A problem that resolves between two evaluations is not reported. A failed change is, because
// its record remains.
package news

import (
	"iter"
	"path"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Situation is the cluster state that notifications are derived from.
type Situation struct {
	Now      time.Time
	Problems []status.Problem
	Coded    bool // all managers can store alerts that have a code

	Changes iter.Seq[*changelog.Change] // optional: the recent ones, oldest first

	// The rest describes the subjects of the alerts in released.go.
	Stacks     []swarm.StackRecord
	Nodes      []swarm.Node
	Sources    []swarm.Source
	Builds     []swarm.Build // only for Find
	FloatingIP swarm.FloatingIP
	CronJobs   []CronJob

	Data           []status.DataCheck
	DataIncomplete bool // a stack could not be loaded, so Data may lack its checks
}

// CronJob is the state of a scheduled service.
type CronJob struct {
	Service swarm.ServiceID
	Event   swarm.NotificationEvent // NewsHealthy, NewsCronFailed or NewsCronOverdue; empty if unknown
	Reason  string
	Due     time.Time // scheduled time of the run that Event refers to
	Blocked bool      // the run has not started; the alert has the same delay as one for a waiting commit
}

var cronEvents = map[status.CronState]swarm.NotificationEvent{
	status.CronOK: swarm.NewsHealthy, status.CronFailed: swarm.NewsCronFailed,
	status.CronHung: swarm.NewsCronOverdue, status.CronLate: swarm.NewsCronOverdue, status.CronBlocked: swarm.NewsCronOverdue,
}

// SituationOf derives the problems of a snapshot, which are those that `gitswarm status` shows.
func SituationOf(s status.Snapshot) (c Situation) {
	c = Situation{Now: s.Now, Coded: true, Stacks: s.Stacks, Nodes: s.Nodes, Sources: s.Sources, FloatingIP: s.FloatingIP}
	if load := s.Content; load != nil {
		s.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
			stack, ok := load(digest)
			c.DataIncomplete = c.DataIncomplete || !ok
			return stack, ok
		}
	}
	c.Problems, c.Data = status.New(s).Problems, s.DataChecks()
	for _, r := range s.Stacks {
		if r.Preview != nil || r.Removing {
			continue
		}
		for _, job := range s.CronJobs(r) {
			c.CronJobs = append(c.CronJobs, CronJob{job.Service, cronEvents[job.State], job.Reason, job.Since, job.State == status.CronBlocked})
		}
	}
	return c
}

// Find is [Tracker.Evaluate] for callers that have no snapshot. It derives the problems that the records in the
// situation show, and returns only the alerts that were released before problems had codes.
func Find(cluster Situation, notified map[string]string) (states map[string]string, found []swarm.Notification, recheck time.Time) {
	cluster.Coded, cluster.Problems = false, status.New(status.Snapshot{
		Now: cluster.Now, Stacks: cluster.Stacks, Nodes: cluster.Nodes, Sources: cluster.Sources, FloatingIP: cluster.FloatingIP,
		Build: func(id string) (swarm.Build, bool) {
			if at := slices.IndexFunc(cluster.Builds, func(b swarm.Build) bool { return b.ID == id }); at >= 0 {
				return cluster.Builds[at], true
			}
			return swarm.Build{}, false
		},
	}).Problems
	states, alerts, recheck := new(Tracker).Evaluate(cluster, notified)
	for _, a := range alerts {
		found = append(found, a.Notification)
	}
	return states, found, recheck
}

// Concerns reports whether receiver r subscribes to notification n. A receiver with a stack filter
// gets only notifications about matching stacks.
func Concerns(r swarm.Receiver, n swarm.Notification) bool {
	if r.Kind == swarm.ReceiverHeartbeat || len(r.On) > 0 && !slices.Contains(r.On, n.Event) {
		return false
	}
	if n.Problem.Code == "receiver-failing" && n.Problem.Subject == "receiver "+r.Name { // it would arrive once it is over
		return false
	}
	if n.Problem.Severity == string(status.Info) && n.Problem.Summary != "" && !slices.Contains(r.On, swarm.NewsInfo) {
		return false
	}
	return len(r.Stacks) == 0 || slices.ContainsFunc(r.Stacks, func(pattern string) bool {
		matches, err := path.Match(pattern, string(n.Stack))
		return err == nil && matches && n.Stack != ""
	})
}
