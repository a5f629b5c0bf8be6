package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s Snapshot) stackProblems(stacks []Stack) []Problem {
	var found []Problem
	for i, record := range s.examined() {
		for _, problem := range s.problemsOf(record, stacks[i]) {
			problem.Stack = record.Name
			found = append(found, problem)
		}
	}
	return found
}

// problemsOf lists at most one line about the stack's sync, one about a commit that
// came after that, and one about how it runs.
func (s Snapshot) problemsOf(r swarm.StackRecord, stack Stack) []Problem {
	var found []Problem
	if r.IsStopped() {
		found = append(found, s.stoppedProblem(r))
	}
	if problem, ok := s.syncProblem(r, stack); ok {
		problem.Subject = stack.Name
		found = append(found, problem)
	}
	pending := (r.Held() || r.AwaitsBuild()) && stack.Sync != Suspended
	applied := stack.Sync == Suspended && r.Applied != nil && !r.Frozen()
	detached := stack.Sync == Detached && !r.IsStopped()
	if hidden := pending || applied || detached; hidden && r.Rollout.Phase == swarm.PhaseWaiting && r.Rollout.Why != "" {
		found = append(found, rolloutWaitProblem(r)) // the sync state describes something else
	}
	if problem, ok := headProblem(r, stack); ok {
		problem.Subject = stack.Name
		found = append(found, problem)
	}
	found = withAppliedProblem(found, r, stack)
	if halted := stack.Sync == Paused || stack.Sync == Failed && r.Healthy.Content != ""; halted && !r.IsStopped() {
		found = append(found, s.pausedMoveProblems(r)...)
	}
	if r.AwaitsBuild() {
		found = append(found, s.buildProblem(r))
	}
	source, _ := s.source(r.Source)
	if why, command := UndeployedVariables(r, source); stack.Detached && !r.Removing {
		found = append(found, detachedProblem(r))
	} else if why != "" && r.Applied.Local() { // an applied stack has its own line
		found = append(found, Problem{Code: codeVariablesPending, Subject: stack.Name, Text: why, Action: commandOnly(command)})
	}

	crashes := s.crashProblems(r)
	found = slices.Concat(found, crashes, s.incompleteDataProblems(r), s.missingDirectoryProblems(r), s.migrationProblems(r))
	found = append(found, heldMigrationProblems(r)...)
	settled := stack.Sync != Rolling && stack.Sync != Failed && stack.Sync != Paused
	first := slices.IndexFunc(stack.Services, lacksReplicas)
	if settled && !s.awaitsFirstRollout(r) && (stack.Runtime == RuntimeDown || stack.Runtime == RuntimeDegraded) && first >= 0 {
		problem := Problem{Code: codeStackDegraded, Subject: stack.Name, Text: downText(stack), Action: s.downAction(stack.Services[first])}
		problem.Since, problem.Cause = s.outageStart(r, stack.Services[first]), s.outageCause(r, stack, crashes)
		if problem.Service = swarm.ServiceID(stack.Services[first].ID); stack.Runtime == RuntimeDown {
			problem.Code = codeStackDown
		}
		if s.onlyPlannedStops(r, stack) {
			problem.Code, problem.Cause, problem.Action = codePlannedStop, "", listVolumes
			problem.Text = "a service was stopped to back up, restore or move its volume, and starts again by itself"
		}
		found = append(found, problem)
	}
	if stack.Runtime == RuntimeUnknown {
		found = append(found, s.probingProblems(r)...)
	}
	if stack.Runtime == RuntimeHealthy && arrived(r) {
		found = append(found, behindProblems(stack)...)
	}
	if arrived(r) {
		found = append(found, s.domainConflictProblems(r)...)
		found = append(found, s.preStartProblems(r)...)
	}
	return found
}

