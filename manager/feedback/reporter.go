package feedback

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxUnreported bounds the commits of one source that wait for a forge that never accepts their statuses.
const maxUnreported = 500

// A report is the leader's state for the commit statuses of one source.
type report struct {
	source  swarm.Source // as last seen in the store
	removed time.Time    // when the source was first missing; zero while it exists

	progress swarm.StatusProgress
	unsaved  bool // the store lacks a part of progress that a new leader needs

	head   swarm.Revision
	unread bool                  // config has not been read at head yet
	warned bool                  // a failure to read it was logged
	config *gitsync.CommitStatus // nil if the repository does not enable commit statuses

	name      string                       // of the statuses in posted
	posted    map[string]forge.CommitState // what the forge is known to show, by commit
	unhealthy map[string]swarm.StackName   // the stack for which a deployed commit was called a failure
	retryAt   time.Time                    // earliest next attempt after a failure
	rateLimit backoff
}

// A statusPass is one reconciliation of a source's commit statuses.
type statusPass struct {
	*Reporter
	*report
	view     *store.View
	contents func(context.Context, swarm.Digest) (*swarm.Stack, error)
	client   *forge.Repository // created on first use
	poll     bool              // another pass is needed even if the store does not change
}

// Lead reports commit statuses until ctx is canceled.
func (r *Reporter) Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error {
	var reports map[swarm.SourceID]*report
	reconcile := func(ctx context.Context, _ controller.Request) (requeueAt time.Time, _ error) {
		view, previous := r.Store.View(), reports
		sources := view.Sources()
		reports = make(map[swarm.SourceID]*report)
		for _, source := range sources {
			reports[source.ID] = cmp.Or(previous[source.ID], &report{progress: source.Statuses})
			reports[source.ID].source = source
			delete(previous, source.ID)
		}
		// The oldest source is the first to choose its status name.
		slices.SortStableFunc(sources, func(a, b swarm.Source) int { return a.Created.Compare(b.Created) })
		for _, source := range sources {
			controller.Step(ctx, 0)
			pass := statusPass{Reporter: r, report: reports[source.ID], view: view, contents: contents}
			if pass.run(ctx, reports); pass.poll {
				requeueAt = r.Store.Now().Add(statusInterval)
			}
		}
		for _, id := range slices.Sorted(maps.Keys(previous)) {
			pass := statusPass{Reporter: r, report: previous[id], view: view}
			if pass.drain(ctx, reports) {
				reports[id] = pass.report
			}
			if pass.poll {
				requeueAt = r.Store.Now().Add(statusInterval)
			}
		}
		return requeueAt, nil
	}
	return controller.Run(ctx, r.Log, controller.Controller{Name: "commit-statuses", Store: r.Store, Debounce: debounceDelay, Reconcile: reconcile})
}

func (p *statusPass) run(ctx context.Context, reports map[swarm.SourceID]*report) {
	if head := p.source.Status.Head; p.head != head {
		p.head, p.unread, p.warned, p.config, p.retryAt = head, head != "", false, nil, time.Time{}
	}
	newHead := p.unread && p.readConfig()
	switch {
	case p.unread:
		p.poll = true
		return
	case p.config == nil:
		p.progress = swarm.StatusProgress{Suffix: p.progress.Suffix}
		p.recordError(ctx, p.source, nil)
	default:
		p.collect(newHead)
		p.progress.Enabled, p.progress.Forge, p.progress.Secret = true, p.config.Forge, p.config.Token
		if len(p.progress.Commits) > 0 {
			p.progress.Suffix = freeSuffix(p.view, p.source, reports)
		}
		p.postDue(ctx)
	}
	p.save(ctx)
}

// readConfig reads the head commit's commit_status setting, and reports whether it is known now. It is
// normal for a new leader not to have fetched the commit yet.
func (p *statusPass) readConfig() bool {
	commit, err := p.Commits.Commit(p.source, p.head)
	switch {
	case err == nil:
		p.unread, p.warned = false, false
		p.config, err = gitsync.FindCommitStatus(commit.Tree, gitsync.Search{Path: p.source.Path, Rule: p.source.Discovery})
	case p.progress.Enabled && p.source.Status.RefusedReason != "": // only the refused commit will be fetched
		p.unread, p.config, err = false, &gitsync.CommitStatus{Forge: p.progress.Forge, Token: p.progress.Secret}, nil
	}
	if err != nil && !p.warned {
		p.warned = true
		p.Log.Warn("cannot read commit_status setting", "source", p.source.ID, "revision", p.head, "err", err)
	}
	return !p.unread
}

