package news

import (
	"encoding/json"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// The key of a released alert does not tell which problem it reported, and its subject may be removed while it is
// open. So each open one has a second key with what its resolution needs.
const subjectPrefix = "subject of " // + the key of the alert; the state is a swarm.Notification as JSON

// resolution returns the notification that ends an open released alert without claiming a recovery.
func (e *evaluation) resolution(key string) (n swarm.Notification, ok bool) {
	stored := e.notified[subjectPrefix+key]
	if !e.Coded || stored == "" {
		return n, false
	}
	err := json.Unmarshal([]byte(stored), &n)
	return n, err == nil
}

// recordResolution keeps the second key of an alert up to date. Call it after decide.
func (e *evaluation) recordResolution(a *alert) {
	state, decided := e.states[a.key]
	if !decided {
		state = e.notified[a.key]
	}
	key, p := subjectPrefix+a.key, a.problem
	var stored []byte
	if !isHealthyState(state) {
		if !e.Coded || p.ID == "" || state != a.state || strings.HasPrefix(a.key, problemPrefix) {
			return
		}
		n := swarm.Notification{
			Event: swarm.NewsHealthy, Stack: a.Stack, Node: a.Node, Source: a.Source, FloatingIP: a.FloatingIP, CronJob: a.CronJob, Data: a.Data,
			Problem: swarm.ProblemSubject{Code: string(p.Code), Severity: string(p.Severity), Subject: p.Subject, Summary: p.Code.Definition().Meaning},
		}
		n.Data.Detail = ""          // it has ages, which would change the state at every evaluation
		stored, _ = json.Marshal(n) // cannot fail for plain values
	}
	if string(stored) != e.notified[key] {
		e.states[key] = string(stored)
	}
}
