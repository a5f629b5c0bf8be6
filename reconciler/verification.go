package reconciler

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// A verification compares what a service's routes respond with what they responded before the rollout. Every
// service with routes or a published port has one, because a change to its database or backend can break it too. This file decides
// what is observed and what the rollout does about it; regression.go judges the observations.

const (
	minResultPoll = 10 * time.Millisecond
	resultPoll    = 500 * time.Millisecond

	// comparedRequests are enough for an analysis to make the verification of the same change unnecessary.
	comparedRequests = 20
)

// affectsResponses reports whether the rollout changes the service in a way that visitors may notice.
func affectsResponses(sv *service) bool {
	if sv.from == nil || sv.to == nil {
		return sv.from != sv.to
	}
	return sv.changed() || changesRoutes(sv) || !slices.Equal(sv.from.Ports, sv.to.Ports) || !reflect.DeepEqual(sv.from.Callers, sv.to.Callers)
}

func changesRoutes(sv *service) bool {
	same := func(a, b swarm.Route) bool {
		a.Line = b.Line
		return reflect.DeepEqual(a, b)
	}
	return sv.from == nil || len(sv.to.Routes) > 0 && !slices.EqualFunc(sv.from.Routes, sv.to.Routes, same)
}

func (s *situation) needsVerification(sv *service) bool {
	if sv.to == nil || sv.ends || len(sv.replicas) == 0 || !s.judgesResponses(sv.to) {
		return false
	}
	if s.isRouted(sv, sv.to) {
		return true
	}
	// Under `gitswarm up`, a developer wants to see the error page on a port, as under Compose.
	if s.view.Record.Applied.Local() || isDatabase(sv.to) {
		return false
	}
	return slices.ContainsFunc(sv.to.Ports, observation.MayServeHTTP) || s.formerWebPortOwner(sv) != nil
}

// isRouted reports whether a version of a service gets requests from the proxies. A giver does until the handover.
func (s *situation) isRouted(sv *service, def *swarm.Service) bool {
	if s.forwards(def) {
		return true
	}
	keepsOldRoutes := s.awaitsPeer() || len(s.view.Handovers.Gives) > 0
	return keepsOldRoutes && sv.from != nil && s.forwards(sv.from)
}

func (s *situation) forwards(def *swarm.Service) bool {
	return slices.ContainsFunc(s.view.Settings.Routes(def.Routes), observation.Forwards)
}

// servingTask returns the service's task that became healthy last among those that ok accepts, or nil.
func servingTask(sv *service, ok func(*task) bool) (last *task) {
	for _, st := range sv.all() {
		for _, t := range st.tasks {
			if t.holding() && t.healthy() && !t.Reloads() && ok(t) && (last == nil || t.Status.Healthy.After(last.Status.Healthy)) {
				last = t
			}
		}
	}
	return last
}

func (s *situation) verification(sv *service) *swarm.Verification {
	at := slices.IndexFunc(s.rollout.Verifications, func(v swarm.Verification) bool { return v.Service == sv.name })
	if at < 0 {
		return nil
	}
	return &s.rollout.Verifications[at]
}

// observed returns the result of a watch and whether it has a report, and asks to be called for the next one.
func (s *judgement) observed(watch swarm.ResponseWatch) (observation.Result, bool) {
	result, known := s.view.Responses[watch.Service]
	if !known || result.Key != watch.Key {
		result = observation.Result{Began: s.now}
	}
	delay := resultPoll
	if result.At.IsZero() || slices.ContainsFunc(result.Roots, swarm.RootResponse.Unavailable) {
		delay = min(max(s.now.Sub(result.Began)/2, minResultPoll), resultPoll)
	}
	s.ask(s.now.Add(delay))
	return result, !result.At.IsZero()
}

// deployment identifies the containers that the rollout has brought or has yet to take away.
type deployment struct {
	key      uint64
	starting bool // errors are to be expected
}

func (s *judgement) deployment() deployment {
	d, hash := deployment{starting: slices.ContainsFunc(s.preStart, (*task).live)}, fnv.New64()
	_, _ = fmt.Fprint(hash, s.rollout.ID, s.rollout.Turned.IsZero(), s.rollout.Groups, s.awaitsPeer())
	for _, t := range s.tasks {
		st, sv := t.replica, t.replica.service
		switch {
		case !t.live() || st.late:
		case sv.want == nil, t.Spec != sv.want.Spec && t.healthy() && t.Desired <= swarm.DesiredDrain:
			_, _ = fmt.Fprint(hash, t.ID)
		case t.holding() && s.isNew(sv, t) && s.tolerated(st) == nil:
			ready := t.healthy() && !t.Reloads() && !sv.ends
			// A wait for a node, or for a predecessor that may not stop, can last until the deadline.
			d.starting = d.starting || !ready && !t.unplaced() && !t.awaitsTurn()
			_, _ = fmt.Fprint(hash, t.ID, ready)
		}
	}
	d.key = hash.Sum64()
	return d
}

