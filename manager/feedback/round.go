package feedback

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/markdown"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// planTimeout bounds the planning of one pull request, which includes registry lookups.
const planTimeout = 2 * time.Minute

// A round is one reconciliation pass over a source's pull requests.
type round struct {
	*Reviewer
	source   swarm.Source
	repo     *repoState
	contents func(context.Context, swarm.Digest) (*swarm.Stack, error)
	client   *forge.Repository
}

// listOpen fetches the open pull requests, unless the cached list is newer than listInterval.
func (r *round) listOpen(ctx context.Context) (err error) {
	config := r.repo.config
	if config == nil {
		return nil
	}
	if r.client, err = r.repository(ctx, r.source, "pull_requests", config.Forge, config.Token); err != nil {
		return err
	}
	if time.Since(r.repo.lastList) < listInterval {
		return nil
	}
	base := r.repo.head.Branch()
	open, err := r.client.PullRequests(ctx, base, r.repo.open)
	if err != nil {
		return err
	}
	for _, review := range r.source.Reviews { // pagination can skip a pull request, so confirm that it is closed
		if slices.ContainsFunc(open.All, func(p forge.PullRequest) bool { return p.Number == review.Number }) {
			continue
		}
		pull, err := r.client.PullRequest(ctx, review.Number)
		if err != nil {
			return err
		}
		if pull.Open && pull.Base == base {
			open.All = append(open.All, pull)
		}
	}
	r.repo.open, r.repo.lastList = open, time.Now()
	return nil
}

// runningPreviews returns the state of the source's previews.
func (r *round) runningPreviews(ctx context.Context) (all []reviews.Running) {
	view := r.Store.View()
	for _, group := range previews.All(view.Previews()) {
		if group.Source != r.source.ID {
			continue
		}
		preview := reviews.Running{Name: group.Name, Login: group.Login != "", Healthy: true}
		for _, record := range group.Stacks {
			preview.Commit = record.Accepted.Revision.Commit()
			if record.AwaitsBuild() {
				preview.Commit, preview.Building = record.Head.Revision.Commit(), true
				if record.Problem.Kind == swarm.ProblemBuildFailed {
					preview.BuildFailed = record.Name
				}
			}
			outcome := acceptedOutcome(view, record)
			preview.Healthy = preview.Healthy && outcome == changelog.Succeeded
			preview.Idle = preview.Idle || record.IsIdle()
			preview.Down = preview.Down || outcome.Failure()
			if stack, err := r.contents(ctx, record.Accepted.Content); err == nil {
				preview.URLs = append(preview.URLs, stack.URLs()...)
			}
		}
		all = append(all, preview)
	}
	return all
}

// acceptedOutcome returns the outcome of the newest change that deploys a stack's accepted revision. If
// there is no record of one, it returns that of the rollout.
func acceptedOutcome(view *store.View, stack swarm.StackRecord) changelog.Outcome {
	outcome := changelog.Pending
	if stack.Rollout.To.Key() == stack.Accepted.Key() {
		outcome = changelog.OfPhase(stack.Rollout.Phase, "").Outcome
	}
	for change := range view.RecentChanges() {
		part := change.Part(stack.Name)
		if part != nil && part.Accepted() && part.To.Key() == stack.Accepted.Key() {
			outcome = part.State.Outcome
		}
	}
	return outcome
}

func (r *round) pullState(number int) *pullState {
	if r.repo.pulls[number] == nil {
		r.repo.pulls[number] = &pullState{}
	}
	return r.repo.pulls[number]
}

// execute performs one action and persists the result. The action reviews.End removes the preview,
// typically because the pull request is closed. A failure is recorded for the affected pull request
// and does not block other pull requests. The exception is a rate limit, which blocks all of them.
func (r *round) execute(ctx context.Context, action reviews.Action) error {
	number, review, state := action.For.Number, action.Before, r.pullState(action.For.Number)
	var err error
	switch action.Act {
	case reviews.End:
		if action.Runs {
			_, err = r.Previews.EndPreview(ctx, r.source.ID, reviews.PreviewName(number), "")
		}
		review.Preview, review.Refused = "", ""
	case reviews.Start:
		review.Preview = action.For.Commit
		review.Refused, err = r.startPreview(ctx, action.For)
		state.previewTriedAt = time.Now()
	case reviews.Comment:
		review, err = r.comment(ctx, action)
	}
	if _, busy := errors.AsType[*retryafter.BusyError](err); busy || ctx.Err() != nil {
		return err
	}
	state.problem = ""
	if err != nil {
		state.failedAt, state.problem = time.Now(), fmt.Sprintf("pull request %d: %v", number, err)
		return nil
	}
	if action.Over {
		delete(r.repo.pulls, number)
		return r.propose(ctx, store.NoteForge{Ended: []int{number}})
	}
	if review == action.Before {
		return nil
	}
	return r.propose(ctx, store.NoteForge{Set: []swarm.Review{review}})
}

