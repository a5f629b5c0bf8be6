package feedback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/api/markdown"
	"github.com/gitswarm/gitswarm/manager/forge"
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
	active   int               // previews that were not idle when the current action was chosen
	links    map[string]string // share links by preview
}

// listOpen fetches the open pull requests, unless the cached list is newer than listInterval.
func (r *round) listOpen(ctx context.Context) (err error) {
	config := r.repo.config
	if config == nil {
		if last := r.repo.lastConfig; last != nil { // for the final comments and statuses, which are optional
			r.client, _ = r.repository(ctx, r.source, "pull_requests", last.Forge, last.Token)
		}
		return nil
	}
	if r.client, err = r.repository(ctx, r.source, "pull_requests", config.Forge, config.Token); err != nil {
		r.client = nil
		return err
	}
	if !r.hasUnexpectedPreview() && time.Since(r.repo.lastList) < listInterval {
		return nil
	}
	r.repo.lastList = time.Time{}
	// Only a list that is read after a request can be expected to have its commit.
	r.repo.declined = append(r.repo.declined, r.takeDeclined(r.source.ID)...)
	r.repo.declined = r.repo.declined[max(0, len(r.repo.declined)-maxDeclined):]
	base := r.repo.head.Branch()
	open, err := r.client.PullRequests(ctx, base, r.repo.open)
	if err != nil {
		return err
	}
	for _, review := range r.source.Reviews { // pagination can skip a pull request, so confirm that it is closed
		state := r.pullState(review.Number)
		if slices.ContainsFunc(open.All, func(p forge.PullRequest) bool { return p.Number == review.Number }) {
			state.ended, state.rejectedSince = nil, time.Time{}
			continue
		} else if state.ended != nil {
			continue
		}
		pull, err := r.client.PullRequest(ctx, review.Number)
		if err != nil {
			return err
		}
		if pull.Open && pull.Base == base {
			open.All = append(open.All, pull)
		} else {
			*state = pullState{ended: &pull} // earlier failures must not delay the final comment and status
		}
	}
	r.repo.open, r.repo.lastList, r.repo.visibility = open, time.Now(), unchecked
	if err = r.recordDeclined(ctx, r.repo.declined); err == nil {
		r.repo.declined = nil
	}
	return err
}

// hasUnexpectedPreview reports whether CI or a user has requested a commit that the cached list does not show as a
// pull request's head. CI often learns of a push before the next poll does.
func (r *round) hasUnexpectedPreview() (found bool) {
	requested := make(map[string]string)
	for _, preview := range r.ownPreviews() {
		commit := preview.Request.Revision.Commit()
		requested[preview.Name] = commit
		listed := slices.ContainsFunc(r.repo.open.All, func(p forge.PullRequest) bool {
			return p.Commit == commit && reviews.PreviewName(p.Number) == preview.Name
		})
		found = found || !listed && r.repo.requested[preview.Name] != commit
	}
	r.repo.requested = requested
	return found
}

// ownPreviews returns the source's previews, without the temporary ones of rehearsals.
func (r *round) ownPreviews() []previewenv.Preview {
	return slices.DeleteFunc(r.Store.View().PreviewEnvironments(), func(p previewenv.Preview) bool {
		return p.Source != r.source.ID || p.Rehearses != ""
	})
}

// runningPreviews returns the state of the source's previews, and how many of them are not idle.
func (r *round) runningPreviews(ctx context.Context) (all []reviews.Running, active int) {
	content := func(digest swarm.Digest) *swarm.Stack {
		stack, _ := r.contents(ctx, digest) // without it, the URLs are missing until the next round
		return stack
	}
	for _, preview := range r.ownPreviews() {
		all = append(all, reviews.Running{
			Name: preview.Name, Commit: preview.Request.Revision.Commit(), State: preview.State(), Until: preview.Until,
			URLs: preview.URLs(content), Login: preview.Login != "",
			Data: preview.Data, Untrusted: preview.Request.Untrusted, Rehearsal: preview.CurrentRehearsal(),
		})
		if !slices.ContainsFunc(preview.Stacks, swarm.StackRecord.IsIdle) {
			active++
		}
	}
	return all, active
}

func (r *round) pullState(number int) *pullState {
	if r.repo.pulls[number] == nil {
		r.repo.pulls[number] = &pullState{}
	}
	return r.repo.pulls[number]
}

// execute performs one action and persists the result. A failure is recorded for the affected pull request
// and does not block other pull requests. The exception is a rate limit, which blocks all of them.
func (r *round) execute(ctx context.Context, action reviews.Action) error {
	review, err := r.perform(ctx, action)
	if _, busy := errors.AsType[*retryafter.BusyError](err); busy || ctx.Err() != nil {
		return err
	}
	r.pullState(action.For.Number).noteResult(action, err)
	switch {
	case err != nil:
		return nil
	case action.Over:
		delete(r.repo.pulls, action.For.Number)
		return r.propose(ctx, store.NoteForge{Ended: []int{action.For.Number}})
	case review == action.Before:
		return nil
	}
	return r.propose(ctx, store.NoteForge{Set: []swarm.Review{review}})
}

// perform carries out an action and returns the review to store.
func (r *round) perform(ctx context.Context, action reviews.Action) (review swarm.Review, err error) {
	review, name := action.After, reviews.PreviewName(action.For.Number)
	switch action.Act {
	case reviews.End:
		if action.Runs {
			_, err = r.Previews.EndPreview(ctx, r.source.ID, name, "")
		}
	case reviews.Start:
		if !slices.Contains(r.source.Reviews, action.Before) { // or the next leader might not know whose preview it is
			if err := r.propose(ctx, store.NoteForge{Set: []swarm.Review{action.Before}}); err != nil {
				return review, err
			}
		}
		state := r.pullState(action.For.Number)
		review.Refused, err = r.startPreview(ctx, action.For)
		state.previewTriedAt, state.triedWithActive, state.triedAtHead = time.Now(), r.active, r.repo.head
	case reviews.Revoke:
		err = r.revokeLinks(ctx, name)
	case reviews.Report, reviews.Cancel:
		err = r.postStatus(ctx, action)
	case reviews.Comment:
		return r.comment(ctx, action)
	case reviews.Amend:
		review.About, review.Text = action.About, ""
		err = r.amendComment(ctx, review, action.Text)
	case reviews.Record:
	}
	return review, err
}

// startPreview deploys the pull request's head commit as a preview, or returns the reason why it
// cannot.
func (r *round) startPreview(ctx context.Context, pr reviews.PullRequest) (reason string, err error) {
	order := control.PreviewOrder{Name: reviews.PreviewName(pr.Number), Ref: pr.Commit, Source: r.source.ID, Trusted: !pr.Fork}
	_, err = r.Previews.ApplyPreview(ctx, order, "")
	if err == nil || ctx.Err() != nil {
		return "", err
	}
	if isUnchanged(err) {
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
		if problem := cmp.Or(r.repo.pulls[number].problem, r.repo.pulls[number].statusProblem); problem != "" {
			return fmt.Sprintf("pull request %d: %s", number, problem)
		}
	}
	return r.repo.linkProblem
}

func (r *round) propose(ctx context.Context, note store.NoteForge) error {
	note.Source, note.Unreviewed = r.source.ID, new(r.firstProblem())
	_, err := r.Store.Propose(ctx, store.Command{NoteForge: &note})
	return err
}
