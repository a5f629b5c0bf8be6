package store

import (
	"errors"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

const tableImages = "images"

// putImage writes an image's record, and removes its tags from all other images.
func (ch *change) putImage(next swarm.ClusterImage) error {
	if next.Manifest == "" {
		return errors.New("put image: digest is required")
	}
	if old, _ := get[swarm.ClusterImage](ch.txn, tableImages, string(next.Manifest)); !slices.Equal(old.Tags, next.Tags) {
		moved := func(tag string) bool { return slices.Contains(next.Tags, tag) }
		for _, other := range list[swarm.ClusterImage](ch.txn, tableImages, byID) {
			if slices.ContainsFunc(other.Tags, moved) {
				other.Tags = slices.DeleteFunc(slices.Clone(other.Tags), moved)
				put(ch.txn, tableImages, other)
			}
		}
	}
	put(ch.txn, tableImages, next)
	for _, service := range next.Services {
		ch.marks.stack(service.Stack())
	}
	return nil
}

func (ch *change) dropImage(manifest swarm.Digest) error {
	image, known := get[swarm.ClusterImage](ch.txn, tableImages, string(manifest))
	if !known {
		return ErrNotFound
	}
	remove(ch.txn, tableImages, image)
	return nil
}

// ClusterImages returns the images that exist only in the cluster, by digest.
func (v *View) ClusterImages() []swarm.ClusterImage {
	return list[swarm.ClusterImage](v.txn, tableImages, byID)
}

// ClusterImage returns the record of a built or pushed image.
func (v *View) ClusterImage(manifest swarm.Digest) (swarm.ClusterImage, bool) {
	return get[swarm.ClusterImage](v.txn, tableImages, string(manifest))
}

// PushedImage finds an image by NAME[:TAG][@DIGEST]. It never returns a built image, which only the
// stack that built it may run.
func (v *View) PushedImage(reference string) (swarm.ClusterImage, bool) {
	name, digest, pinned := strings.Cut(reference, "@")
	repository, _, tagged := strings.Cut(name, ":")
	if !tagged {
		name += ":latest"
	}
	inRepository := func(tag string) bool { return strings.HasPrefix(tag, repository+":") }
	for image := range each[swarm.ClusterImage](v.txn, tableImages, byID) {
		matches := slices.Contains(image.Tags, name)
		if pinned { // policy judges the name, so it must be one of the image's own
			matches = string(image.Manifest) == digest && (image.Repository == repository || slices.ContainsFunc(image.Tags, inRepository))
		}
		if matches && image.Pushed {
			return *image, true
		}
	}
	return swarm.ClusterImage{}, false
}

// ImageHolders returns the nodes that keep a copy of a cluster image and are not down.
func (v *View) ImageHolders(manifest swarm.Digest) (holders []swarm.NodeID) {
	image, _ := v.ClusterImage(manifest)
	for _, id := range image.Nodes {
		if node, member := v.Node(id); member && node.State != swarm.NodeDown {
			holders = append(holders, id)
		}
	}
	return holders
}

// ImageAvailable reports whether nodes can get a cluster image.
func (v *View) ImageAvailable(manifest swarm.Digest) bool { return len(v.ImageHolders(manifest)) > 0 }