// awaitsFirstRollout reports whether a new stack lacks replicas only because its rollout has not begun.
// This is not an outage, and the wait is reported separately.
func (s Snapshot) awaitsFirstRollout(r swarm.StackRecord) bool {
	return r.Healthy.Content == "" && r.Rollout.Phase == swarm.PhaseWaiting && len(s.Tasks[r.Name]) == 0
}

// outageStart returns when the first of a service's missing replicas stopped serving, as far as its tasks tell.
func (s Snapshot) outageStart(r swarm.StackRecord, service Service) (start time.Time) {
	for _, history := range byReplica(s.Tasks[r.Name], swarm.ServiceID(service.ID)) {
		at := history[0].Created
		for _, task := range history {
			switch {
			case s.unobserved(task):
				at = s.node(task.Node).Since
			case serves(task):
				at = time.Time{}
			case !task.Status.Healthy.IsZero():
				at = task.Status.Since
			}
		}
		if !at.IsZero() && (start.IsZero() || at.Before(start)) {
			start = at
		}
	}
	return start
}

// arrived reports whether no rollout changes the stack: it is to be what last worked.
func arrived(r swarm.StackRecord) bool {
	rests := r.Rollout.Phase.Ended() || r.Rollout.Phase == swarm.PhaseWaiting
	return rests && Target(r).Key() == r.Healthy.Key()
}

func (s Snapshot) syncProblem(r swarm.StackRecord, stack Stack) (Problem, bool) {
	if problem, ok := s.handoverProblem(r, stack); ok {
		return problem, true
	}
	switch stack.Sync {
	case Rolling:
		return Problem{Code: codeRolloutRunning, Since: r.Rollout.Began, Text: s.progress(r, stack), Action: promote(r)}, true
	case RolledBack:
		return s.rolledBackProblem(r, stack), true
	case Failed:
		text := fmt.Sprintf("%s failed: %s", shortCommit(r.Rollout.To.Revision), r.Rollout.Why)
		failing := r.Rollout.To
		if !r.Rollout.Turned.IsZero() { // the rollback failed
			failing = r.Rollout.From
		}
		return Problem{Code: codeRolloutFailed, Since: r.Rollout.Over, Text: text, Action: s.logsAction(r, failing.Revision)}, true
	case Paused:
		if r.Rollout.From.Content == r.Rollout.To.Content { // a rollback would leave the revision that works
			text := fmt.Sprintf("%s paused: %s", cmp.Or(r.Rollout.Operator, "restart"), r.Rollout.Why)
			next := retry(r.Name)
			if r.Problem != nil { // a retry is for the newest commit, which is blocked
				next = restart(strings.TrimSuffix(stack.Name+"/"+swarm.DeclaredService(failedService(r.Rollout)), "/")).with("--wait")
			}
			unplaced := func(t swarm.Task) bool {
				return t.Service.Name() == failedService(r.Rollout) && t.Node == "" && t.Status.State.Live()
			}
			if slices.ContainsFunc(s.Tasks[r.Name], unplaced) { // another restart would wait for the same node
				next = action(viewStack, "ps", r.Name)
			}
			return Problem{Code: codeRolloutPaused, Since: r.Rollout.Over, Text: text, Action: next}, true
		}
		next := rollBack(r.Name)
		if r.Healthy.Content == "" { // it would go back to nothing
			next = s.logsAction(r, r.Rollout.To.Revision)
		} else if quarantined(r, r.Healthy) { // it is a rollback that has paused
			next = retry(r.Name)
		}
		text := fmt.Sprintf("%s paused: %s", shortCommit(r.Rollout.To.Revision), r.Rollout.Why)
		return Problem{Code: codeRolloutPaused, Since: r.Rollout.Over, Text: text, Action: next}, true
	case Refused:
		return refusedProblem(r), true
	case Suspended:
		if r.Applied != nil && r.Suspended == "" {
			return Problem{Code: codeStackSuspended, Text: heldBack(r), Action: endHold(r)}, true
		}
		return Problem{Code: codeStackSuspended, Text: "suspended: " + r.Suspended, Action: resume(r.Name)}, r.Suspended != ""
	case Waiting:
		return waitProblem(r), !awaitsStart(r)
	}
	return Problem{}, false
}

