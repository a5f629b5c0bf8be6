package feedback

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval = 5 * time.Second // for the cluster's own state
	listInterval = time.Minute     // for the forge's pull request list; a webhook refreshes it sooner
)

// A Reviewer posts plan comments on open pull requests and runs their previews, for sources that
// enable pull_requests. It removes a preview when its pull request is closed or merged.
type Reviewer struct {
	Config
	Planner  control.Planner // required
	Previews Previews        // required

	announced sync.Map // sources whose pull requests must be listed again
	wake      controller.Signal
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
	head      swarm.Revision         // head of the tracked branch
	tree      *gitsync.Tree          // tree of head
	config    *gitsync.OnPullRequest // pull_requests setting at head; nil if absent
	open      forge.PullRequests
	lastList  time.Time
	retryAt   time.Time // earliest next attempt after a failure
	rateLimit backoff
	lastWrite time.Time // time of the last comment write
	pulls     map[int]*pullState
}

// pullState is the leader's cached plan and retry state for one pull request.
type pullState struct {
	commit         string   // head commit that was planned
	base           string   // base commit of the plan; empty if a later commit may have invalidated it
	needs          []string // paths that the plan depends on
	plan           string
	failedAt       time.Time
	waitingSince   time.Time // when the plan was first found to be waiting, e.g. for an image
	previewTriedAt time.Time
	problem        string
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
			if _, announced := r.announced.Load(source.ID); announced || !request.Woken {
				rounds.Start(ctx, string(source.ID), func(ctx context.Context) error { r.catchUp(ctx, source.ID, repo, contents); return nil })
			}
		}
		return never, nil
	}
	return controller.Run(ctx, r.Log, controller.Controller{Name: "pull-requests", Resync: pollInterval, Wake: r.wake, Reconcile: reconcile})
}

// catchUp runs a round for a source, and another whenever a webhook arrived during the last one.
func (r *Reviewer) catchUp(ctx context.Context, id swarm.SourceID, repo *repoState, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) {
	for again := true; again && ctx.Err() == nil; _, again = r.announced.Load(id) {
		if _, announced := r.announced.LoadAndDelete(id); announced {
			repo.lastList = time.Time{}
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
			err = pass.listOpen(ctx)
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
	s := reviews.State{Now: time.Now(), Done: r.source.Reviews, Running: r.runningPreviews(ctx)}
	if r.repo.config == nil {
		return s
	}
	if len(siblings(r.Store.View(), r.source)) > 0 {
		s.Source = r.source.ID
	}
	s.Comment, s.Preview = r.repo.config.Comment, r.repo.config.Preview
	for _, pull := range r.repo.open.All {
		state, base := r.pullState(pull.Number), r.repo.head.Commit()
		if state.commit == pull.Commit {
			base = cmp.Or(state.base, base)
		}
		s.Open = append(s.Open, reviews.PullRequest{
			Number: pull.Number, Commit: pull.Commit, Base: base, New: state.commit != pull.Commit, Fork: pull.Fork, Unplanned: state.failedAt, Waits: state.waitingSince, Refused: state.previewTriedAt,
		})
	}
	return s
}
