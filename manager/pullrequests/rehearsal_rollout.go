package pullrequests

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	rehearsalPoll = 250 * time.Millisecond

	// A rollout that cannot begin is reported after stallNotice, and gives up its turn after stallTimeout.
	stallNotice  = 30 * time.Second
	stallTimeout = 10 * time.Minute

	// failureHeartbeats is how long a failure must stand. A migration notices that its database's node is gone
	// before the leader does.
	failureHeartbeats = 8

	maxSteps = 32

	waitsForNode = "a node that can run a second copy of the preview"
)

var errRemoved = obstacle{"another attempt, because its temporary preview was removed", "the temporary preview was removed"}

// An outcome is how the rollouts of one deployment to the temporary preview have ended.
type outcome struct {
	verdict previewenv.Verdict
	stacks  []swarm.StackRecord
	steps   []previewenv.Step
	since   time.Time
}

// took returns the time from the first change of a container to the end of the last rollout.
func (o outcome) took() time.Duration {
	var first, last time.Time
	for _, stack := range o.stacks {
		if r := stack.Rollout; !r.Began.Before(o.since) && !r.Touched.IsZero() {
			first = slices.MinFunc([]time.Time{cmp.Or(first, r.Touched), r.Touched}, time.Time.Compare)
			last = slices.MaxFunc([]time.Time{last, r.Touched, cmp.Or(r.Turned, r.Over)}, time.Time.Compare)
		}
	}
	return last.Sub(first)
}

// await waits for the verdict of the rollouts that began after since.
func (r *rehearsal) await(ctx context.Context, since time.Time) (result outcome, _ error) {
	tasks, stalledSince := map[swarm.TaskID]swarm.Task{}, time.Now() // a rollback forgets tasks
	var failed swarm.StackRecord
	for settled := (time.Time{}); ; {
		view := r.Store.View()
		temporary, _ := view.PreviewEnvironment(r.preview.Source, r.name)
		if temporary.Rehearses != r.preview.Name {
			return result, errRemoved
		}
		for _, stack := range temporary.Stacks {
			for task := range view.EachTask(stack.Name) {
				tasks[task.ID] = *task
			}
		}
		if err := interference(view, temporary, tasks); err != nil {
			return result, err
		}
		if result.verdict == "" {
			result.stacks, result.since = temporary.Stacks, since
			if result.verdict, failed = verdictOf(temporary.Stacks); result.verdict != previewenv.Worked {
				cluster, _ := view.Cluster()
				settled = time.Now().Add(failureHeartbeats * cluster.Settings.Defaulted().Heartbeat)
			} else {
				settled = time.Time{}
			}
			result.steps = r.stepsOf(tasks, since, failed)
		}
		if result.verdict != "" && !time.Now().Before(settled) {
			break
		}
		if err := r.checkProgress(ctx, temporary, &stalledSince); err != nil {
			return result, err
		}
		if err := sleep.For(ctx, rehearsalPoll); err != nil {
			return result, err
		}
	}
	if at := slices.IndexFunc(result.steps, func(s previewenv.Step) bool { return s.Failed }); at >= 0 {
		result.verdict = previewenv.MigrationFailed // even with failure_action: continue
		failed.Name = cmp.Or(failed.Name, previewenv.StackName(r.name, result.steps[at].Service.Stack()))
	}
	if result.verdict != previewenv.Worked {
		r.result.Logs, r.result.Why = failed.Name, shorten.Bytes(cmp.Or(failed.Problem, &swarm.Problem{Text: failed.Rollout.Why}).Text, maxWhySize)
	}
	return result, nil
}

// verdictOf returns the verdict on the newest revisions and the stack that has failed, or nothing while they roll out.
func verdictOf(stacks []swarm.StackRecord) (verdict previewenv.Verdict, failed swarm.StackRecord) {
	verdict = previewenv.Worked
	for _, stack := range stacks {
		rollout := stack.Rollout
		switch {
		case stack.Problem != nil && !stack.Held():
			return previewenv.NotRendered, stack
		case rollout.To.Content != stack.Head.Content, rollout.Phase == swarm.PhaseWaiting,
			rollout.Phase == swarm.PhaseProgressing, rollout.Phase == swarm.PhaseSuperseded:
			verdict = ""
		case rollout.Phase != swarm.PhaseHealthy, slices.ContainsFunc(rollout.Verifications, failsRequests):
			return previewenv.Unhealthy, stack
		}
	}
	return verdict, failed
}

func failsRequests(v swarm.Verification) bool { return v.Failure != "" || !v.FailingSince.IsZero() }

