package news

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// resolveDelay is how long a problem must be gone before its alert is resolved, so that the alert does not flap.
// A consequence that outlasts its cause by as long gets an alert of its own.
const resolveDelay = time.Minute

// Prefixes of keys in swarm.Told.States. The keys of older alerts are in released.go.
const (
	problemPrefix = "problem "  // + "CODE STACK SUBJECT"
	causePrefix   = "cause of " // + the key of an alert that was sent as part of another; the state is "EVENT STACK"
)

// An alert is the present state of one key. Keys and states are stored and compared by later leaders, so a
// change of their format would repeat alerts after an upgrade.
type alert struct {
	swarm.Notification // sent on entering the state, including a recovery

	key       string
	state     string // empty if there is nothing to report
	undecided bool   // keep the state that was last notified
	silent    bool   // record the state without notifying
	due       time.Time
	problem   status.Problem // zero for a recovery or a successful deployment
	rollout   uint64         // ID of the rollout that a commit alert is about; zero for a commit that has none
}

// An Alert is a notification with the information that decides who gets it.
type Alert struct {
	swarm.Notification

	cause *swarm.Notification // receivers that got this one have received the alert as its consequence
	late  bool                // only for those receivers, because the cause is resolved and the alert is not
}

// Concerns reports whether a receiver gets the alert. One that does not subscribe to an alert's cause, such as a
// team's channel for one stack, gets the consequence.
func (a Alert) Concerns(r swarm.Receiver) bool {
	return Concerns(r, a.Notification) && (a.cause != nil && Concerns(r, *a.cause)) == a.late
}

// A Tracker turns problems into alerts. It only remembers for how long it has seen a change, so a new leader
// starts with the zero value, and at worst alerts a little later.
type Tracker struct {
	previous, current map[string]time.Time // when each pending change was first seen
}

// seenSince returns when a change was first seen in an unbroken series of evaluations.
func (t *Tracker) seenSince(change string, now time.Time) time.Time {
	t.current[change] = cmp.Or(t.previous[change], now)
	return t.current[change]
}

// evaluation is one comparison of the cluster with the states that were last notified.
type evaluation struct {
	Situation
	*Tracker
	notified map[string]string

	alerts    []*alert
	failures  []*alert // of changes, not notified yet
	byKey     map[string]*alert
	byProblem map[string]*alert // by problem ID
	states    map[string]string
	recheck   time.Time
}

// Evaluate compares the cluster with the states that were last notified. It returns the states that changed,
// which the caller must persist, and the alerts to send. It also returns when an alert becomes due, or zero.
func (t *Tracker) Evaluate(cluster Situation, notified map[string]string) (states map[string]string, found []Alert, recheck time.Time) {
	t.previous, t.current = t.current, map[string]time.Time{}
	e := &evaluation{
		Situation: cluster, Tracker: t, notified: notified,
		byKey: map[string]*alert{}, byProblem: map[string]*alert{}, states: map[string]string{},
	}
	e.addSubjects()
	e.addFailures()
	for _, p := range e.Problems {
		e.raise(p)
	}
	e.resolveMissing()
	for _, a := range e.alerts { // an alert that is due does not wait for its cause
		if cause := e.causeOf(a); cause != nil && e.changed(a) && !e.Now.Before(a.due) {
			cause.due = time.Time{}
		}
	}
	for _, a := range e.alerts {
		if sent, ok := e.decide(a); ok {
			found = append(found, sent)
		}
		e.recordResolution(a)
	}
	return e.states, e.withFailures(found), e.recheck
}

func (e *evaluation) add(a alert) *alert {
	e.alerts, e.byKey[a.key] = append(e.alerts, &a), &a
	return &a
}

// raise gives a problem its alert.
func (e *evaluation) raise(p status.Problem) {
	a, released := e.releasedAlert(p)
	if !released && e.Coded {
		definition := p.Code.Definition()
		key := fmt.Sprintf("%s%s %s %s", problemPrefix, p.Code, p.Stack, p.Subject)
		if a = e.byKey[key]; a == nil {
			a = e.add(alert{key: key, state: string(p.Code), problem: p})
			a.due = cmp.Or(p.Since, e.seenSince(key, e.Now)).Add(definition.Delay)
			a.Notification = swarm.Notification{Event: definition.Event, Stack: p.Stack, Node: p.Node, Why: p.Text}
			a.Problem.Summary = definition.Meaning
		}
	}
	e.byProblem[p.ID] = a
}

