package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeRequestsFailing = define(Definition{
	Code: "requests-failing", Kind: "DOWN", Severity: Critical,
	Meaning: "Requests to a route get server errors, although its replicas run.",
	Remedy:  "`gitswarm logs --access` shows the requests, and `gitswarm logs` usually shows why they fail.",
})

const (
	// failingTimeout is how long --wait allows for failing requests to end by themselves.
	failingTimeout = 45 * time.Second

	// reportDelay is how long a node needs to report that a new replica's requests fail.
	reportDelay = 25 * time.Second

	// relatedChange is how shortly before the failures a rollout of another stack must have run to be named.
	relatedChange = time.Minute
)

// failingRequests combines the nodes' reports about a service or a route.
type failingRequests struct {
	swarm.FailingRoute // the worst report, with the earliest start
	nodes              []string
}

// failingRequests returns the reports about a route, or about all routes of the service if route is empty.
func (s Snapshot) failingRequests(id swarm.ServiceID, route string) (f failingRequests, found bool) {
	for i := range s.Nodes {
		node := &s.Nodes[i]
		for _, report := range node.Description.FailingRoutes {
			if report.Service != id || route != "" && report.Route != route || node.State == swarm.NodeDown {
				continue
			}
			since, root := cmp.Or(f.Since, report.Since), cmp.Or(f.Root, report.Root)
			if report.Since.Before(since) {
				since = report.Since
			}
			if !found || report.Percent > f.Percent {
				f.FailingRoute = report
			}
			f.Since, f.Root, found = since, root, true
			f.nodes = slices.Compact(append(f.nodes, s.Hostname(node.ID)))
		}
	}
	return f, found
}

// describeFailing returns, for example, "40% of requests fail on m2".
func (s Snapshot) describeFailing(f failingRequests) string {
	switch {
	case f.Percent > 0:
	case f.Root.Failed():
		return f.Root.String()
	default: // a node keeps its report until the route has worked for a while
		return "requests failed until a moment ago"
	}
	text := fmt.Sprintf("%d%% of requests fail", f.Percent)
	if len(f.nodes) < len(s.Nodes) {
		text += " on " + FirstFew(f.nodes)
	}
	if f.Root.Failed() {
		text += ", and " + f.Root.String()
	}
	return text
}

// RouteProblem explains why a route rejects or fails requests, or returns "". It reads s.Endpoints and s.Nodes.
func (s Snapshot) RouteProblem(owner swarm.ServiceID, route swarm.Route) string {
	reason := s.ClosedReason(owner, route)
	if f, found := s.failingRequests(owner, route.Name); found && reason == "" {
		return s.describeFailing(f)
	}
	return reason
}

// expectsErrors reports whether the service or the cluster has opted out of judging responses.
func (s Snapshot) expectsErrors(service swarm.Service) bool {
	return !observation.Judged(&service, !s.acceptsErrors)
}

// failsRequests is like unreachable, for a service that responds with errors.
func (s Snapshot) failsRequests(r swarm.StackRecord, service swarm.Service) (cause string, final bool) {
	if s.expectsErrors(service) {
		return "", false
	}
	f, found := s.failingRequests(swarm.NewServiceID(r.Name, service.Name), "")
	if !found {
		return "", false
	}
	lasted := min(s.Now.Sub(f.Since), s.Now.Sub(r.Rollout.Over))
	if f.Root.Unavailable() { // it may be starting
		return service.Name + ": " + s.describeFailing(f), lasted >= cmp.Or(service.Deadline, defaultProgressDeadline)
	}
	return service.Name + ": " + s.describeFailing(f), lasted >= failingTimeout || outlastedWarmUp(r.Rollout, service.Name, f)
}

// outlastedWarmUp reports whether the rollout of a commit has already waited for these failures to end. That of a
// command, such as a restart, may not have.
func outlastedWarmUp(rollout swarm.Rollout, service string, f failingRequests) bool {
	stillFailed := func(v swarm.Verification) bool { return v.Service == service && !v.FailingSince.IsZero() }
	return rollout.Operator == "" && f.Since.Before(rollout.Over) && slices.ContainsFunc(rollout.Verifications, stillFailed)
}

