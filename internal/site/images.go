package site

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// imageListDir has a list for each state backup that needs images: the digests of their blobs, one
	// per line. It has the name of the state.
	imageListDir    = "image-lists/"
	imageListSuffix = ".age"

	// imageHeadStart is how long a state backup waits for its images. A large upload or a lost image
	// must not keep new secrets and settings out of the bucket.
	imageHeadStart     = 10 * time.Minute
	imagePruneInterval = time.Hour
)

// Images keeps images on backup targets, one object for each blob.
type Images interface {
	// Upload stores what a target lacks. It returns the blobs that the current state needs, as far as
	// they are known if it fails.
	Upload(ctx context.Context, name string, target *offsite.Target) ([]swarm.Digest, error)
	// Prune deletes the old blobs that are not needed.
	Prune(ctx context.Context, target *offsite.Target, needed map[swarm.Digest]bool) error
}

func (s State) imageListKey() string {
	return imageListDir + strings.TrimSuffix(strings.TrimPrefix(s.key(), stateDir), stateSuffix) + imageListSuffix
}

// uploadWithImages stores the images and then the state, so that the newest state is restorable at
// any time. The state is stored even if the images fail.
func (t *term) uploadWithImages(ctx context.Context, name string, target *offsite.Target) (state State, imagesErr, err error) {
	previous, digest := t.Store.View().StateBackup(name).Taken, digestOf(t.Store.View())
	headStart, cancel := context.WithTimeout(ctx, imageHeadStart)
	defer cancel()
	blobs, imagesErr := t.Images.Upload(headStart, name, target)
	if state, err = t.upload(ctx, target, previous); err != nil {
		return state, nil, err
	}
	if imagesErr != nil && headStart.Err() != nil || digestOf(t.Store.View()) != digest {
		var more []swarm.Digest
		more, imagesErr = t.Images.Upload(ctx, name, target)
		blobs = append(blobs, more...)
	}
	return state, errors.Join(imagesErr, putImageList(ctx, target, state, blobs)), nil
}

func putImageList(ctx context.Context, target *offsite.Target, state State, blobs []swarm.Digest) error {
	if len(blobs) == 0 {
		return nil
	}
	var list strings.Builder
	for _, blob := range slices.Compact(slices.Sorted(slices.Values(blobs))) {
		list.WriteString(string(blob) + "\n")
	}
	_, err := target.Put(ctx, state.imageListKey(), offsite.PutOptions{}, func(to io.Writer) error {
		_, err := io.WriteString(to, list.String())
		return err
	})
	return err
}

// pruneImagesIfDue limits how often the lists are read.
func (t *term) pruneImagesIfDue(ctx context.Context, name string, target *offsite.Target) error {
	if last, found := t.imagesPruned.Load(name); found && time.Since(last.(time.Time)) < imagePruneInterval {
		return nil
	}
	t.imagesPruned.Store(name, time.Now())
	return t.pruneImages(ctx, target)
}

// pruneImages deletes the lists of deleted states, and the blobs that no other list names.
func (t *term) pruneImages(ctx context.Context, target *offsite.Target) error {
	states, err := List(ctx, target)
	if err != nil {
		return err
	}
	lists, err := target.List(ctx, imageListDir)
	if err != nil {
		return err
	}
	needed := make(map[swarm.Digest]bool)
	for _, object := range lists {
		var list strings.Builder
		if slices.ContainsFunc(states, func(s State) bool { return s.imageListKey() == object.Key }) {
			err = target.Get(ctx, object.Key, offsite.GetOptions{}, &list)
		} else if strings.HasSuffix(object.Key, imageListSuffix) {
			err = target.Delete(ctx, object.Key)
		}
		if _, locked := errors.AsType[*offsite.LockedError](err); err != nil && !locked {
			return err
		}
		for blob := range strings.FieldsSeq(list.String()) {
			needed[swarm.Digest(blob)] = true
		}
	}
	return t.Images.Prune(ctx, target, needed)
}
