package feedback

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/pullfilter"
	delays "github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval = 5 * time.Second // for the cluster's own state
	listInterval = time.Minute     // for the forge's pull request list; a webhook refreshes it sooner

	closedRetryPeriod = time.Hour // for the final comment and status, which a locked pull request may never accept
)

// A Reviewer posts plan comments on open pull requests and runs their previews, for sources that
// enable pull_requests. It removes a preview when its pull request is closed or merged.
type Reviewer struct {
	Config
	Planner  control.Planner // required
	Previews Previews        // required
	Links    ShareLinks      // optional; without it, only plain URLs are posted

	announced sync.Map // sources whose pull requests must be listed again
	changed   sync.Map // sources whose previews may have changed since their round read them
	wake      controller.Signal
	naming    sync.Mutex // held while a source chooses the name of its statuses

	mu       sync.Mutex
	declined []declinedRequest // guarded by mu
}

// Previews starts and removes preview environments.
type Previews interface {
	ApplyPreview(ctx context.Context, order control.PreviewOrder, by string) (control.PreviewLogin, error)
	EndPreview(ctx context.Context, source swarm.SourceID, name, by string) ([]swarm.StackName, error)
}

// NewReviewer returns a Reviewer.
func NewReviewer(config Config, previews Previews) *Reviewer {
	if config.Client == nil {
		config.Client = http.DefaultTransport
	}
	return &Reviewer{Config: config, Previews: previews, wake: controller.NewSignal()}
}

// Announce signals that a webhook arrived for source. It does not block.
func (r *Reviewer) Announce(source swarm.SourceID) {
	r.announced.Store(source, true)
	r.wake.Notify()
}

// repoState is the leader's in-memory state for one source's repository.
type repoState struct {
	head        swarm.Revision         // head of the tracked branch
	tree        *gitsync.Tree          // tree of head
	config      *gitsync.OnPullRequest // pull_requests setting at head; nil if absent
	lastConfig  *gitsync.OnPullRequest // the newest that was not nil
	open        forge.PullRequests
	lastList    time.Time
	retryAt     time.Time // earliest next attempt after a failure
	rateLimit   backoff
	lastWrite   time.Time         // time of the last comment or status
	requested   map[string]string // commit of each preview in the previous round
	declined    []declinedRequest // taken from the Reviewer, but not stored yet
	visibility  visibility
	linkProblem string
	pulls       map[int]*pullState
}

// pullState is the leader's cached plan and retry state for one pull request.
type pullState struct {
	commit       string   // head commit that was planned
	base         string   // base commit of the plan; empty if a later commit may have invalidated it
	needs        []string // paths that the plan depends on
	plan         string
	waitingSince time.Time // when the plan was first found to be waiting, e.g. for an image

	previewTriedAt  time.Time
	triedWithActive int            // see round.active
	triedAtHead     swarm.Revision // of the tracked branch

	problem      string
	failedAt     time.Time
	failedCommit string
	planFailed   bool // the problem is not the forge's

	statusProblem  string
	statusRetry    time.Time
	statusFailures int

	ended         *forge.PullRequest // set once it is known not to be open against the tracked branch
	rejectedSince time.Time          // first of the consecutive failures after it has ended
}

// noteResult records the error of an action. Statuses fail independently, because they need another permission.
func (p *pullState) noteResult(action reviews.Action, err error) {
	isStatus := action.Act == reviews.Report || action.Act == reviews.Cancel
	switch {
	case action.Act == reviews.Record, action.Act == reviews.Amend && p.planFailed && err == nil:
	case isStatus && err == nil:
		p.statusProblem, p.statusFailures = "", 0
	case isStatus:
		p.statusProblem = err.Error()
		p.statusRetry = time.Now().Add(delays.Delay(statusInterval, reviews.TryAgain, p.statusFailures))
		p.statusFailures++
	case err == nil:
		p.problem = ""
	default:
		p.problem, p.failedAt, p.failedCommit = err.Error(), time.Now(), action.For.Commit
		p.planFailed = p.planFailed && action.Act == reviews.Comment
	}
	if err == nil {
		p.rejectedSince = time.Time{}
	} else if action.For.Ending != "" {
		p.rejectedSince = cmp.Or(p.rejectedSince, time.Now())
	}
}

