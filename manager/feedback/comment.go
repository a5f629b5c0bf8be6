package feedback

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/reviews"
	"github.com/gitswarm/gitswarm/swarm"
)

// minWriteInterval is the delay that GitHub requires between write requests.
const minWriteInterval = time.Second

// comment posts or updates the plan comment on a pull request and returns the review state to
// persist.
func (r *round) comment(ctx context.Context, action reviews.Action) (swarm.Review, error) {
	review := action.Before
	plan, err := r.plan(ctx, action.For)
	if r.pullState(review.Number).planFailed = err != nil; err != nil {
		return review, err
	}
	marker, err := r.commentMarker(review.Number)
	if err != nil {
		return review, err
	}
	text := reviews.Text(commentLabel(r.Store.View(), r.source), plan, action.Text)
	sum := reviews.Sum(strings.ReplaceAll(text, r.repo.head.Short(), "")) // a new base commit alone does not warrant an edit
	if review.Comment == 0 || review.Text != sum {
		if review.Comment, err = r.upsertComment(ctx, review, marker, marker+"\n"+text); err != nil {
			return action.Before, err
		}
		review.Text = sum
	}
	if review.About = action.About; !r.pullState(review.Number).waitingSince.IsZero() {
		review.About = reviews.Waiting(action.About)
	}
	return review, nil
}

// amendComment replaces the text after the plan. It does not bring back a comment that a user has deleted.
func (r *round) amendComment(ctx context.Context, review swarm.Review, text string) error {
	marker, err := r.commentMarker(review.Number)
	if err != nil {
		return err
	}
	found, err := r.client.Comments(ctx, review.Number, marker)
	at := slices.IndexFunc(found, func(c forge.Comment) bool { return c.ID == review.Comment })
	if at < 0 {
		return err
	}
	text = reviews.Amended(found[at].Text, text)
	if strings.TrimSpace(text) == strings.TrimSpace(found[at].Text) {
		return nil
	}
	if err := r.awaitWriteTurn(ctx); err != nil {
		return err
	}
	defer r.noteWrite()
	return r.client.EditComment(ctx, review.Number, forge.Comment{ID: review.Comment, Text: text})
}

func (r *round) awaitWriteTurn(ctx context.Context) error {
	return sleep.For(ctx, time.Until(r.repo.lastWrite.Add(minWriteInterval)))
}

func (r *round) noteWrite() { r.repo.lastWrite = time.Now() }

// commentMarker returns the hidden HTML comment that identifies this cluster's comment on a pull
// request. The marker is derived from a cluster secret, so that other users cannot guess it and
// post it first.
func (r *round) commentMarker(number int) (string, error) {
	cluster, _ := r.Store.View().Cluster()
	if len(cluster.SecretName) == 0 {
		return "", errors.New("cluster secret is not initialized yet")
	}
	key, err := hkdf.Key(sha256.New, cluster.SecretName, nil, fmt.Sprintf("comment on pull request %d of %s", number, r.source.ID), 16)
	return fmt.Sprintf("<!-- gitswarm %x -->", key), err
}

// upsertComment edits the cluster's comment, or creates it if there is none. Before creating a
// comment, it searches the existing comments for the marker. A previous leader may have posted the
// comment and stopped before recording its ID.
func (r *round) upsertComment(ctx context.Context, review swarm.Review, marker, text string) (id int64, err error) {
	if err := r.awaitWriteTurn(ctx); err != nil {
		return 0, err
	}
	defer r.noteWrite()
	var editErr error
	if review.Comment != 0 {
		editErr = r.client.EditComment(ctx, review.Number, forge.Comment{ID: review.Comment, Text: text})
		if _, busy := errors.AsType[*retryafter.BusyError](editErr); editErr == nil || busy {
			return review.Comment, editErr
		}
	}
	found, err := r.client.Comments(ctx, review.Number, marker)
	switch {
	case err != nil:
		return 0, err
	case len(found) == 0: // never posted, or deleted by a user
		return r.client.AddComment(ctx, review.Number, text)
	case found[0].ID == review.Comment:
		return 0, editErr
	}
	return found[0].ID, r.client.EditComment(ctx, review.Number, forge.Comment{ID: found[0].ID, Text: text})
}
