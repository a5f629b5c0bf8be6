package operations

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// The documented exit codes of --wait.
const (
	exitHealthy    = 0
	exitFailed     = 2
	exitRefused    = 4
	exitSuperseded = 5
	exitWaiting    = 6
)

func isFinalExit(code int) bool {
	return slices.Contains([]int{exitHealthy, exitFailed, exitRefused, exitSuperseded}, code)
}

// push is one move of main.
type push struct {
	commit   string
	from, to repository
	staged   repository // the newest earlier commit that defines staging; its source cannot read the others
	at       time.Time
	sources  string // that followed the repository
	forced   bool
	unread   bool // a source could not read it
	judged   bool // it has had a final outcome
}

// differsFrom reports whether a stack's containers must show that it has changed. A tag that is the default
// of a variable may or may not apply, so moving a tag into such a default, or out of it, proves no change.
func (st stack) differsFrom(other stack) bool {
	breaks := func(s, other service) bool {
		return !s.has("tagvar") && (s["tag"] == "bad" || s["tag"] == "500") && other["tag"] != s["tag"]
	}
	return !maps.EqualFunc(st.services, other.services, func(a, b service) bool {
		return a["level"] == b["level"] && !breaks(a, b) && !breaks(b, a)
	})
}

func (p *push) changesNoStack() bool {
	from := p.from
	from.readme = p.to.readme
	return !p.forced && fmt.Sprint(from) == fmt.Sprint(p.to)
}

// stacksOf returns the stacks that must run a push once it has succeeded: those that it changed, and
// that neither a later commit has changed again nor the user has stopped.
func (w *world) stacksOf(p *push) (names []string) {
	from, to, now := p.from.deployed(), p.to.deployed(), w.git.deployed()
	for name, st := range p.staged.stacks {
		from[name+stagingSuffix] = st
	}
	for _, name := range sortedKeys(to) {
		followed := slices.ContainsFunc(w.status.Sources, func(s api.Source) bool {
			return (s.Environment == "staging") == strings.HasSuffix(name, stagingSuffix)
		})
		current := from[name].differsFrom(to[name]) && fmt.Sprint(to[name]) == fmt.Sprint(now[name])
		if followed && current && w.stack(name).Stopped == nil {
			names = append(names, name)
		}
	}
	return names
}

func (o observation) sourceList() (text string) {
	for _, source := range o.status.Sources {
		text += fmt.Sprintln(source.ID, source.Environment, source.Created.UnixNano())
	}
	return text
}

func (w *world) skipUnlessFollowed(p *push) exemption {
	return cmp.Or(skipIf(p.sources == "" || p.sources != w.sourceList(), "a source was added or removed since the push"),
		skipIf(p.unread, "a source cannot read the commit"))
}

// isWorking reports whether status shows a reason why a change has no outcome yet.
func (o observation) isWorking() bool {
	return slices.ContainsFunc(o.status.Stacks, func(st api.Stack) bool {
		rolling := st.Rollout != nil && st.Rollout.Over == nil
		// The pre-flight checks of a change across stacks come before its rollouts.
		failsPreflight := problemKind(st) == "held" && strings.Contains(st.Problem.Text, " cannot start: ")
		waits := problemKind(st) == "waiting" || failsPreflight
		return rolling || waits || o.isLeaving(st) || st.Sync == "rolling" || st.Sync == "building"
	})
}

func (w *world) waitFor(p *push, timeout string) result {
	r := w.quietly("status", "--wait", "--revision", p.commit, "--timeout", timeout)
	w.logf("    --wait for %.7s: exit %d\n%s", p.commit, r.exit, indent(r.text()))
	return r
}