// resolveMissing handles the stored keys that have no alert any more.
func (e *evaluation) resolveMissing() {
	for _, key := range slices.Sorted(maps.Keys(e.notified)) {
		rest, coded := strings.CutPrefix(key, problemPrefix)
		resolution, open := e.resolution(key)
		switch fields, owner := strings.SplitN(rest, " ", 3), strings.TrimPrefix(strings.TrimPrefix(key, causePrefix), subjectPrefix); {
		case e.byKey[key] != nil, e.notified[key] == "":
		case owner != key:
			if e.notified[owner] == "" {
				e.states[key] = ""
			}
		case e.DataIncomplete && strings.HasPrefix(key, dataPrefix):
		case e.Changes == nil && strings.HasPrefix(key, failurePrefix):
		case open: // its subject was removed, renamed or stopped
			e.add(alert{key: key, Notification: resolution, due: e.seenSince("end of "+key, e.Now).Add(resolveDelay)})
		case coded && e.Coded && len(fields) == 3:
			definition := status.Code(fields[0]).Definition()
			a := e.add(alert{key: key, silent: definition.Code == "", due: e.seenSince("end of "+key, e.Now).Add(resolveDelay)})
			a.Event, a.Stack = swarm.NewsHealthy, swarm.StackName(fields[1])
			a.Problem = swarm.ProblemSubject{Code: fields[0], Severity: string(definition.Severity), Subject: fields[2], Summary: definition.Meaning}
		default:
			e.states[key] = "" // its subject no longer exists
		}
	}
}

func (e *evaluation) changed(a *alert) bool { return !a.undecided && a.state != e.notified[a.key] }

// causeOf returns the alert that covers a as a consequence, or nil. A warning never covers an outage.
func (e *evaluation) causeOf(a *alert) *alert {
	cause := e.byProblem[a.problem.Cause]
	if !e.Coded || cause == nil || cause == a || cause.state == "" || cause.undecided || cause.problem.Severity == status.Info {
		return nil
	}
	if outage := a.problem.Severity == status.Critical || a.Event == swarm.NewsDown; outage && cause.problem.Severity != status.Critical {
		return nil
	}
	return cause
}

// isDue reports whether a time has come, and otherwise asks to be called again then.
func (e *evaluation) isDue(at time.Time) bool {
	if e.Now.Before(at) && (e.recheck.IsZero() || at.Before(e.recheck)) {
		e.recheck = at
	}
	return !e.Now.Before(at)
}

// decide records the state of an alert, and returns what to send for it.
func (e *evaluation) decide(a *alert) (sent Alert, ok bool) {
	causeKey, cause := causePrefix+a.key, e.causeOf(a)
	event, stack, covered := strings.Cut(e.notified[causeKey], " ")
	if covered {
		sent.cause = &swarm.Notification{Event: swarm.NotificationEvent(event), Stack: swarm.StackName(stack)}
	}
	switch outlasts := covered && cause == nil && a.problem.ID != "" && !a.undecided; {
	case e.changed(a) && e.isDue(a.due):
		e.states[a.key] = a.state
	case outlasts && !e.changed(a) && e.isDue(e.seenSince(causeKey, e.Now).Add(resolveDelay)):
		sent.late = true
	default:
		return Alert{}, false
	}
	if covered {
		e.states[causeKey] = ""
	}
	if cause != nil {
		sent.cause, e.states[causeKey] = &cause.Notification, string(cause.Event)+" "+string(cause.Stack)
	} else if !sent.late && a.Event != swarm.NewsHealthy {
		sent.cause = nil
	}
	sent.Notification = a.Notification
	sent.Change = e.changeOf(a)
	sent.At, sent.Again = e.Now, a.Event == swarm.NewsHealthy && !isHealthyState(e.notified[a.key])
	if p := a.problem; e.Coded && p.ID != "" {
		sent.Problem = swarm.ProblemSubject{
			Code: string(p.Code), Severity: string(p.Severity), Subject: p.Subject,
			Summary: a.Problem.Summary, Command: p.Command, Affects: e.consequences(p),
		}
	} else if ended, open := e.resolution(a.key); open && a.Event == swarm.NewsHealthy {
		sent.Problem = ended.Problem
		sent.Problem.Summary = a.Problem.Summary // a recovery keeps its own sentence
	}
	return sent, !a.silent
}

// consequences lists the subjects and codes of a problem's consequences.
func (e *evaluation) consequences(cause status.Problem) string {
	var names []string
	for _, p := range e.Problems {
		if p.Cause == cause.ID {
			names = append(names, fmt.Sprintf("%s (%s)", p.Subject, p.Code))
		}
	}
	if more := len(names) - maxNames; more > 0 {
		names = append(names[:maxNames], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