// collect queues the commits whose results may have changed since the last pass.
func (p *statusPass) collect(newHead bool) {
	before, last := p.progress, uint64(p.view.LastChange())
	if !newHead && before.Through == last && len(before.Variables)+len(before.Commits) == 0 {
		return
	}
	head, recorded := p.view.CommitResult(p.source.ID, p.head.Commit())
	p.progress.Through, p.progress.Variables = last, nil
	switched := false
	for change := range p.view.RecentChanges() {
		id, ended := uint64(change.ID), !change.Ended.IsZero()
		examined := id <= before.Through && !slices.Contains(before.Variables, id)
		predatesStatuses := !before.Enabled && ended && change.Ended.Before(head.Began)
		if change.Source != p.source.ID || examined || predatesStatuses {
			continue
		}
		if change.Kind == changelog.Variables && !ended {
			p.progress.Variables = append(p.progress.Variables, id)
		}
		switched = switched || change.Kind == changelog.Rollback || change.Kind == changelog.Retry
		if p.affectsStatus(change) {
			p.queue(change.Revision)
			p.unsaved = p.unsaved || id > before.Through
		}
	}
	mentionsOthers := recorded && len(head.Parts) == 0 && (switched || len(p.progress.Commits) > 0) // see unchangedText
	inherited := func(part *changelog.Part) bool { return part.To.Revision != head.Revision }       // by a force-push
	sharesResult := len(p.progress.Commits) > 0 && slices.ContainsFunc(head.Parts, inherited)
	if mentionsOthers || sharesResult || newHead && !recorded {
		p.queue(p.head)
	}
}

func (p *statusPass) affectsStatus(change *changelog.Change) bool {
	if change.Revision.Commit() == "" {
		return false
	}
	result, recorded := p.view.CommitResult(p.source.ID, change.Revision.Commit())
	if recorded {
		return result.ID >= change.ID
	}
	return slices.ContainsFunc(change.Parts, func(part *changelog.Part) bool { // such as the retry of an old commit
		stack, _ := p.view.Stack(part.Stack)
		return stack.Preview == nil && stack.Applied == nil && stack.Head.Revision == change.Revision
	})
}

func (p *statusPass) queue(revision swarm.Revision) {
	if commits := p.progress.Commits; !p.isQueued(revision.Commit()) {
		p.progress.Commits = append(slices.Clip(commits[max(0, len(commits)+1-maxUnreported):]), revision)
	}
}

func (p *statusPass) isQueued(commit string) bool {
	return slices.ContainsFunc(p.progress.Commits, func(r swarm.Revision) bool { return r.Commit() == commit })
}

// postDue posts the statuses that have changed, unless it is backing off.
func (p *statusPass) postDue(ctx context.Context) {
	if time.Now().Before(p.retryAt) || time.Now().Before(p.rateLimit.until) {
		p.poll = true
		return
	}
	if name := statusName(p.source, p.progress.Suffix); p.name != name {
		p.name, p.posted, p.unhealthy = name, make(map[string]forge.CommitState), make(map[string]swarm.StackName)
	}
	err := p.postQueued(ctx)
	maps.DeleteFunc(p.posted, func(commit string, _ forge.CommitState) bool {
		return commit != p.head.Commit() && !p.isQueued(commit)
	})
	maps.DeleteFunc(p.unhealthy, func(commit string, _ swarm.StackName) bool { return !p.isQueued(commit) })
	if p.removed.IsZero() {
		p.recordError(ctx, p.source, err)
	}
	busy := p.rateLimit.observeRateLimit(err, time.Now())
	if err == nil || ctx.Err() != nil {
		return
	}
	if p.poll = true; !busy {
		p.retryAt = time.Now().Add(forgeBackoff)
	}
	p.Log.Warn("failed to report commit status; will retry", "source", p.source.ID, "err", err)
}

// postQueued begins with the newest commit, for which someone is most likely waiting. A status that the
// forge rejects, for example because its commit has GitHub's maximum of 1,000, does not delay the others.
func (p *statusPass) postQueued(ctx context.Context) (rejection error) {
	p.progress.Commits = slices.Clone(p.progress.Commits) // the store shares them
	for i, revision := range slices.Backward(p.progress.Commits) {
		controller.Step(ctx, 0)
		open, err := p.update(ctx, revision)
		if p.isGone(ctx, revision, err) {
			p.Log.Warn("the forge no longer accepts statuses for a commit", "source", p.source.ID, "revision", revision, "err", err)
		} else if errors.Is(err, forge.ErrInvalid) && rejection == nil {
			rejection = err
			continue
		} else if err != nil {
			return err
		} else if open {
			continue
		}
		p.progress.Commits = slices.Delete(p.progress.Commits, i, i+1)
	}
	return rejection
}