// interference returns an obstacle if the environment has affected the temporary preview, so that neither a
// failure nor a success would say anything about the commit.
func interference(view *store.View, temporary previewenv.Preview, tasks map[swarm.TaskID]swarm.Task) error {
	if failed := temporary.Data.In(previewenv.LoadFailed); len(failed) > 0 {
		return obstacle{"its data: " + failed[0].Reason, failed[0].Reason}
	}
	timedOut := map[swarm.TaskID]bool{}
	for _, stack := range temporary.Stacks {
		// Again is also set after any first deployment, and if requests fail after the rollback too, as a migration can make them.
		r := stack.Rollout
		byRequests := slices.ContainsFunc(r.Verifications, func(v swarm.Verification) bool { return v.Failure != "" || v.Persists })
		if !r.Again.IsZero() && !r.Again.Equal(r.Over) && !byRequests {
			return obstacle{waitsForNode, r.Why}
		}
		for _, step := range r.PreStart {
			timedOut[step.Task] = step.Failed
		}
	}
	upgraded := lastUpgrade(view, temporary.Stacks).ID != "" // the commit itself has stopped the database
	for _, id := range slices.Sorted(maps.Keys(tasks)) {
		task := tasks[id]
		if task.Status.Started.IsZero() || task.Run != nil && !task.IsPreStart() {
			continue
		}
		node, _ := view.Node(task.Node)
		nodeFailed := node.State != swarm.NodeReady || node.Since.After(task.Created) || task.Status.Unready
		ownDeadline := task.IsPreStart() && (task.Status.State.Live() || timedOut[id]) // it is excused for that too
		excused := task.Excused != "" && !ownDeadline && !(upgraded && task.Run == nil)
		if nodeFailed || excused || task.Status.Cause == swarm.CauseEnvironment {
			why := cmp.Or(task.Excused, "its node has failed")
			return obstacle{"another attempt, because a node has interrupted the last one", fmt.Sprintf("%s was interrupted: %s", task.Service, why)}
		}
	}
	return nil
}

// checkProgress reports a rollout that cannot begin, for example for lack of capacity.
func (r *rehearsal) checkProgress(ctx context.Context, temporary previewenv.Preview, stalledSince *time.Time) error {
	at := slices.IndexFunc(temporary.Stacks, func(s swarm.StackRecord) bool { return s.Rollout.Phase == swarm.PhaseWaiting })
	upgrade := lastUpgrade(r.Store.View(), temporary.Stacks)
	switch stalled := time.Since(*stalledSince); {
	case upgrade.ID != "" && !upgrade.Phase.Ended(), len(temporary.Data.In(previewenv.Loading)) > 0:
		*stalledSince = time.Now()
	case at < 0:
		*stalledSince = time.Now()
		if slices.ContainsFunc(temporary.Stacks, func(s swarm.StackRecord) bool { return !s.Rollout.Touched.IsZero() }) {
			return r.noteWaiting(ctx, obstacle{})
		}
	case stalled > stallTimeout:
		return obstacle{waitsForNode, temporary.Stacks[at].Rollout.Why}
	case stalled > stallNotice:
		return r.noteWaiting(ctx, obstacle{waitsForNode, temporary.Stacks[at].Rollout.Why})
	}
	return nil
}

// lastUpgrade returns a major upgrade in one of the stacks that has not failed, or the zero value.
func lastUpgrade(view *store.View, stacks []swarm.StackRecord) swarm.Restore {
	for _, restore := range slices.Backward(view.Restores()) {
		owns := func(s swarm.StackRecord) bool { return cmp.Or(s.LogKey, string(s.Name)) == restore.Staging.Preview }
		if restore.Staging.UpgradeTo != "" && restore.Phase <= swarm.RestoreDone && slices.ContainsFunc(stacks, owns) {
			return restore
		}
	}
	return swarm.Restore{}
}

// stepsOf returns the last run of each pre_start step and job since a time, in the order of their first runs.
func (r *rehearsal) stepsOf(tasks map[swarm.TaskID]swarm.Task, since time.Time, failed swarm.StackRecord) (steps []previewenv.Step) {
	byAge := func(a, b swarm.Task) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID)) }
	for _, task := range slices.SortedFunc(maps.Values(tasks), byAge) {
		name, status := task.Service.Name(), task.Status
		if task.IsPreStart() {
			name = task.Run.Step
		} else if !task.Job || task.Run != nil {
			continue
		}
		step := previewenv.Step{Service: swarm.NewServiceID(previewenv.OriginalName(r.name, task.Service.Stack()), name)}
		overdue := task.Service.Stack() == failed.Name && failed.Rollout.FailedBy == swarm.SlotName(name, task.Slot)
		overdue = overdue || task.Excused != "" && !status.Started.IsZero() // see interference
		step.Failed = overdue || status.State == swarm.TaskFailed || status.State == swarm.TaskRejected
		if task.Created.Before(since) || !step.Failed && status.State != swarm.TaskComplete {
			continue
		}
		if !status.Started.IsZero() && !status.State.Live() {
			step.Took = max(0, status.Since.Sub(status.Started))
		}
		if at := slices.IndexFunc(steps, func(s previewenv.Step) bool { return s.Service == step.Service }); at >= 0 {
			steps[at] = step
		} else if len(steps) < maxSteps || step.Failed {
			steps = append(steps, step)
		}
	}
	return steps
}