// Lead reconciles pull requests until ctx is canceled. Each source has its own goroutine, so a slow
// forge does not delay other sources.
func (r *Reviewer) Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error {
	var rounds controller.Jobs
	defer rounds.Wait()
	known := make(map[swarm.SourceID]*repoState) // a removed source stays, because it may be added again
	reconcile := func(ctx context.Context, request controller.Request) (never time.Time, _ error) {
		for _, source := range r.Store.View().Sources() {
			repo := cmp.Or(known[source.ID], &repoState{pulls: make(map[int]*pullState)})
			known[source.ID] = repo
			if touchesPreviews(request.Changes) {
				r.changed.Store(source.ID, true)
			}
			if r.hasNews(source.ID) || !request.Woken {
				rounds.Start(ctx, string(source.ID), func(ctx context.Context) error { r.catchUp(ctx, source.ID, repo, contents); return nil })
			}
		}
		return never, nil
	}
	keys := func(changes store.Touched) []string {
		if touchesPreviews(changes) {
			return []string{controller.All}
		}
		return nil
	}
	return controller.Run(ctx, r.Log, controller.Controller{
		Name: "pull-requests", Store: r.Store, Keys: keys, Resync: pollInterval, Wake: r.wake, Reconcile: reconcile,
	})
}

// touchesPreviews goes by name, because a stack that is gone has no record.
func touchesPreviews(changes store.Touched) bool {
	return changes.Everything || slices.ContainsFunc(changes.Stacks, func(name swarm.StackName) bool { return strings.HasPrefix(string(name), "pr-") })
}

func (r *Reviewer) hasNews(id swarm.SourceID) bool {
	_, announced := r.announced.Load(id)
	_, changed := r.changed.Load(id)
	return announced || changed
}

// catchUp runs a round for a source, and another whenever a webhook arrived or a preview changed during the last one.
func (r *Reviewer) catchUp(ctx context.Context, id swarm.SourceID, repo *repoState, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) {
	for again := true; again && ctx.Err() == nil; again = r.hasNews(id) {
		r.changed.Delete(id)
		if _, announced := r.announced.LoadAndDelete(id); announced {
			repo.lastList, repo.retryAt = time.Time{}, time.Time{} // the forge is up, so an earlier failure may be over
		}
		source, watched := r.Store.View().Source(id)
		if watched && source.Suspended == "" && source.Status.Head != "" && r.Store.Speaks(store.ReviewsLevel) {
			r.reconcile(ctx, source, repo, contents)
		}
	}
}

// reconcile runs one round for the source's pull requests, unless it is backing off.
func (r *Reviewer) reconcile(ctx context.Context, source swarm.Source, repo *repoState, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) {
	if time.Now().Before(repo.retryAt) || time.Now().Before(repo.rateLimit.until) {
		return
	}
	err := r.loadConfig(source, repo)
	if errors.Is(err, fs.ErrNotExist) { // this leader has not fetched the commit yet
		return
	}
	if err == nil && (repo.config != nil || len(source.Reviews) > 0 || source.Unreviewed != "") {
		err = r.review(ctx, &round{Reviewer: r, source: source, repo: repo, contents: contents})
	}
	if ctx.Err() != nil {
		return
	}
	if busy := repo.rateLimit.observeRateLimit(err, time.Now()); err == nil {
		return
	} else if !busy {
		repo.retryAt = time.Now().Add(forgeBackoff)
	}
	r.Log.Warn("failed to reconcile pull requests; will retry", "source", source.ID, "err", err)
}