// headProblem is what keeps the newest commit from being rolled out, where the stack's
// sync tells of an earlier one: who pushed a repair would wait for it in vain.
func headProblem(r swarm.StackRecord, stack Stack) (Problem, bool) {
	failed := stack.Sync == RolledBack || stack.Sync == Failed || stack.Sync == Paused
	earlier := failed || stack.Sync == Rolling || awaitsStart(r)
	if manual.ApplyRefused(r) && stack.Sync == Suspended {
		return refusedProblem(r), true
	}
	if r.Problem == nil || !earlier && (stack.Sync != Suspended || r.Problem.Kind != swarm.ProblemApproval) {
		return Problem{}, false // a plan may hold other stacks too, so its reason is shown during a suspension
	}
	switch r.Problem.Kind {
	case swarm.ProblemLoad, swarm.ProblemPolicy:
		return refusedProblem(r), true
	case swarm.ProblemHeld, swarm.ProblemApproval, swarm.ProblemWaiting:
		return waitProblem(r), true
	case swarm.ProblemApplied:
		if r.Applied != nil && !stack.Detached { // a detached stack has no commit to resume with
			return Problem{Code: codeStackSuspended, Text: heldBack(r), Action: endHold(r)}, true
		}
	}
	return Problem{}, false
}

// withAppliedProblem adds that a stack does not follow git, if a failure or a refusal would hide that. No
// commit may come to replace those, because git may no longer have the stack.
func withAppliedProblem(found []Problem, r swarm.StackRecord, stack Stack) []Problem {
	applied := r.Applied != nil && !r.Applied.Local() && !stack.Detached
	hidden := slices.Contains([]Sync{RolledBack, Failed, Paused, Refused}, stack.Sync)
	if !applied || !hidden || slices.ContainsFunc(found, func(p Problem) bool { return p.Code == codeStackSuspended }) {
		return found
	}
	return append(found, Problem{Code: codeStackSuspended, Subject: stack.Name, Text: heldBack(r), Action: endHold(r)})
}

func refusedProblem(r swarm.StackRecord) Problem {
	if onlyVariablesChanged(r) {
		return variablesProblem(r, codeCommitRefused, "refused", refusal(r.Problem))
	}
	text := fmt.Sprintf("%s refused: %s", shortCommit(r.Head.Revision), refusal(r.Problem))
	return Problem{Code: codeCommitRefused, Since: r.Problem.Since, newestCommit: true, Text: text, Action: inspectStack(r.Name)}
}

// heldBack: "applied by ana: git is down; main@3f2c91a is waiting".
func heldBack(r swarm.StackRecord) string {
	text := r.Applied.String()
	if r.RunsInDocker() {
		text = "running in Docker; stopped in gitswarm until it is migrated"
	}
	if r.Problem != nil && r.Problem.Kind == swarm.ProblemApplied {
		text += "; " + r.Head.Revision.Short() + " is waiting"
	}
	return text
}

