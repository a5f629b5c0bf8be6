package news

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file maps problems to the alerts that were released before problems had codes. Their keys, states and
// payloads must stay as they are. A new code needs nothing here.

const (
	commitPrefix   = "commit of "
	replicasPrefix = "replicas of "
	updatesPrefix  = "image updates of "
	nodePrefix     = "node "
	pathsPrefix    = "paths of "
	sourcePrefix   = "source "
	addressPrefix  = "floating IP "
	cronPrefix     = "cron job "
	dataPrefix     = "data "

	healthyPrefix = "healthy " // of the state of a commit that was deployed
)

// isHealthyState reports whether a stored state is empty or records a healthy commit.
func isHealthyState(state string) bool { return state == "" || strings.HasPrefix(state, healthyPrefix) }

// addSubjects adds the alert of each stack, node and source as it is without a problem: with the notification of
// its recovery, and undecided if the absence of a problem proves nothing.
func (e *evaluation) addSubjects() {
	resolved := func(key string, undecided bool, n swarm.Notification) *alert {
		n.Event = swarm.NewsHealthy
		return e.add(alert{key: key, undecided: undecided, Notification: n})
	}
	for _, r := range e.Stacks {
		if r.Preview != nil { // its author is already watching it
			continue
		}
		name, to := string(r.Name), r.Rollout.To
		failing := r.Told != "" && r.Told != string(status.RuntimeHealthy)
		commit := resolved(commitPrefix+name, !deployed(r), swarm.Notification{Stack: r.Name, Revision: to.Revision, Author: to.Author})
		commit.rollout = r.Rollout.ID
		commit.state, commit.silent = healthyPrefix+string(to.Revision), failing // the replicas' alert reports that recovery
		if e.changed(commit) {
			commit.Change, commit.undecided = e.successOf(r)
		}
		if key := replicasPrefix + name; !e.Coded || !r.IsStopped() { // a stopped stack lacks no replicas
			starting := e.notified[key] == "" && e.Now.Before(r.Stop.Started.Add(status.StartGrace)) // Told may predate the stop
			replicas := resolved(key, r.Removing || r.Frozen() || starting, swarm.Notification{Stack: r.Name, Revision: to.Revision})
			if failing { // Told is the stack's runtime after the debouncing of status.Snapshot.NewsOf
				replicas.state, replicas.Event = r.Told, swarm.NotificationEvent(r.Told)
			}
		}
		resolved(updatesPrefix+name, r.Suspended != "", swarm.Notification{}).silent = true // "healthy" would mislead
	}
	up := make(map[swarm.NodeID]bool, len(e.Nodes))
	for _, n := range e.Nodes {
		up[n.ID] = n.State != swarm.NodeDown
	}
	for _, n := range e.Nodes {
		about := swarm.Notification{Node: hostname(n)}
		faulty := slices.ContainsFunc(n.Description.Paths, func(p swarm.PathReport) bool { return up[p.Node] && p.State != swarm.PathRelayed })
		resolved(nodePrefix+string(n.ID), n.State == swarm.NodeUnknown, about)
		resolved(pathsPrefix+string(n.ID), n.State != swarm.NodeReady || faulty, about)
	}
	if f := (status.Snapshot{Nodes: e.Nodes, FloatingIP: e.FloatingIP}).FloatingIPStatus(); f != nil {
		resolved(addressPrefix+f.Address, f.State == status.RuntimeUnknown, swarm.Notification{FloatingIP: f.Address})
	}
	for _, s := range e.Sources {
		resolved(sourcePrefix+string(s.ID), s.Suspended != "", swarm.Notification{Source: s.ID})
	}
	for _, job := range e.CronJobs {
		e.add(cronAlert(job))
	}
	for _, check := range e.Data {
		a := dataAlert(check)
		// A check that no longer applies ends like one that was removed. A failover is an event, and has no end.
		if _, open := e.resolution(a.key); !open || !check.Silent || check.Kind == status.CheckFailover {
			e.add(a)
		}
	}
}

func hostname(n swarm.Node) string { return cmp.Or(n.Description.Hostname, string(n.ID)) }