// checkPipeline waits for a commit that the cluster has not fetched, as a CI job does. At the moment
// of exit code 0, the commit must run.
func (w *world) checkPipeline(p *push) {
	if p.sources == "" || w.waitFor(p, w.waitTimeout()).exit != exitHealthy {
		return
	}
	now := observation{running: w.cluster.containers()}
	w.get("/v1/status", &now.status)
	for _, stack := range w.stacksOf(p) {
		w.checkAwaited(stack)
		services := p.to.deployed()[stack].services
		for _, name := range sortedKeys(services) {
			id, level := stack+"/"+name, services[name]["level"]
			runs := slices.ContainsFunc(now.of(id), func(k container) bool { return k.env["LEVEL"] == level })
			off := now.service(id).Scaled || now.stack(stack).Stopped != nil
			if w.applies("wait", skipIf(off, "the user scaled or stopped the service"), w.skipInOutage(),
				w.skipUnlessPlaceable()) && !runs {
				w.fail("wait", "--wait for %.7s exited with 0 before %s ran level %s", p.commit, id, level)
			}
		}
	}
}

// checkOutcomes judges each push after every step, until it has a final outcome.
func (w *world) checkOutcomes() {
	began, history := time.Now(), w.readHistory()
	unread := slices.ContainsFunc(w.status.Sources, func(s api.Source) bool { return s.Problem != "" })
	for _, p := range w.pushes {
		if p.judged {
			continue
		}
		p.unread = p.unread || unread
		p.judged = w.skipUnlessFollowed(p) != ""
		if !w.applies("outcome", w.skipUnlessFollowed(p), skipIf(w.isWorking(), "a rollout has not ended")) {
			continue
		}
		waited := w.waitFor(p, w.pace.degraded.String())
		if !isFinalExit(waited.exit) && strings.Contains(waited.text(), "has just been restarted") { // it must first last
			waited = w.waitFor(p, (3 * w.pace.busy).String())
		}
		exit := waited.exit
		p.judged = exit != exitWaiting
		w.checkExitCode(p, exit, history)
		w.checkHistory(p, exit, history)
		w.checkForge(p, exit, history)
	}
	if time.Since(began) >= w.pace.poll {
		w.observe()
	}
}

// isUndisturbed reports whether no command has overridden what a push did to a stack.
func (w *world) isUndisturbed(stack string) bool {
	st := w.stack(stack)
	return st.Suspended == "" && (st.Rollout == nil || st.Rollout.Operator == "")
}

func (w *world) checkExitCode(p *push, exit int, history histories) {
	isHead := p.commit == w.repo.head()
	held := slices.ContainsFunc(w.status.Stacks, func(st api.Stack) bool {
		return st.Suspended != "" || st.Stopped != nil || problemKind(st) != "" && problemKind(st) != "quarantine"
	})
	healthy := !slices.ContainsFunc(w.status.Stacks, func(st api.Stack) bool {
		return !w.atRest(st.Name) || !w.isUndisturbed(st.Name)
	})
	switch {
	case exit == exitHealthy:
		for _, stack := range w.stacksOf(p) {
			if w.isUndisturbed(stack) {
				w.checkAwaited(stack)
			}
			difference := w.difference(p.to, stack)
			if w.applies("wait", w.skipInOutage(), w.skipUnlessPlaceable(),
				skipIf(!w.isUndisturbed(stack), "a command has changed the stack")) && difference != "" {
				w.fail("wait", "--wait for %.7s exits with 0, but in %s, %s", p.commit, stack, difference)
			}
		}
	case exit == exitWaiting && !held, exit != exitWaiting && !isFinalExit(exit):
		if w.applies("wait", w.skipInOutage(), w.skipUnlessPlaceable()) {
			w.fail("outcome", "nothing is in progress, but --wait for %.7s exits with %d", p.commit, exit)
		}
	case !isHead || !healthy || held:
	case p.changesNoStack() && !history.failedAfterApply(p):
		w.fail("wait", "%.7s changes no stack, but --wait exits with %d", p.commit, exit)
	case w.unhealthy() == "":
		w.fail("wait", "all stacks run %.7s, but --wait exits with %d", p.commit, exit)
	}
}

// historyRow is a row of `stack history -o json`.
type historyRow struct {
	ID                               uint64
	Change, Outcome, Phase, Revision string
	Kind, Operator                   string
	Began                            time.Time
}

// outcome falls back on the phase, which is all that an older binary reports.
func (r historyRow) outcome() string {
	return cmp.Or(r.Outcome, strings.Replace(r.Phase, "healthy", "succeeded", 1))
}

