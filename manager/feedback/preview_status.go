package feedback

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// postStatus makes the forge show the commit status of a preview. It reads the status first, because an earlier
// attempt or leader may have posted it without recording that.
func (r *round) postStatus(ctx context.Context, action reviews.Action) error {
	err := r.prepareStatus(ctx, action)
	if err == nil {
		err = r.updateStatus(ctx, action)
	}
	commitIsGone := errors.Is(err, forge.ErrNotFound) || errors.Is(err, forge.ErrInvalid) // after a force-push
	if err == nil || action.Act == reviews.Cancel && commitIsGone {
		return nil
	}
	return fmt.Errorf("set the commit status %s: %w", r.client.Name, err)
}

// prepareStatus stores what the next leader must know even if this one stops right after posting: the name of the
// status, and that a commit may be pending.
func (r *round) prepareStatus(ctx context.Context, action reviews.Action) error {
	r.naming.Lock()
	defer r.naming.Unlock()
	var note store.NoteForge
	if r.client.Name = previewContext(r.Store.View(), r.source); r.client.Name != r.source.PreviewContext {
		note.PreviewContext = r.client.Name
	}
	review, status := action.Before, action.Status
	if status.State == reviews.Pending && (review.Status.Commit != status.Commit || review.Status.State != status.State) {
		review.Status = swarm.ReviewStatus{Commit: status.Commit, State: status.State}
		note.Set = []swarm.Review{review}
	}
	if note.PreviewContext == "" && note.Set == nil {
		return nil
	}
	return r.propose(ctx, note)
}

func (r *round) updateStatus(ctx context.Context, action reviews.Action) error {
	status := action.Status
	state := forge.CommitState{State: status.State, Text: forge.Description(status.Text)}
	options := forge.StatusOptions{URL: status.URL, Ref: r.pipelineRef(action.For.Number)}
	if status.State == reviews.Canceled {
		state.State, options.Canceled = forge.Failure, true
	}
	shown, link, err := r.client.StatusWithURL(ctx, status.Commit)
	if err != nil || shown == state && link == status.URL || action.Act == reviews.Cancel && shown.State != forge.Pending {
		return err
	}
	if err := r.awaitWriteTurn(ctx); err != nil {
		return err
	}
	defer r.noteWrite()
	err = r.client.SetWith(ctx, status.Commit, state, options)
	if errors.Is(err, forge.ErrInvalid) && options.URL != "" { // GitLab accepts 255 characters
		options.URL = ""
		err = r.client.SetWith(ctx, status.Commit, state, options)
	}
	return err
}

// pipelineRef returns the ref of the GitLab pipeline that a pull request's status belongs to. Normally there is none,
// so that the status joins the pipeline that decides about the merge, instead of replacing it with one of its own.
func (r *round) pipelineRef(number int) string {
	pull := r.pullState(number).ended
	if i := slices.IndexFunc(r.repo.open.All, func(p forge.PullRequest) bool { return p.Number == number }); i >= 0 {
		pull = &r.repo.open.All[i]
	}
	switch {
	case pull != nil && pull.Fork: // no branch of this repository has the commit
		return pull.Ref
	case pull != nil && pull.Merged: // after a fast-forward, the newest pipeline is that of the tracked branch
		return pull.Branch
	}
	return ""
}