// deployed reports whether a stack's last rollout succeeded, and no newer commit is in trouble.
func deployed(r swarm.StackRecord) bool {
	return !hasPendingCommit(r) && r.Rollout.Phase == swarm.PhaseHealthy && r.Suspended == "" && !r.Removing && !r.IsStopped()
}

// hasPendingCommit ignores a commit that failed before, and one that only waits for its window.
func hasPendingCommit(r swarm.StackRecord) bool {
	awaitsWindow := r.Held() && r.Problem.Hold.After == "" && !r.Problem.Hold.Opens.IsZero()
	return r.Problem != nil && r.Problem.Kind != swarm.ProblemQuarantine && !awaitsWindow
}

// cronAlert reports failed runs at most once per hour, and an overdue job only once.
func cronAlert(job CronJob) alert {
	a := alert{key: cronPrefix + string(job.Service), undecided: job.Event == ""}
	a.Notification = swarm.Notification{Event: job.Event, Stack: job.Service.Stack(), CronJob: job.Service.Name(), Why: job.Reason}
	switch job.Event {
	case swarm.NewsCronFailed:
		a.state = string(job.Event) + " " + job.Due.UTC().Truncate(time.Hour).Format(time.RFC3339)
	case swarm.NewsCronOverdue:
		a.state = string(job.Event)
	}
	if job.Blocked {
		a.due = job.Due.Add(status.WaitingAlertDelay)
	}
	return a
}

func dataAlert(c status.DataCheck) alert {
	a := alert{
		key:       fmt.Sprintf("%s%s of %s%s in %s", dataPrefix, c.Kind, c.Volume, c.Target+c.Image, c.Stack),
		undecided: c.Event == "", silent: c.Silent, due: c.NotBefore,
	}
	a.Notification = swarm.Notification{
		Event: c.Event, Stack: c.Stack,
		Data: swarm.DataSubject{Kind: string(c.Kind), Volume: cmp.Or(c.VolumeName, c.Volume.Shown()), Target: c.Target, Image: c.Image},
	}
	if c.Event != swarm.NewsHealthy {
		a.state = strings.TrimSpace(string(c.Event) + " " + c.Instance)
		a.Why, a.Data.Detail = c.Cause, c.Text+"; run: "+c.Command
	}
	return a
}

// releasedAlert raises the released alert of a problem, if its code has one. The alert is nil if there is
// nothing to send for the problem now.
func (e *evaluation) releasedAlert(p status.Problem) (a *alert, released bool) {
	event, state := p.Code.Definition().Event, ""
	switch p.Code {
	case "node-down":
		a, state = e.byKey[nodePrefix+e.nodeID(p, swarm.NodeDown)], "down"
		p.Text = "" // it has no reason that a receiver could miss
	case "path-blocked":
		a, state = e.byKey[pathsPrefix+e.nodeID(p, swarm.NodeReady)], string(swarm.PathBlocked)
		e.explainUnreachable(p)
	case "source-unreadable":
		a, state = e.byKey[sourcePrefix+p.Subject], string(event)
	case "image-update-failed":
		if a, state = e.byKey[updatesPrefix+p.Subject], string(event); a == nil || a.undecided {
			return nil, true
		}
		a.Stack = p.Stack
	case "floating-ip-down", "floating-ip-degraded":
		a, state = e.byKey[addressPrefix+p.Subject], string(event)+" "+p.Subject
	case "stack-down", "stack-degraded":
		return e.attach(replicasPrefix+p.Subject, p), true
	case "cron-failed", "cron-overdue", "cron-blocked":
		return e.attach(cronPrefix+string(p.Service), p), true
	case "route-closed", "requests-failing", "node-unserved", "crash-loop", "oom-killed",
		"firewall-port-closed", "firewall-blocks-containers":
		e.explainUnreachable(p)
		return nil, false
	default:
		return e.commitOrDataAlert(p)
	}
	if a != nil && a.problem.ID == "" { // the first problem is the worst
		a.set(p, event, state)
	}
	return a, true
}

// nodeID finds the node of a problem. A host that was reinstalled has the name of its former node.
func (e *evaluation) nodeID(p status.Problem, state swarm.NodeState) string {
	for _, n := range e.Nodes {
		if hostname(n) == p.Node && n.State == state && (p.Since.IsZero() || n.Since.Equal(p.Since)) {
			return string(n.ID)
		}
	}
	return ""
}

