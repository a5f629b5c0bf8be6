package clusterimages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// bucketDir holds one object for each blob of a pushed image, shared by all state backups.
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

// Upload adds the blobs of the pushed images to a backup target, and deletes those of released images.
func (c *Controller) Upload(ctx context.Context, target *offsite.Target) error {
	objects, err := target.List(ctx, bucketDir)
	if err != nil {
		return err
	}
	stored := make(map[string]bool)
	for _, object := range objects {
		stored[object.Key] = true
	}
	missing, cause := c.Export(ctx, func(blob swarm.ImageBlob, write func(io.Writer) error) (err error) {
		if key := objectKey(blob.Digest); !stored[key] {
			_, err = target.Put(ctx, key, offsite.PutOptions{SizeHint: blob.Size}, write)
		}
		return err
	})
	if slices.ContainsFunc(missing, func(blob swarm.Digest) bool { return !stored[objectKey(blob)] }) {
		return cause
	}
	for _, image := range c.Store.View().ClusterImages() {
		for _, blob := range image.Blobs {
			delete(stored, objectKey(blob.Digest))
		}
	}
	for _, object := range objects {
		// The age protects recent images from a cluster that was restored from an older state.
		if !stored[object.Key] || !strings.HasPrefix(object.Key, objectKey("sha256:")) || c.Store.Now().Sub(object.Modified) < pushedRetention {
			continue
		}
		err := target.Delete(ctx, object.Key)
		if _, locked := errors.AsType[*offsite.LockedError](err); err != nil && !locked {
			c.Log.Warn("failed to delete released images from a backup target; will retry", "err", err)
			break
		}
	}
	return nil
}

// restore loads a pushed image onto a node from backups. The node verifies every blob.
func (c *Controller) restore(ctx context.Context, image swarm.ClusterImage) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	node, err := c.UploadNode(image.Repository)
	if err != nil {
		return err
	}
	for _, blob := range image.Blobs {
		missing, err := c.MissingBlobs(ctx, node, []swarm.Digest{blob.Digest})
		if len(missing) > 0 {
			err = c.restoreBlob(ctx, node, blob)
		}
		if err != nil {
			return fmt.Errorf("restore the image: %w", err)
		}
	}
	if _, err := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageImport, Name: image.Repository, Manifest: image.Manifest}); err != nil {
		return fmt.Errorf("restore the image: %w", err)
	}
	c.Log.Info("image restored from a backup", "image", image.Name(), "node", node)
	return c.addHolder(ctx, image.Manifest, node)
}

func (c *Controller) restoreBlob(ctx context.Context, node swarm.NodeID, blob swarm.ImageBlob) (failure error) {
	if file, err := os.Open(filepath.Join(c.RestoredDir, filepath.Base(string(blob.Digest)))); err == nil {
		defer file.Close()
		if failure = c.WriteBlob(ctx, node, blob, file); failure == nil {
			return nil
		}
	}
	for _, target := range c.Store.View().BackupTargets() {
		if failure = c.download(ctx, target.Name, node, blob); failure == nil {
			return nil
		}
	}
	return cmp.Or(failure, errors.New("the cluster has no backup target"))
}

func (c *Controller) download(ctx context.Context, name string, node swarm.NodeID, blob swarm.ImageBlob) error {
	target, err := c.OpenTarget(ctx, name)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() { // ends when r is closed
		defer target.Close()
		w.CloseWithError(target.Get(ctx, objectKey(blob.Digest), offsite.GetOptions{}, w))
	}()
	return c.WriteBlob(ctx, node, blob, r)
}

// removeRestoredBlobs deletes RestoredDir once a node has confirmed its copy of each pushed image.
func (t *term) removeRestoredBlobs() {
	view := t.Store.View()
	confirmed := func(node swarm.NodeID) bool { return !t.checked[node].at.IsZero() }
	for _, image := range view.ClusterImages() {
		if image.Pushed && !slices.ContainsFunc(view.ImageHolders(image.Manifest), confirmed) {
			return
		}
	}
	os.RemoveAll(t.RestoredDir)
}