// mayStillFail reports whether a service has just come back without a rollout, as after a stop, although its last
// rollout ended with errors. The nodes forget those when its replicas go, and nothing else verifies the new ones.
func (s Snapshot) mayStillFail(r swarm.StackRecord, service swarm.Service, tasks []swarm.Task) bool {
	failed := func(v swarm.Verification) bool {
		return v.Service == service.Name && (v.Persists || !v.FailingSince.IsZero())
	}
	if r.Rollout.Over.IsZero() || !slices.ContainsFunc(r.Rollout.Verifications, failed) {
		return false
	}
	id := swarm.NewServiceID(r.Name, service.Name)
	return !slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		observed := !t.Status.Healthy.After(r.Rollout.Over) || s.Now.Sub(t.Status.Healthy) >= reportDelay
		return t.Service == id && t.Run == nil && t.Status.State == swarm.TaskHealthy && observed
	})
}

// awaitsVerification reports whether a first deployment has failed by its responses, and will be retried once its
// replicas run. Only that rollout can show that the routes work.
func awaitsVerification(r swarm.StackRecord) bool {
	rollout := r.Rollout
	retries := rollout.Phase == swarm.PhaseFailed && !rollout.Again.IsZero() && rollout.Handover.Peer == "" && !r.Frozen()
	return retries && slices.ContainsFunc(rollout.Verifications, func(v swarm.Verification) bool { return v.Failure != "" })
}

// failingRequestProblems has one line for each service whose requests fail.
func (s Snapshot) failingRequestProblems() (problems []Problem) {
	var services []swarm.ServiceID
	for i := range s.Nodes {
		for _, report := range s.Nodes[i].Description.FailingRoutes {
			services = append(services, report.Service)
		}
	}
	slices.Sort(services)
	for _, id := range slices.Compact(services) {
		r, known := s.Record(id.Stack())
		f, found := s.failingRequests(id, "")
		if !known || !found || r.IsStopped() || r.Leaves() {
			continue
		}
		content, _ := s.ContentOf(Target(r))
		if service, _ := content.Service(id.Name()); s.expectsErrors(service) && f.Percent == 0 {
			continue
		}
		began := "at " + f.Since.UTC().Format("2006-01-02 15:04:05 MST")
		problems = append(problems, Problem{
			Code: codeRequestsFailing, Subject: string(r.Name), Service: id, Since: f.Since,
			Cause:  problemID(codeStackDegraded, string(r.Name)),
			Text:   fmt.Sprintf("%s: %s. This began %s%s", id.Name(), s.describeFailing(f), began, s.precedingChange(r, f.Since)),
			Action: failingAction(f),
		})
	}
	return problems
}

func failingAction(f failingRequests) Action {
	if f.Percent == 0 { // no visitor's request is in the access log
		return logs(f.Service)
	}
	return action(viewUsage, "logs --access", f.Service, "--since 10m --grep ' (499|5[0-9][0-9]) '")
}

// precedingChange returns, for example, ", 3m after the rollout of 77aa102", or "".
func (s Snapshot) precedingChange(own swarm.StackRecord, start time.Time) string {
	last, found := rolloutBefore(own, start)
	stack := ""
	recent := func(e swarm.Ended) bool { return e.Over.IsZero() || start.Sub(e.Over) < relatedChange }
	if !found || !recent(last) {
		for _, r := range s.Stacks {
			if other, ok := rolloutBefore(r, start); ok && recent(other) && r.Source == own.Source && other.Began.After(last.Began) {
				last, found, stack = other, true, " to "+string(r.Name)
			}
		}
	}
	change := cmp.Or(last.Operator, "rollout of "+shortCommit(last.To.Revision)) + stack
	switch {
	case !found:
		return ""
	case last.Over.IsZero() || !start.After(last.Over):
		return ", during the " + change
	}
	return fmt.Sprintf(", %s after the %s", Ago(start.Sub(last.Over)), change)
}

// rolloutBefore returns the stack's last rollout that began by the given time, which is rounded to seconds.
func rolloutBefore(r swarm.StackRecord, at time.Time) (swarm.Ended, bool) {
	all := r.History
	if current := r.Rollout; !current.Phase.Ended() && !current.Touched.IsZero() {
		all = slices.Concat([]swarm.Ended{{To: current.To, Began: current.Began, Operator: current.Operator}}, all)
	}
	for _, rollout := range all {
		if rollout.Began.Before(at.Add(time.Second)) {
			return rollout, true
		}
	}
	return swarm.Ended{}, false
}