func (a *alert) set(p status.Problem, event swarm.NotificationEvent, state string) {
	a.problem, a.Event, a.Why, a.state, a.undecided, a.silent = p, event, p.Text, state, false, false
	if a.due = (time.Time{}); !p.Since.IsZero() {
		a.due = p.Since.Add(p.Code.Definition().Delay)
	}
}

// attach names the problem that an alert from addSubjects is about.
func (e *evaluation) attach(key string, p status.Problem) *alert {
	a := e.byKey[key]
	if a != nil && a.state != "" {
		a.problem = p
	}
	return a
}

// explainUnreachable makes p the cause of the alerts about stacks that are failing although they lack no replicas
// right now. For a stack that does lack some, its own problem replaces this guess.
func (e *evaluation) explainUnreachable(p status.Problem) {
	for _, r := range e.Stacks {
		if a := e.byKey[replicasPrefix+string(r.Name)]; a != nil && a.state != "" && a.problem.ID == "" && cmp.Or(p.Stack, r.Name) == r.Name {
			a.problem.Cause = cmp.Or(p.Cause, p.ID)
		}
	}
}

func (e *evaluation) commitOrDataAlert(p status.Problem) (a *alert, released bool) {
	if p.IsDataCheck() {
		for _, c := range e.Data {
			if p.Reports(c) {
				a = e.attach(dataAlert(c).key, p)
			}
		}
		return a, true
	}
	event := p.Code.Definition().Event
	commitEvents := []swarm.NotificationEvent{swarm.NewsRefused, swarm.NewsApproval, swarm.NewsWaiting, swarm.NewsFailed, swarm.NewsRolledBack}
	at := slices.IndexFunc(e.Stacks, func(r swarm.StackRecord) bool { return r.Name == p.Stack })
	if at < 0 || !slices.Contains(commitEvents, event) {
		return nil, false
	}
	return e.commitAlert(e.Stacks[at], p, event), true
}

// commitAlert raises a stack's one alert about commits. The newest commit outranks the last rollout.
func (e *evaluation) commitAlert(r swarm.StackRecord, p status.Problem, event swarm.NotificationEvent) *alert {
	a, commit, id, why := e.byKey[commitPrefix+string(r.Name)], r.Head, string(r.Head.Revision), p.Text
	repeated := r.Problem != nil && r.Problem.Kind == swarm.ProblemQuarantine &&
		!slices.ContainsFunc(r.Quarantine, func(q swarm.Quarantined) bool { return q.Revision == r.Head.Revision })
	var rollout uint64
	switch phase := r.Rollout.Phase; {
	case a == nil || r.Suspended != "":
		return nil
	case repeated: // it has the content of another commit that failed
		event, why = swarm.NewsRefused, r.Problem.Text
	case p.AboutNewestCommit() && event == swarm.NewsApproval:
		id, why, a.Plan = r.Problem.Plan, r.Problem.Text, r.Problem.Plan
	case p.AboutNewestCommit() && event == swarm.NewsFailed:
		id, why = "build "+id, r.Problem.Text
	case p.AboutNewestCommit():
	case a.problem.ID != "" || phase == swarm.PhaseHealthy || phase == swarm.PhaseNone || r.Removing || r.IsStopped():
		return nil
	case event == swarm.NewsRolledBack && phase == swarm.PhaseWaiting:
		return nil // the problem is about an earlier rollout
	case hasPendingCommit(r):
		return nil // a newer commit is on its way, and the rollout's alert must not come back meanwhile
	default:
		commit, id, why, rollout = r.Rollout.To, string(r.Rollout.To.Revision), r.Rollout.Why, r.Rollout.ID
		if event != swarm.NewsWaiting && r.Rollout.Again.IsZero() { // automatic retries share one alert
			id += " " + r.Rollout.Began.UTC().Format(time.RFC3339)
		}
	}
	a.set(p, event, string(event)+" "+id)
	a.Revision, a.Author, a.Why, a.rollout = commit.Revision, commit.Author, why, rollout
	return a
}