// rollBack deploys the running release over the commit. The reconciler skips the pre_start steps of a revision
// that was healthy before. This is not `gitswarm rollback`, whose rollout would only report failing requests,
// and give a slow application less time to start.
func (r *rehearsal) rollBack(ctx context.Context, migrated outcome) (previewenv.Verdict, error) {
	if lastUpgrade(r.Store.View(), migrated.stacks).ID != "" {
		return previewenv.Upgraded, nil
	}
	accept, began := &store.AcceptStacks{}, r.Store.Now()
	for _, stack := range migrated.stacks {
		at := slices.IndexFunc(stack.History, func(e swarm.Ended) bool {
			return e.Phase == swarm.PhaseHealthy && e.To.Revision.Branch() == releaseBranch
		})
		if at >= 0 && stack.History[at].To.Content != stack.Head.Content {
			accept.Stacks = append(accept.Stacks, revisions.Update(stack, stack.History[at].To, nil))
		}
	}
	if len(accept.Stacks) == 0 {
		return previewenv.Unchanged, nil
	}
	if err := r.Store.Admit(ctx, store.Command{AcceptStacks: accept}); isRefusal(err) {
		return r.notRendered(err), nil
	} else if err != nil {
		return "", fmt.Errorf("deploy the running release again: %w", err)
	}
	back, err := r.await(ctx, began)
	if err != nil {
		return "", err
	}
	for _, step := range back.steps {
		if step.Failed {
			r.result.Checks = append(r.result.Checks, previewenv.Check{Service: step.Service, Job: true, Failed: true})
		}
	}
	for _, stack := range back.stacks {
		at := slices.IndexFunc(migrated.stacks, func(s swarm.StackRecord) bool { return s.Name == stack.Name })
		if at < 0 || stack.Rollout.ID == migrated.stacks[at].Rollout.ID {
			continue
		}
		if err := r.recordChecks(ctx, migrated.stacks[at].Rollout, stack); err != nil {
			return "", err
		}
		if back.verdict == previewenv.Worked && stack.Rollout.Why != "" { // a failure that its policy tolerates
			back.verdict, r.result.Logs, r.result.Why = previewenv.Unhealthy, stack.Name, shorten.Bytes(stack.Rollout.Why, maxWhySize)
		}
	}
	if back.verdict == previewenv.Worked && len(r.result.Checks) == 0 {
		return previewenv.Unchanged, nil
	}
	return back.verdict, nil
}

// recordChecks describes how a stack's rollout has judged the services that it started or sent requests to.
func (r *rehearsal) recordChecks(ctx context.Context, forward swarm.Rollout, stack swarm.StackRecord) error {
	commit, err := r.content(ctx, forward.To.Content)
	if err != nil {
		return err
	}
	release, err := r.content(ctx, stack.Head.Content)
	if err != nil {
		return err
	}
	for _, service := range release.WithoutPreStart().Services {
		id := swarm.NewServiceID(previewenv.OriginalName(r.name, stack.Name), service.Name)
		check := previewenv.Check{Service: id, Failed: strings.HasPrefix(stack.Rollout.FailedBy+".", service.Name+".")}
		if after, verified := verificationOf(stack.Rollout, service.Name); verified {
			check.RequestsFailed = failsRequests(after)
			check.Failed = check.Failed || check.RequestsFailed
			before, _ := verificationOf(forward, service.Name) // it has the release's responses on the seed
			if len(before.Before.Roots) == 0 {
				before = after
			}
			check.Requests = requestsOf(before.Before.Roots)
		}
		replaced, _ := commit.Service(service.Name)
		runs := !service.Mode.Job() && !release.Awaits(service.Name) && service.Replicas > 0
		if !runs || replaced.Spec == service.Spec && len(check.Requests) == 0 {
			continue
		}
		check.HealthCheck = service.Task.Health != nil
		r.result.Checks = append(r.result.Checks, check)
	}
	return nil
}

func verificationOf(rollout swarm.Rollout, service string) (swarm.Verification, bool) {
	if at := slices.IndexFunc(rollout.Verifications, func(v swarm.Verification) bool { return v.Service == service }); at >= 0 {
		return rollout.Verifications[at], true
	}
	return swarm.Verification{}, false
}

// requestsOf returns the requests for roots. One that the application refuses anyway proves little, so it says that.
func requestsOf(roots []swarm.RootResponse) (requests []string) {
	for _, root := range roots {
		_, path, _ := strings.Cut(root.URL, "/")
		request := "GET /" + path
		if root.Status >= http.StatusBadRequest {
			request += fmt.Sprintf(" (status %d even before the migration)", root.Status)
		}
		if !slices.Contains(requests, request) {
			requests = append(requests, request)
		}
	}
	return requests
}