// startPreview deploys the pull request's head commit as a preview, or returns the reason why it
// cannot.
func (r *round) startPreview(ctx context.Context, pr reviews.PullRequest) (reason string, err error) {
	_, err = r.Previews.ApplyPreview(ctx, control.PreviewOrder{Name: reviews.PreviewName(pr.Number), Ref: pr.Commit, Source: r.source.ID}, "")
	if err == nil || ctx.Err() != nil {
		return "", err
	}
	if failed, ok := errors.AsType[*failure.Failure](err); ok && failed.Code == control.CodeUnchanged {
		return reviews.Unchanged, nil
	}
	return err.Error(), nil
}

// plan returns the Markdown plan for a pull request, from the cache if it is still valid. It is the
// only caller of the Planner.
func (r *round) plan(ctx context.Context, pr reviews.PullRequest) (string, error) {
	state := r.pullState(pr.Number)
	if state.commit == pr.Commit && state.base == pr.Base && (state.waitingSince.IsZero() || time.Since(state.waitingSince) < reviews.TryAgain) {
		return state.plan, nil
	}
	ctx, stop := context.WithTimeout(ctx, planTimeout)
	defer stop()
	i := slices.IndexFunc(r.repo.open.All, func(p forge.PullRequest) bool { return p.Number == pr.Number })
	request := control.PlanRequest{Source: r.source.ID, Ref: r.repo.open.All[i].Ref, Against: r.repo.head.Branch(), Foreign: pr.Fork}
	result, err := r.Planner.Plan(ctx, request)
	if errors.Is(err, gitsync.ErrApart) {
		request.Against = "" // no merge base; plan the commit on its own
		result, err = r.Planner.Plan(ctx, request)
	}
	text := ""
	if unreadable, ok := errors.AsType[*gitsync.ListingError](err); ok {
		text = reviews.Unreadable(unreadable.Error())
	} else if err != nil {
		return "", err
	} else {
		text = markdown.Plan(control.PlanOf(result, r.Store.View().Nodes()))
	}
	state.commit, state.base, state.needs, state.plan, state.waitingSince = pr.Commit, pr.Base, []string{"/"}, text, time.Time{}
	if result.Merge != nil {
		state.needs = result.Merge.Needs
	}
	if slices.ContainsFunc(result.Stacks, func(s control.StackPlan) bool { return s.Problem != nil && s.Problem.Kind == swarm.ProblemWaiting }) {
		state.waitingSince = time.Now()
	}
	return text, nil
}

// recordError saves the reason why pull requests cannot be handled in the source's status. If there
// is no problem, it clears the reason.
func (r *round) recordError(ctx context.Context, err error) error {
	problem := r.firstProblem()
	if _, busy := errors.AsType[*retryafter.BusyError](err); err != nil && !busy {
		problem = err.Error()
	}
	source, watched := r.Store.View().Source(r.source.ID)
	if !watched || source.Unreviewed == problem || ctx.Err() != nil {
		return nil
	}
	_, err = r.Store.Propose(ctx, store.Command{NoteForge: &store.NoteForge{Source: r.source.ID, Unreviewed: &problem}})
	return err
}

// firstProblem returns the error of the lowest-numbered pull request that has one.
func (r *round) firstProblem() string {
	for _, number := range slices.Sorted(maps.Keys(r.repo.pulls)) {
		if problem := r.repo.pulls[number].problem; problem != "" {
			return problem
		}
	}
	return ""
}

func (r *round) propose(ctx context.Context, note store.NoteForge) error {
	note.Source, note.Unreviewed = r.source.ID, new(r.firstProblem())
	_, err := r.Store.Propose(ctx, store.Command{NoteForge: &note})
	return err
}