// isGone reports whether an error means that a force-push has removed an earlier commit. Forges respond to an
// invalid token in the same way, so the head commit must still be readable.
func (p *statusPass) isGone(ctx context.Context, revision swarm.Revision, err error) bool {
	rejected := errors.Is(err, forge.ErrNotFound) || errors.Is(err, forge.ErrInvalid)
	if !rejected || revision.Commit() == p.head.Commit() {
		return false
	}
	_, err = p.client.Status(ctx, p.head.Commit())
	return err == nil
}

// update makes the forge show a commit's status, and reports whether that may still change.
func (p *statusPass) update(ctx context.Context, revision swarm.Revision) (open bool, err error) {
	commit := revision.Commit()
	shown, known := p.posted[commit]
	if !known {
		if err := p.connect(ctx); err != nil {
			return true, err
		}
		if shown, err = p.client.Status(ctx, commit); err != nil {
			return true, err
		}
		p.posted[commit] = shown
	}
	if result, recorded := p.view.CommitResult(p.source.ID, commit); recorded {
		wanted := p.statusOf(ctx, result)
		return wanted.open, p.post(ctx, commit, wanted)
	}
	return p.updateUnrecorded(ctx, revision, shown)
}

// updateUnrecorded is update for a commit that was read while an older manager voted, or whose record is no
// longer among the recent ones. It is judged by its stacks, for as long as they have no newer commit.
func (p *statusPass) updateUnrecorded(ctx context.Context, revision swarm.Revision, shown forge.CommitState) (open bool, err error) {
	switch removed := !p.removed.IsZero(); {
	case shown.State == forge.Success, removed && shown.State != forge.Pending:
		return false, nil
	case removed:
		wanted := commitStatus{state: forge.Failure, plain: "superseded", text: "the source was removed"}
		wanted.Canceled = true
		return false, p.post(ctx, revision.Commit(), wanted)
	}
	snap := p.snapshot(ctx, p.source, p.contents)
	snap.Sources[0].Status.Head = revision
	wanted := commitStatus{state: forge.Failure, plain: "superseded", text: "superseded by " + p.head.Short()}
	isHead := revision == p.head
	if isHead || slices.ContainsFunc(snap.Stacks, func(s swarm.StackRecord) bool { return s.Head.Revision == revision }) {
		outcome := Outcome(snap, revision.Commit(), p.config.Reasons)
		wanted = commitStatus{state: outcome.State, plain: outcome.State, text: outcome.Text}
	} else {
		wanted.Canceled = true
	}
	if wanted.state == forge.Failure && shown.State == forge.Failure {
		return isHead, nil
	}
	pending := wanted.state == forge.Pending
	p.poll = p.poll || pending // some outcomes depend only on time
	return pending || isHead && wanted.state == forge.Failure, p.post(ctx, revision.Commit(), wanted)
}

func (p *statusPass) shows(commit string, s commitStatus) bool {
	full, plain := s.states()
	return p.posted[commit] == full || p.posted[commit] == plain
}

// post sets a status unless the forge shows it already.
func (p *statusPass) post(ctx context.Context, commit string, wanted commitStatus) error {
	if p.shows(commit, wanted) {
		return nil
	}
	state, plain := wanted.states()
	if err := p.connect(ctx); err != nil {
		return err
	}
	if p.source.PreviewContext != "" { // after a fast-forward, the commit's newest pipeline may be that of its preview
		wanted.Ref = p.head.Branch()
	}
	err := p.client.SetWith(ctx, commit, state, wanted.StatusOptions)
	if errors.Is(err, forge.ErrInvalid) {
		state, err = plain, p.client.SetWith(ctx, commit, plain, forge.StatusOptions{Canceled: wanted.Canceled, Ref: wanted.Ref})
	}
	if err != nil {
		delete(p.posted, commit) // the write may have succeeded even though the response was lost
		return err
	}
	p.posted[commit] = state
	return nil
}

func (p *statusPass) connect(ctx context.Context) error {
	if p.client != nil {
		return nil
	}
	client, err := p.repository(ctx, p.source, "commit_status", p.config.Forge, p.config.Token)
	if err == nil {
		p.client, client.Name = client, p.name
	}
	return err
}

// save stores the progress. Changes that concern no status are not worth a log entry.
func (p *statusPass) save(ctx context.Context) {
	progress, stored := p.progress, p.source.Statuses
	if stored.Through = progress.Through; len(progress.Commits) == 0 {
		progress.Commits = nil
	}
	unchanged := !p.unsaved && reflect.DeepEqual(progress, stored)
	if unchanged || ctx.Err() != nil || !p.Store.Speaks(swarm.ChangeLevel) {
		return
	}
	_, err := p.Store.Propose(ctx, store.Command{NoteForge: &store.NoteForge{Source: p.source.ID, Statuses: &progress}})
	if p.unsaved = err != nil; p.unsaved && ctx.Err() == nil {
		p.poll = true
		p.Log.Warn("failed to record the progress of commit statuses", "source", p.source.ID, "err", err)
	}
}