// rolledBackProblem: "77aa102 rolled back to b81e004: web.1 exited 1 after 2s".
func (s Snapshot) rolledBackProblem(r swarm.StackRecord, stack Stack) Problem {
	failure := lastFailure(r)
	bad, why := failure.Revision, failure.Why
	runs := shortCommit(swarm.Revision(stack.Revision))
	if failure.IsManual() {
		if r.Rollout.Phase == swarm.PhaseWaiting && r.Rollout.Why != "" {
			problem := rolloutWaitProblem(r)
			problem.Text = "the rollback to " + problem.Text
			return problem
		}
		text := fmt.Sprintf("%s %s; now running %s", shortCommit(bad), why, runs)
		next := retry(r.Name)
		if cause := failureBeforeRollback(r, failure); cause != "" {
			text = fmt.Sprintf("%s %s after it failed: %s; now running %s", shortCommit(bad), why, cause, runs)
			next = s.logsAction(r, bad)
		}
		return Problem{Code: codeRolledBackManually, Since: r.Rollout.Over, Text: text, Action: next}
	}
	if onlyVariablesChanged(r) && r.Head.Content != "" {
		return variablesProblem(r, codeRolledBack, "rolled back", why)
	}
	text := fmt.Sprintf("%s rolled back to %s: %s", shortCommit(bad), runs, why)
	return Problem{Code: codeRolledBack, Since: r.Rollout.Over, Text: text, Action: s.logsAction(r, bad)}
}

// failureBeforeRollback returns why content that an operator rolled back had failed by itself, or "".
func failureBeforeRollback(r swarm.StackRecord, q swarm.Quarantined) string {
	at := slices.IndexFunc(r.History, func(e swarm.Ended) bool { return e.To.Content == q.Content })
	if at < 0 || r.History[at].Phase != swarm.PhaseRolledBack {
		return ""
	}
	return r.History[at].Why
}

func waitProblem(r swarm.StackRecord) Problem {
	inspect := inspectStack(r.Name)
	switch {
	case r.Problem != nil && r.Problem.Kind == swarm.ProblemApproval:
		next := approve(r.Problem.Plan)
		why := strings.TrimSuffix(r.Problem.Text, "; run `"+next.command+"`") // the command is shown next to the text
		if start, repeats := strings.CutSuffix(why, "run `"+next.command+"`"); repeats {
			why = start + "approve it"
		}
		return Problem{Code: codeApprovalNeeded, Since: r.Problem.Since, newestCommit: true, Action: next, Text: fmt.Sprintf("%s needs approval: %s", shortCommit(r.Head.Revision), why)}
	case r.Held():
		return holdProblem(r)
	case r.Problem != nil:
		text := fmt.Sprintf("%s is waiting: %s", shortCommit(r.Head.Revision), refusal(r.Problem))
		return Problem{Code: codeCommitWaiting, Since: r.Problem.Since, newestCommit: true, Text: text, Action: inspect}
	case r.Rollout.Why != "":
		return rolloutWaitProblem(r)
	}
	return Problem{Code: codeCommitWaiting, Text: "no revision has been accepted yet", Action: inspect}
}

func rolloutWaitProblem(r swarm.StackRecord) Problem {
	text := fmt.Sprintf("%s is waiting: %s", shortCommit(r.Accepted.Revision), r.Rollout.Why)
	return Problem{Code: codeCommitWaiting, Since: r.Rollout.Began, Subject: string(r.Name), Text: text, Action: inspectStack(r.Name)}
}

// refusal is a problem's first finding, or its text.
func refusal(problem *swarm.Problem) string {
	if problem == nil {
		return "the newest commit is not a stack"
	}
	if len(problem.Refuse) == 0 {
		return problem.Text
	}
	text := problem.Refuse[0].Text
	if first := problem.Refuse[0]; first.File != "" && first.Line > 0 {
		text = fmt.Sprintf("%s:%d: %s", first.File, first.Line, first.Text)
	}
	if more := len(problem.Refuse) - 1; more > 0 {
		text += fmt.Sprintf(" (+%d more)", more)
	}
	return text
}

// lastFailure is the newest revision that was rolled back, and why.
func lastFailure(r swarm.StackRecord) swarm.Quarantined {
	for _, q := range r.Quarantine {
		if q.Content == r.Accepted.Key() || q.Content == r.Head.Key() {
			return q
		}
	}
	for _, q := range r.Quarantine { // with other variables, the commit has other content than what failed
		if q.Revision == r.Head.Revision && r.Head.Revision != r.Accepted.Revision {
			return q
		}
	}
	if r.Problem != nil && r.Problem.Kind == swarm.ProblemQuarantine && r.Rollout.To.Revision != r.Head.Revision {
		return swarm.Quarantined{Revision: r.Head.Revision, Why: r.Problem.Text} // it was not at fault, so it has no entry
	}
	return swarm.Quarantined{Revision: r.Rollout.To.Revision, Why: r.Rollout.Why}
}