func (r historyRow) hasFailed() bool { return r.outcome() == "failed" || r.outcome() == "rolled-back" }

func (r historyRow) isFinal() bool {
	return r.hasFailed() || r.outcome() == "succeeded" || r.outcome() == "superseded"
}

// histories has the rows of each stack, newest first.
type histories map[string][]historyRow

// of returns the decisive row of a push in each stack, unless a command has deployed the commit again.
func (h histories) of(p *push) map[string]historyRow {
	newest := map[string]historyRow{}
	for stack, rows := range h {
		at := decisiveRow(rows, p.commit)
		untouched := fmt.Sprint(p.from.deployed()[stack]) == fmt.Sprint(p.to.deployed()[stack])
		if at >= 0 && untouched && rows[at].Kind == "variables" { // it only names the commit that was the newest
			continue
		}
		if at >= 0 && rows[at].Operator == "" && !rows[at].Began.Before(p.at) {
			newest[stack] = rows[at]
		}
	}
	return newest
}

// failedAfterApply reports whether a commit replaced what `stack apply` had deployed, and was then rolled back or
// failed. It has changed that stack, even if it equals its parent.
func (h histories) failedAfterApply(p *push) bool {
	for _, rows := range h {
		if at := decisiveRow(rows, p.commit); at >= 0 && at+1 < len(rows) && rows[at].hasFailed() && rows[at+1].Kind == "apply" {
			return true
		}
	}
	return false
}

// decisiveRow returns the index of a commit's newest row, or -1. Once the commit has succeeded, its result
// does not depend on other images, secrets or variables that fail.
func decisiveRow(rows []historyRow, commit string) int {
	ofCommit := func(r historyRow) bool { return strings.Contains(r.Revision, commit) }
	at := slices.IndexFunc(rows, func(r historyRow) bool {
		return ofCommit(r) && (r.outcome() == "succeeded" || r.Kind != "redeploy" && r.Kind != "variables")
	})
	if at >= 0 && rows[at].outcome() == "succeeded" {
		return at
	}
	return slices.IndexFunc(rows, ofCommit)
}

// readHistory also verifies that no final outcome has been rewritten.
func (w *world) readHistory() histories {
	all := histories{}
	for _, st := range w.status.Stacks {
		var rows []historyRow
		w.get("/v1/stacks/"+st.Name+"/history", &rows) // fails if the stack has just been removed
		all[st.Name] = rows
		for _, row := range rows {
			// IDs start again when `down` has removed a local cluster.
			key := fmt.Sprintf("change %s of %s (rollout %d, begun %s)", row.Change, st.Name, row.ID, row.Began.UTC())
			if was := w.outcomes[key]; was != "" && w.applies("history") && was != row.outcome() {
				w.fail("history", "%s was %s, and is now %s", key, was, row.outcome())
			}
			if row.Change != "" && row.isFinal() {
				w.outcomes[key] = row.outcome()
			}
		}
	}
	return all
}

func (w *world) checkHistory(p *push, exit int, history histories) {
	rows := history.of(p)
	for _, stack := range sortedKeys(rows) {
		row := rows[stack]
		if w.applies("history") && exit == exitHealthy && row.outcome() != "succeeded" {
			w.fail("history", "--wait for %.7s exits with 0, but it is %s in %s", p.commit, row.outcome(), stack)
		}
		isNewest := row == history[stack][0] && w.atRest(stack) && slices.Contains(w.stacksOf(p), stack)
		if difference := w.difference(p.to, stack); isNewest && row.outcome() == "succeeded" && difference != "" {
			w.fail("history", "%.7s has succeeded in %s, but %s", p.commit, stack, difference)
		}
	}
	for _, stack := range w.stacksOf(p) {
		listed := slices.ContainsFunc(history[stack], func(r historyRow) bool { return strings.Contains(r.Revision, p.commit) })
		deployed := strings.Contains(w.stack(stack).Running, p.commit) && !w.isUnchanged(stack)
		if deployed && w.applies("history") && !listed {
			w.fail("history", "%s runs %.7s, which is not in its history", stack, p.commit)
		}
	}
}

