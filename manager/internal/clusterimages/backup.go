package clusterimages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// bucketDir holds one object for each blob of an image, shared by all state backups.
const bucketDir = "images/"

func objectKey(blob swarm.Digest) string {
	return bucketDir + strings.ReplaceAll(string(blob), ":", "-")
}

// Export calls save for each blob of the pushed images. If save fails, it is called again for the
// next node that has the blob. Export returns the blobs that were not saved, and the last reason.
func (c *Controller) Export(ctx context.Context, save func(blob swarm.ImageBlob, write func(io.Writer) error) error) (missing []swarm.Digest, cause error) {
	view, saved := c.Store.View(), make(map[swarm.Digest]bool)
	for _, image := range view.ClusterImages() {
		if len(image.Services) == 0 && !view.ImageAvailable(image.Manifest) {
			continue // a lost image that nothing runs must not fail every later backup
		}
		for _, blob := range image.Blobs {
			err := ErrLost
			for _, node := range view.ImageHolders(image.Manifest) {
				if !saved[blob.Digest] {
					err = save(blob, func(to io.Writer) error { return c.readBlob(ctx, node, image.Manifest, blob, to) })
					saved[blob.Digest] = err == nil
				}
			}
			if !saved[blob.Digest] {
				missing, cause = append(missing, blob.Digest), fmt.Errorf("image %s: %w", image.Name(), err)
			}
		}
	}
	return slices.DeleteFunc(union(missing), func(blob swarm.Digest) bool { return saved[blob] }), cause
}

// Upload adds to a backup target the blobs that it lacks of the pushed and the deployed images. Registry
// images are included if the target asks for them. It returns the blobs of all these images.
func (c *Controller) Upload(ctx context.Context, name string, target *offsite.Target) (needed []swarm.Digest, failure error) {
	view := c.Store.View()
	record, _ := view.BackupTarget(name)
	images := c.imagesToBackUp(ctx, view, record.PulledImages)
	if len(images) == 0 || c.Agents == nil {
		return nil, nil
	}
	objects, err := target.List(ctx, bucketDir)
	if err != nil {
		return nil, err
	}
	u := upload{Controller: c, target: target, stored: make(map[string]bool)}
	for _, object := range objects {
		u.stored[object.Key] = true
	}
	for _, image := range images {
		blobs, err := u.add(ctx, image)
		for _, blob := range blobs {
			needed = append(needed, blob.Digest)
		}
		if err != nil && (image.required || offsite.IsStorageError(err) || ctx.Err() != nil) {
			failure = cmp.Or(failure, fmt.Errorf("image %s: %w", image.name, err))
		}
	}
	return needed, failure
}

func (c *Controller) imagesToBackUp(ctx context.Context, view *store.View, pulled bool) (images []deployedImage) {
	for _, image := range c.deployedImages(ctx, view) {
		record, _ := view.ClusterImage(image.manifest)
		switch {
		case !swarm.IsClusterImage(image.name) && !pulled:
			continue
		case swarm.IsClusterImage(image.name) && !record.Pushed: // if it is lost, its successor causes another backup
			image.required = image.required && view.ImageAvailable(image.manifest)
		}
		images = append(images, image)
	}
	for _, image := range view.ClusterImages() {
		if image.Pushed && !slices.ContainsFunc(images, func(other deployedImage) bool { return other.manifest == image.Manifest }) {
			images = append(images, deployedImage{name: image.Name(), manifest: image.Manifest, required: view.ImageAvailable(image.Manifest)})
		}
	}
	return images
}

// upload is one pass over the images for one target.
type upload struct {
	*Controller
	target *offsite.Target
	stored map[string]bool // keys of the blobs on the target
}

// add uploads an image and returns its blobs. A registry image that no node has is pulled first: that
// of a cron job or a stopped stack, for example.
func (u upload) add(ctx context.Context, image deployedImage) ([]swarm.ImageBlob, error) {
	blobs, err := u.copyFrom(ctx, image, u.holders(ctx, image))
	if err == nil || offsite.IsStorageError(err) || swarm.IsClusterImage(image.name) || !image.required {
		return blobs, err
	}
	for _, node := range nodePerArch(u.Store.View()) {
		if err = u.Pull(ctx, node, image.service); err == nil {
			return u.copyFrom(ctx, image, []swarm.NodeID{node})
		}
	}
	return blobs, err
}

// holders returns nodes that have an image. For a registry image, that is one of each architecture.
func (u upload) holders(ctx context.Context, image deployedImage) (nodes []swarm.NodeID) {
	view := u.Store.View()
	if swarm.IsClusterImage(image.name) {
		return view.ImageHolders(image.manifest)
	}
	asked, covered := make(map[swarm.NodeID]bool), make(map[string]bool)
	image.eachTask(view, func(_ *swarm.Task, node swarm.Node) {
		if arch := node.Description.Arch; !covered[arch] && !asked[node.ID] && u.serves(ctx, node.ID, image.manifest) {
			nodes, covered[arch] = append(nodes, node.ID), true
		}
		asked[node.ID] = true
	})
	return nodes
}

func (u upload) copyFrom(ctx context.Context, image deployedImage, nodes []swarm.NodeID) ([]swarm.ImageBlob, error) {
	var sources []blobSource
	for _, node := range nodes {
		sources = append(sources, func(blob swarm.ImageBlob, to io.Writer) error { return u.readBlob(ctx, node, image.manifest, blob, to) })
	}
	uploaded := func(blob swarm.ImageBlob, to io.Writer) error {
		if !u.stored[objectKey(blob.Digest)] {
			return ErrLost
		}
		return bucketSource(ctx, u.target)(blob, to)
	}
	blobs, err := listBlobs(image.name, image.manifest, append(slices.Clip(sources), uploaded))
	for i := 0; i < len(blobs) && err == nil; i++ {
		if key := objectKey(blobs[i].Digest); !u.stored[key] {
			err = fromAny(sources, func(read blobSource) error {
				_, err := u.target.Put(ctx, key, offsite.PutOptions{SizeHint: blobs[i].Size}, func(to io.Writer) error { return read(blobs[i], to) })
				return err
			})
			u.stored[key] = err == nil
		}
	}
	return blobs, err
}

func bucketSource(ctx context.Context, target *offsite.Target) blobSource {
	return func(blob swarm.ImageBlob, to io.Writer) error {
		return target.Get(ctx, objectKey(blob.Digest), offsite.GetOptions{Digest: blob.Digest}, to)
	}
}

// Prune deletes the blobs on a target that are not needed. Recent ones stay, for the states of
// releases that did not record what they need.
func (c *Controller) Prune(ctx context.Context, target *offsite.Target, needed map[swarm.Digest]bool) error {
	objects, err := target.List(ctx, bucketDir)
	if err != nil {
		return err
	}
	for _, object := range objects {
		hex, isBlob := strings.CutPrefix(object.Key, objectKey("sha256:"))
		if !isBlob || needed[swarm.Digest("sha256:"+hex)] || c.Store.Now().Sub(object.Modified) < pushedRetention {
			continue
		}
		err := target.Delete(ctx, object.Key)
		if _, locked := errors.AsType[*offsite.LockedError](err); err != nil && !locked {
			return err
		}
	}
	return nil
}
