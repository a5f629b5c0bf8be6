package feedback

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxDeclined bounds the requests that wait for their source's next round.
const maxDeclined = 100

// A declinedRequest is a client's request for a preview that has left no trace in the store.
type declinedRequest struct {
	source    swarm.SourceID
	name, ref string
	unchanged bool
}

// NoteDeclined tells the reviewer that a client's request for a preview has failed. If it was for the head of a pull
// request, that commit gets its final status. The error is not posted, because it may quote the client's variables.
func (r *Reviewer) NoteDeclined(order control.PreviewOrder, err error) {
	request := declinedRequest{source: order.Source, name: order.Name, ref: order.Ref, unchanged: isUnchanged(err)}
	if sources := r.Store.View().Sources(); request.source == "" && len(sources) == 1 {
		request.source = sources[0].ID
	}
	if _, exists := r.Store.View().Source(request.source); !exists || errors.Is(err, context.Canceled) {
		return
	}
	r.mu.Lock()
	r.declined = append(r.declined[max(0, len(r.declined)+1-maxDeclined):], request)
	r.mu.Unlock()
	r.Announce(request.source) // the cached list may not have the commit yet
}

func isUnchanged(err error) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	return ok && failed.Code == control.CodeUnchanged
}

// takeDeclined removes and returns the requests for a source.
func (r *Reviewer) takeDeclined(source swarm.SourceID) (taken []declinedRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.declined = slices.DeleteFunc(r.declined, func(d declinedRequest) bool {
		if d.source == source {
			taken = append(taken, d)
		}
		return d.source == source
	})
	return taken
}

func (d declinedRequest) concerns(pull forge.PullRequest) bool {
	const shortCommit = 7
	isCommit := d.ref == pull.Commit || len(d.ref) >= shortCommit && strings.HasPrefix(pull.Commit, d.ref)
	isBranch := !pull.Fork && strings.TrimPrefix(d.ref, "refs/heads/") == pull.Branch
	return d.name == reviews.PreviewName(pull.Number) && (isCommit || isBranch || d.ref == pull.Ref)
}

// recordDeclined stores the requests that concern the head of an open pull request.
func (r *round) recordDeclined(ctx context.Context, requests []declinedRequest) error {
	for _, request := range requests {
		i := slices.IndexFunc(r.repo.open.All, request.concerns)
		if i < 0 {
			continue
		}
		if review, changed := r.currentState(ctx).Decline(r.repo.open.All[i].Number, request.unchanged); changed {
			if err := r.propose(ctx, store.NoteForge{Set: []swarm.Review{review}}); err != nil {
				return err
			}
		}
	}
	return nil
}