// awaitsTurn reports whether a task could start at once, but the one that it replaces has not been asked to stop.
func (t *task) awaitsTurn() bool {
	serves := func(other *task) bool { return other != t && other.healthy() && other.Desired == swarm.DesiredRun }
	return t.Status.State == swarm.TaskPrepared && t.Desired < swarm.DesiredRun && t.replica.any(serves)
}

// pendingVerification is a service whose responses the rollout waits for.
type pendingVerification struct {
	service  *service
	why      string // empty until there are errors
	keepsOld bool   // the replicas of the previous version stay meanwhile
}

// verify advances the verifications. During a rollback, whatever its reason, it checks that the routes work again.
func (s *step) verify() {
	if len(s.rollout.Verifications) == 0 || s.view.Responses == nil {
		return
	}
	d := s.deployment()
	for _, sv := range s.services {
		v := s.verification(sv)
		if v == nil || sv.want == nil || v.Persists {
			continue
		}
		checksRecovery := v.Failure != "" && !s.rollout.Turned.IsZero() || sv.back && hadWorkingRoot(v)
		if checksRecovery || v.Failure == "" && !sv.back && s.needsVerification(sv) {
			s.verifyService(sv, v, d)
		}
	}
}

// hadWorkingRoot reports whether a root worked before the rollout, however slowly.
func hadWorkingRoot(v *swarm.Verification) bool {
	return slices.ContainsFunc(v.Before.Roots, func(root swarm.RootResponse) bool { return !root.Failed() || observation.TimedOut(root) })
}

func (s *step) verifyService(sv *service, v *swarm.Verification, d deployment) {
	current := servingTask(sv, func(t *task) bool { return t.Spec == sv.want.Spec })
	old := servingTask(sv, func(t *task) bool { return t.Spec != sv.want.Spec })
	routed := s.isRouted(sv, sv.want) // a published port cannot tell versions apart, and may not speak HTTP
	canJudge := (!d.starting || s.isReceiver(sv)) && (v.Overdue || !s.wasCompared(sv))
	if old != nil {
		canJudge = routed && !sv.back && s.isRelease()
	}
	neverServedHTTP := !routed && len(v.Before.Roots) > 0 && !hadWorkingRoot(v)
	if current == nil || !canJudge || neverServedHTTP {
		v.FailingSince = time.Time{}
		return
	}
	watch := swarm.ResponseWatch{Service: sv.name, Key: d.key, Task: current.ID, Routes: s.view.Settings.Routes(sv.want.Routes)}
	if old != nil {
		watch.OldTask = old.ID
	}
	result, ok := s.observed(watch)
	v.Overdue = v.Overdue || result.Overdue
	before := v.Before
	if !routed {
		before = withMovedPort(before, result.Roots)
	}
	found := s.compareResponses(sv, before, result, old != nil)
	watch.WarmUp = found.warmUp
	s.decision.Watch = append(s.decision.Watch, watch)

	pending := pendingVerification{service: sv, keepsOld: old != nil}
	switch {
	case !ok, found.text == "" && old == nil && expectsVisitors(sv, v.Before, result):
	case found.text == "" && found.predates:
		v.FailingSince = cmp.Or(v.FailingSince, result.At)
		return
	case found.text == "":
		v.FailingSince = time.Time{}
		return
	case v.FailingSince.Before(result.Began):
		v.FailingSince, pending.why = result.At, found.text
	case found.evidence == "" || d.starting || s.view.Unreachable[current.Node] || result.At.Sub(v.FailingSince) < minFailing:
		pending.why = found.text
	case v.Failure == "" && !sv.back:
		v.Failure, v.FailingSince = found.evidence, time.Time{}
		return
	default:
		v.Persists = true
		return
	}
	s.unverified = append(s.unverified, pending)
}