func (w *world) checkForge(p *push, exit int, history histories) {
	if w.forge == nil || !w.applies("forge", skipIf(!isFinalExit(exit) && exit != exitWaiting, "--wait has no outcome")) {
		return
	}
	succeeded := true
	for _, row := range history.of(p) {
		succeeded = succeeded && row.outcome() == "succeeded"
	}
	agrees := func() bool {
		green, pending, red := w.forge.states(p.commit)
		switch exit {
		case exitHealthy:
			return green && !pending && !red
		case exitWaiting:
			return pending
		case exitSuperseded: // a commit stays green if it had succeeded before it was replaced
			return red || green && !pending && succeeded
		}
		return red
	}
	if !w.soon(agrees) {
		w.fail("forge", "--wait for %.7s exits with %d, but the forge shows %v", p.commit, exit, w.forge.statusesOf(p.commit))
	}
}

// checkAllFinal verifies that no change is open in a healthy cluster.
func (w *world) checkAllFinal() {
	history := w.readHistory()
	for _, stack := range sortedKeys(history) {
		for _, row := range history[stack] {
			if w.applies("outcome") && !row.isFinal() {
				w.fail("outcome", "%s is healthy, but its history has %+v", stack, row)
			}
		}
	}
	for _, p := range w.pushes {
		if !w.applies("outcome", w.skipUnlessFollowed(p)) {
			continue
		}
		if !p.judged && !isFinalExit(w.waitFor(p, w.pace.degraded.String()).exit) {
			w.fail("outcome", "the cluster is healthy, but %.7s has no final outcome", p.commit)
		}
		closed := func() bool { _, pending, _ := w.forge.states(p.commit); return !pending }
		if w.forge != nil && w.applies("forge") && !w.soon(closed) {
			w.fail("forge", "the cluster is healthy, but %.7s still has %v", p.commit, w.forge.statusesOf(p.commit))
		}
	}
}

// soon waits for something that follows the cluster's state with a short delay.
func (w *world) soon(holds func() bool) bool {
	for began := time.Now(); !holds(); time.Sleep(w.pace.poll) {
		if time.Since(began) > w.pace.busy {
			return false
		}
	}
	return true
}

// checkScale verifies that a commit that was rolled back leaves the replicas as the user had set them.
func (w *world) checkScale() {
	for _, st := range w.before.status.Stacks {
		rollout := w.stack(st.Name).Rollout
		if rollout == nil || rollout.Phase != "rolled-back" || w.isUnchanged(st.Name) {
			continue
		}
		for _, s := range st.Services {
			kept := func() bool { w.observe(); return w.count(s.ID) == s.Replicas.Of }
			if s.Scaled && w.applies("scale", w.before.skipUnlessAtRest(st.Name), w.skipInOutage(), w.skipInOverlap(),
				w.skipUnlessPlaceable()) && !w.soon(kept) {
				w.fail("scale", "%s was scaled to %d, and has %d containers after a failed commit", s.ID, s.Replicas.Of, w.count(s.ID))
			}
		}
	}
}

// checkPlanIDs verifies that a plan ID is never shown for two different contents of a stack.
func (w *world) checkPlanIDs() {
	for _, st := range w.status.Stacks {
		if planOf(st) == "" || !strings.Contains(st.Head, w.repo.head()) || w.local {
			continue
		}
		key, now := planOf(st)+" of "+st.Name, w.git.deployed()[st.Name]
		if was, shown := w.planned[key]; shown && w.applies("consent") && was.differsFrom(now) {
			w.fail("consent", "the plan %s stood for %v, and now stands for %v", key, was.services, now.services)
		}
		w.planned[key] = now
	}
}

// deliversValues verifies that the containers have the values that a command has waited for.
func deliversValues(w *world, c *command) string {
	if w.stack(c.stack()).Name == "" { // containers keep the name of a stack that was rolled back across its rename
		return ""
	}
	return each(w.of(c.stack()), "does not have the value", func(k container) bool {
		for name, value := range assignments(c) {
			if got, uses := k.env[name]; uses && got != value && c.has("--wait") {
				return false
			}
		}
		return true
	})
}