// loadConfig reads the pull_requests setting from the head of the tracked branch.
func (r *Reviewer) loadConfig(source swarm.Source, repo *repoState) error {
	if repo.head == source.Status.Head {
		return nil
	}
	commit, err := r.Commits.Commit(source, source.Status.Head)
	if err != nil {
		return err
	}
	config, err := gitsync.FindPullRequests(commit.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	if err != nil {
		return err
	}
	repo.invalidatePlans(commit.Tree)
	repo.lastConfig = cmp.Or(config, repo.lastConfig)
	repo.config, repo.head, repo.tree = config, source.Status.Head, commit.Tree
	return nil
}

// invalidatePlans discards each cached plan that depends on a file that changed in the new tree.
func (repo *repoState) invalidatePlans(next *gitsync.Tree) {
	if len(repo.pulls) == 0 {
		return
	}
	changed, err := next.Changed(repo.tree)
	for _, state := range repo.pulls {
		if err != nil || reviews.Concerns(changed, state.needs) {
			state.base = ""
		}
	}
}

// prunePulls drops the cached state of pull requests that no longer need attention. State is kept
// while a pull request is open and pull_requests is enabled, and also while the cluster has a
// review record for it.
func (repo *repoState) prunePulls(reviewed []swarm.Review) {
	maps.DeleteFunc(repo.pulls, func(number int, _ *pullState) bool {
		open := repo.config != nil && slices.ContainsFunc(repo.open.All, func(p forge.PullRequest) bool { return p.Number == number })
		return !open && !slices.ContainsFunc(reviewed, func(r swarm.Review) bool { return r.Number == number })
	})
}

// review lists the open pull requests and executes the actions that package reviews selects, one at
// a time. If a webhook arrives in the meantime, the list is refreshed before the next action. A new
// push therefore does not wait behind a backlog.
func (r *Reviewer) review(ctx context.Context, pass *round) error {
	err := pass.listOpen(ctx)
	for done := map[string]bool{}; err == nil; {
		actions := slices.DeleteFunc(pass.currentState(ctx).Next(), func(d reviews.Action) bool { return done[d.Name()] })
		if len(actions) == 0 {
			break
		}
		done[actions[0].Name()] = true
		if err = pass.execute(ctx, actions[0]); err != nil {
			break
		}
		if _, announced := r.announced.LoadAndDelete(pass.source.ID); announced {
			pass.repo.lastList, done = time.Time{}, map[string]bool{}
			pass.links, err = nil, pass.listOpen(ctx)
		} else if _, changed := r.changed.LoadAndDelete(pass.source.ID); changed {
			done = map[string]bool{}
			pass.links, err = nil, pass.listOpen(ctx)
		}
	}
	pass.repo.prunePulls(pass.source.Reviews)
	if recordErr := pass.recordError(ctx, err); err == nil {
		err = recordErr
	}
	return err
}

// currentState collects the source's current state as input for package reviews.
func (r *round) currentState(ctx context.Context) reviews.State {
	if source, watched := r.Store.View().Source(r.source.ID); watched {
		r.source = source
	}
	s := reviews.State{Now: time.Now(), Done: r.source.Reviews, Ended: r.endedPulls()}
	s.Running, r.active = r.runningPreviews(ctx)
	if len(r.Store.View().Sources()) > 1 {
		s.Source = r.source.ID
	}
	if r.repo.config == nil {
		return s
	}
	s.Comment, s.Preview = r.repo.config.Comment, r.repo.config.Preview
	for _, pull := range r.repo.open.All {
		s.Open = append(s.Open, r.openPull(pull))
	}
	if r.Store.Speaks(previewenv.Level) {
		s.Context = previewContext(r.Store.View(), r.source)
		r.addLinks(ctx, &s)
	}
	return s
}

func (r *round) openPull(pull forge.PullRequest) reviews.PullRequest {
	state := r.pullState(pull.Number)
	p := reviews.PullRequest{
		Number: pull.Number, Commit: pull.Commit, Base: r.repo.head.Commit(), New: state.commit != pull.Commit, Fork: pull.Fork,
		Waits: state.waitingSince, Refused: state.previewTriedAt, StatusRetry: state.statusRetry,
		Unblocked: r.active < state.triedWithActive || r.repo.head != state.triedAtHead,
		Excluded:  r.repo.config.Filter.Excludes(pullfilter.PullRequest{Draft: pull.Draft, Bot: pull.Bot, Author: pull.Author, HasLabel: pull.HasLabel}),
	}
	p.NoRollback = pull.HasLabel(reviews.NoRollbackLabel)
	if !p.New {
		p.Base = cmp.Or(state.base, p.Base)
	}
	if state.failedCommit == pull.Commit {
		p.Unplanned, p.PlanFailed = state.failedAt, state.planFailed
	}
	return p
}

// endedPulls returns the pull requests that are no longer handled, but can get a final comment and status.
func (r *round) endedPulls() (ended []reviews.PullRequest) {
	for _, review := range r.source.Reviews {
		state := r.pullState(review.Number)
		p := reviews.PullRequest{Number: review.Number, Unplanned: state.failedAt, StatusRetry: state.statusRetry}
		givenUp := !state.rejectedSince.IsZero() && time.Since(state.rejectedSince) > closedRetryPeriod
		switch pull := state.ended; {
		case r.client == nil, givenUp:
			continue
		case r.repo.config == nil:
			p.Ending = reviews.Disabled
		case pull == nil, pull.Base == "": // open, or deleted
			continue
		case pull.Merged:
			p.Ending = reviews.Merged
		case pull.Open:
			p.Ending = reviews.Retargeted
		default:
			p.Ending = reviews.Closed
		}
		ended = append(ended, p)
	}
	return ended
}