// wasCompared reports whether the service's analysis has judged all that the rollout changes. Unlike a comparison
// with the past, it cannot mistake an outage for a bad release. But it misses a migration that breaks both versions.
func (s *situation) wasCompared(sv *service) bool {
	a := s.analysis(sv)
	return a != nil && s.traffic(a).New.Requests >= comparedRequests && !changesRoutes(sv) && len(s.migrations()) == 0 &&
		!slices.ContainsFunc(s.services, func(other *service) bool { return other != sv && affectsResponses(other) })
}

func (s *situation) isUnverified(sv *service) bool {
	return slices.ContainsFunc(s.unverified, func(p pendingVerification) bool { return p.service == sv })
}

// awaitsResponses reports whether the service keeps its old replicas until the new ones respond properly.
func (s *situation) awaitsResponses(sv *service) bool {
	return slices.ContainsFunc(s.unverified, func(p pendingVerification) bool { return p.service == sv && p.keepsOld })
}

// verificationWait describes the errors that the rollout hopes are a warm-up, or returns "".
func (s *situation) verificationWait() string {
	for _, p := range s.unverified {
		if p.why != "" {
			return "waiting for " + p.service.name + " to serve requests: " + p.why
		}
	}
	return ""
}

// olderErrors describes the errors that a successful rollout has neither caused nor cured, or returns "".
func (s *situation) olderErrors() string {
	for _, v := range s.rollout.Verifications {
		if !v.FailingSince.IsZero() {
			return "requests to " + v.Service + " still fail"
		}
	}
	return ""
}

// suspects returns the services whose change may have broken the routes of sv: itself and its dependencies, or
// else all.
func (s *situation) suspects(sv *service) []*service {
	unchanged := func(other *service) bool { return !affectsResponses(other) }
	if near := slices.DeleteFunc(s.withDependencies(sv), unchanged); len(near) > 0 {
		return near
	}
	return slices.DeleteFunc(slices.Clone(s.services), unchanged)
}

// failedVerification returns the failure of a service whose routes the rollout has broken, or nil.
func (s *situation) failedVerification(sv *service) *failure {
	v := s.verification(sv)
	if v == nil || v.Failure == "" || sv.back {
		return nil
	}
	f := &failure{replica: &replica{service: sv}, at: s.now, why: sv.name + ": " + v.Failure, requests: true, suspects: s.suspects(sv)}
	if len(sv.replicas) > 0 {
		f.replica = sv.replicas[0]
	}
	return f
}

// blameEnvironment notes that the rollback has cured none of the errors that it was meant to. After a migration
// that proves nothing about the environment, and another attempt would damage the data again once it is restored.
func (s *step) blameEnvironment() {
	r := &s.rollout
	cured := func(v swarm.Verification) bool { return v.Failure != "" && !v.Persists }
	switch migrations := s.migrations(); {
	case !slices.ContainsFunc(r.Verifications, persists) || slices.ContainsFunc(r.Verifications, cured):
	case len(migrations) > 0:
		r.Why += "; the errors continue after the rollback, which did not undo the migration " + joinTruncated(migrations)
	default:
		r.Again = s.now.Add(environmentWait)
		r.Why += "; the errors continue after the rollback, so the cause is elsewhere and the commit is not quarantined"
	}
}

// migrations names the pre_start steps that the rollout has run, and the services that it changes and others await.
func (s *situation) migrations() (names []string) {
	for _, result := range s.rollout.PreStart {
		names = append(names, result.Step)
	}
	if target := s.content(s.rollout.To); target != nil {
		for _, sv := range s.services {
			if sv.changed() && target.Awaits(sv.name) && !s.hasMigrated(sv) {
				names = append(names, sv.name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func persists(v swarm.Verification) bool { return v.Persists }

// stillFails reports whether the requests that failed the last rollout keep failing. Another attempt could not be
// judged then. No node watches a route that another service still has, so only a commit or a retry helps there.
func (s *situation) stillFails() bool {
	awaitsRoute := s.recovering() && (s.awaitsPeer() || s.view.Handovers.Takes)
	return slices.ContainsFunc(s.rollout.Verifications, func(v swarm.Verification) bool {
		return (v.Failure != "" || v.Persists) && (s.reportedFailing(v.Service) || awaitsRoute)
	})
}

// reportedFailing reports whether a node has raised a condition for the service's requests.
func (s *situation) reportedFailing(service string) bool {
	id := swarm.NewServiceID(s.view.Record.Name, service)
	return slices.ContainsFunc(s.nodes, func(n swarm.Node) bool {
		return n.State != swarm.NodeDown &&
			slices.ContainsFunc(n.Description.FailingRoutes, func(f swarm.FailingRoute) bool { return f.Service == id })
	})
}