// failedService returns the name of the service whose replica failed a rollout, or "".
func failedService(rollout swarm.Rollout) string {
	replica := rollout.FailedBy // "web.1", or "web@NODE" for a global service; the name may have dots too
	if i := strings.LastIndexAny(replica, ".@"); i > 0 {
		return replica[:i]
	}
	return replica
}

// logsAction shows the output of the replica that failed. It names the revision only if a container
// of it is known: the replica may never have started, or come from a commit that this one superseded.
func (s Snapshot) logsAction(r swarm.StackRecord, revision swarm.Revision) Action {
	if r.Rollout.FailedBy == "" {
		return inspectStack(r.Name)
	}
	service := failedService(r.Rollout)
	id := swarm.NewServiceID(r.Name, service)
	ranRevision := func(t swarm.Task) bool {
		started := t.Node != "" && t.Status.State >= swarm.TaskStarting
		return started && t.Service == id && t.Revision == revision
	}
	switch {
	case slices.ContainsFunc(s.Tasks[r.Name], ranRevision):
		return revisionLogs(id, revision)
	case !r.Rollout.Again.IsZero(): // the environment kept it from starting
		return inspectStack(r.Name)
	}
	return logs(id)
}

// behindProblems names replicas that still are what they were before a rollout: it
// tolerated that their successors failed.
func behindProblems(stack Stack) []Problem {
	var found []Problem
	for _, service := range stack.Services {
		if behind := service.Replicas.Well - service.Current.Well; behind > 0 && service.Message != "" {
			text := fmt.Sprintf("%s: %d of %d replicas not replaced: %s", swarm.ServiceID(service.ID).Name(), behind, service.Replicas.Of, service.Message)
			found = append(found, Problem{Code: codeReplicasOutdated, Service: swarm.ServiceID(service.ID), Subject: stack.Name, Text: text, Action: logs(service.ID)})
		}
	}
	return found
}

// lacksReplicas excludes a service that is only unreachable: the cause has a line of its own.
func lacksReplicas(service Service) bool {
	failing := service.Runtime == RuntimeDown || service.Runtime == RuntimeDegraded
	return failing && (service.Unreachable == "" || service.Replicas.Well < service.Replicas.Of)
}

func downText(stack Stack) string {
	var texts []string
	for _, service := range stack.Services {
		if !lacksReplicas(service) {
			continue
		}
		name := swarm.ServiceID(service.ID).Name()
		text := fmt.Sprintf("%s %d/%d", name, service.Replicas.Well, service.Replicas.Of)
		if service.Message != "" {
			text += ": " + service.Message
		}
		texts = append(texts, text)
	}
	return FirstFew(texts)
}

// downAction returns the command that shows why a service lacks replicas. A replica that is
// unscheduled, or whose node is down, has no logs to read.
func (s Snapshot) downAction(service Service) Action {
	id := swarm.ServiceID(service.ID)
	hasNoLogs := func(task swarm.Task) bool {
		unscheduled := task.Node == "" && task.Status.Message != "" && task.Desired <= swarm.DesiredRun
		return task.Service == id && (unscheduled || s.unobserved(task) && task.Excused == "")
	}
	switch {
	case service.Replicas.Well >= service.Replicas.Of: // a network path is blocked
		return commandOnly("gitswarm status")
	case slices.ContainsFunc(s.Tasks[id.Stack()], hasNoLogs):
		return action(viewStack, "ps", service.ID)
	}
	return logs(service.ID)
}
