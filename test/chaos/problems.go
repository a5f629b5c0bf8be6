package main

import (
	"slices"
	"strings"
	"time"
)

// explanationLimit is how long clients may see an outage before status must name its cause. In a run without
// faults, it is how long a problem may last, because no alert about a service is sent sooner.
const explanationLimit = 10 * time.Second

// The codes of the problems that can explain an outage.
var (
	nodeCauses  = []string{"node-down", "node-off", "node-unknown", "node-unserved", "path-blocked"}
	stackCauses = []string{
		"stack-down", "stack-degraded", "planned-stop", "crash-loop", "oom-killed", "route-closed", "path-probing",
		"rollout-running", "rollout-failed", "rollout-paused", "volume-faulty", "volume-unavailable", "restore-running",
	}
)

// explains reports whether p names a cause for the outage of a path. A status without a leader, and that of a
// build without problem codes, cannot be judged.
func (p *statusPage) explains(broken path) bool {
	return !p.current() || slices.ContainsFunc(p.Problems, func(found problem) bool {
		if slices.Contains(nodeCauses, found.Code) {
			names := slices.Contains(nodeName.FindAllString(found.Subject+" "+found.Text, -1), broken.node)
			return names || strings.Contains(found.Text, " more)") || p.stack(broken.stack).Runtime != "healthy"
		}
		return found.Code == "" || found.Stack == broken.stack && slices.Contains(stackCauses, found.Code)
	})
}

// A causeChecker finds outages for which status names no cause.
type causeChecker struct {
	worked  map[path]bool // a path that has never worked has no outage
	outages map[path]*watchedOutage
}

type watchedOutage struct {
	outage
	explained bool
}

func newCauseChecker() *causeChecker {
	return &causeChecker{worked: map[path]bool{}, outages: map[path]*watchedOutage{}}
}

// observe returns the paths that have been broken for explanationLimit without a cause in any round. The cluster
// gets statusGrace to detect the latest disturbance.
func (c *causeChecker) observe(now round, lastDisturbance time.Time) (unexplained []path) {
	outages := map[path]*watchedOutage{}
	for _, p := range now.probed {
		if now.broken[p] == nil {
			c.worked[p] = true
		}
		if now.broken[p] == nil || !c.worked[p] {
			continue
		}
		o := c.outages[p]
		if o == nil {
			o = &watchedOutage{outage: outage{since: now.began}}
		}
		o.rounds++
		o.explained, outages[p] = o.explained || now.status.explains(p), o
		overdue := now.began.Sub(o.since) >= explanationLimit && now.began.Sub(lastDisturbance) >= statusGrace
		if overdue && o.rounds >= minRounds && !o.explained {
			unexplained = append(unexplained, p)
		}
	}
	c.outages = outages
	return unexplained
}

// An alarmChecker finds warnings and critical problems in a run without faults.
type alarmChecker struct {
	since map[string]time.Time // by problem ID
}

// observe returns the problems that have lasted for explanationLimit.
func (c *alarmChecker) observe(now round) (alarms []problem) {
	if !now.status.current() {
		return nil
	}
	since := map[string]time.Time{}
	for _, p := range now.status.Problems {
		if p.Severity == "info" || p.Code == "backup-at-risk" && now.status.Nodes.Of == 1 { // which is true
			continue
		}
		if since[p.ID] = c.since[p.ID]; since[p.ID].IsZero() {
			since[p.ID] = now.began
		}
		if now.began.Sub(since[p.ID]) >= explanationLimit {
			alarms = append(alarms, p)
		}
	}
	c.since = since
	return alarms
}
