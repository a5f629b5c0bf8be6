package clusterimages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// restorePatience is how long a backup may fail for other reasons than absence before the image
	// is given up for a rebuild.
	restorePatience = 2 * time.Minute
	loadRetryDelay  = 15 * time.Second // for a registry image on one node
	preloadPeriod   = 10 * time.Minute // after a site recovery
)

// errNoBackup means that no backup has a blob of an image.
var errNoBackup = errors.New("no backup has the image")

// Restoring reports whether a lost image may still come back from a backup, with its digest. It must
// not be rebuilt until then.
func (c *Controller) Restoring(manifest swarm.Digest) bool {
	view := c.Store.View()
	image, known := view.ClusterImage(manifest)
	giveUp, failed := c.giveUp.Load(manifest)
	return known && !view.ImageAvailable(manifest) && (image.Pushed || len(view.BackupTargets()) > 0) &&
		(!failed || time.Now().Before(giveUp.(time.Time)))
}

// restore loads a cluster image onto a node from backups.
func (c *Controller) restore(ctx context.Context, image swarm.ClusterImage) error {
	node, err := c.UploadNode(image.Repository)
	if err != nil {
		return fmt.Errorf("%w, and %w", ErrLost, err)
	}
	switch err := c.load(ctx, node, image.Repository, image.Manifest); {
	case err == nil:
		return c.addHolder(ctx, image.Manifest, node)
	case errors.Is(err, errNoBackup):
		c.giveUp.Store(image.Manifest, time.Time{})
		return ErrLost
	default:
		c.giveUp.LoadOrStore(image.Manifest, time.Now().Add(restorePatience))
		return err
	}
}

// forgetFailedRestores gives an image that is back its full chance if it is lost again.
func (c *Controller) forgetFailedRestores() {
	view := c.Store.View()
	for key := range c.giveUp.Range {
		if _, known := view.ClusterImage(key.(swarm.Digest)); !known || view.ImageAvailable(key.(swarm.Digest)) {
			c.giveUp.Delete(key)
		}
	}
}

// RestorePulled loads a registry image onto a node from the backup targets that keep such images.
func (c *Controller) RestorePulled(ctx context.Context, node swarm.NodeID, name string, manifest swarm.Digest) error {
	if swarm.IsClusterImage(name) || !keepsPulled(c.Store.View()) {
		return errNoBackup
	}
	return c.load(ctx, node, name, manifest)
}

func keepsPulled(view *store.View) bool {
	return slices.ContainsFunc(view.BackupTargets(), func(target swarm.BackupTarget) bool { return target.PulledImages })
}

// load sends a node the blobs of an image that it lacks. The node verifies every blob.
func (c *Controller) load(ctx context.Context, node swarm.NodeID, name string, manifest swarm.Digest) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	sources, done := c.backupSources(ctx)
	defer done()
	blobs, err := listBlobs(name, manifest, sources)
	for i := 0; i < len(blobs) && err == nil; i++ {
		err = c.loadBlob(ctx, node, blobs[i], sources)
	}
	if err == nil {
		err = c.copyTo(ctx, node, name, manifest) // makes an image of the blobs
	}
	if err != nil {
		return fmt.Errorf("restore the image: %w", err)
	}
	c.Log.Info("image restored from a backup", "image", name, "digest", manifest, "node", node)
	return nil
}

func (c *Controller) loadBlob(ctx context.Context, node swarm.NodeID, blob swarm.ImageBlob, sources []blobSource) error {
	if missing, err := c.MissingBlobs(ctx, node, []swarm.Digest{blob.Digest}); len(missing) == 0 {
		return err
	}
	return fromAny(sources, func(read blobSource) error {
		r, w := io.Pipe()
		var reading errgroup.Group
		reading.Go(func() error {
			err := read(blob, w)
			w.CloseWithError(err)
			return err
		})
		err := c.WriteBlob(ctx, node, blob, r)
		r.Close()
		if readErr := reading.Wait(); err != nil && errors.Is(readErr, errNoBackup) {
			return readErr
		}
		return err
	})
}

// backupSources returns RestoredDir and the backup targets. A source that lacks a blob repeats the
// error of an earlier one, so the last error is errNoBackup only if none of them could have had it.
func (c *Controller) backupSources(ctx context.Context) (sources []blobSource, done func()) {
	var opened []*offsite.Target
	failures := make(map[swarm.Digest]error)
	add := func(read blobSource) {
		sources = append(sources, func(blob swarm.ImageBlob, to io.Writer) error {
			err := read(blob, to)
			if !errors.Is(err, fs.ErrNotExist) {
				failures[blob.Digest] = err
			} else if err = failures[blob.Digest]; err == nil {
				err = errNoBackup
			}
			return err
		})
	}
	add(c.readRestored)
	for _, record := range c.Store.View().BackupTargets() {
		target, err := c.OpenTarget(ctx, record.Name)
		if err != nil {
			add(func(swarm.ImageBlob, io.Writer) error { return err })
			continue
		}
		opened = append(opened, target)
		add(bucketSource(ctx, target))
	}
	return sources, func() {
		for _, target := range opened {
			target.Close()
		}
	}
}

func (c *Controller) readRestored(blob swarm.ImageBlob, to io.Writer) error {
	file, err := os.Open(filepath.Join(c.RestoredDir, filepath.Base(string(blob.Digest))))
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(to, file)
	return err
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

// restoreController stands in for unavailable registries.
func (c *Controller) restoreController() controller.Controller {
	type attempt struct {
		node     swarm.NodeID
		manifest swarm.Digest
	}
	var tried map[attempt]time.Time
	return controller.PollLater("image-restores", pollInterval, func(ctx context.Context) error {
		view := c.Store.View()
		if !keepsPulled(view) {
			return nil
		}
		var loads errgroup.Group
		loads.SetLimit(maxRepairs)
		recent := make(map[attempt]time.Time)
		for _, image := range c.deployedImages(ctx, view) {
			for _, node := range wantPulled(view, image, c.Store.Now()) {
				key := attempt{node, image.manifest}
				if recent[key] = tried[key]; time.Since(tried[key]) >= loadRetryDelay {
					recent[key] = time.Now()
					loads.Go(func() error { return c.loadIfAbsent(ctx, node, image) })
					controller.Step(ctx, copyTimeout)
				}
			}
		}
		tried = recent
		return loads.Wait()
	})
}

// wantPulled returns the nodes that should get a registry image from a backup unless they have it:
// those that have just failed to start one of its tasks and, after a site recovery, one for each
// architecture, from which the others can pull.
func wantPulled(view *store.View, image deployedImage, now time.Time) (nodes []swarm.NodeID) {
	if swarm.IsClusterImage(image.name) {
		return nil
	}
	if r := view.SiteRecovery(); image.required && (r.Active || now.Sub(r.Ended) < preloadPeriod) {
		nodes = nodePerArch(view)
	}
	image.eachTask(view, func(task *swarm.Task, node swarm.Node) {
		if s := task.Status; s.Cause == swarm.CauseEnvironment && s.Started.IsZero() && now.Sub(s.Since) < preloadPeriod {
			nodes = append(nodes, node.ID)
		}
	})
	return union(nodes)
}

func (c *Controller) loadIfAbsent(ctx context.Context, node swarm.NodeID, image deployedImage) error {
	if c.serves(ctx, node, image.manifest) {
		return nil
	}
	if err := c.load(ctx, node, image.name, image.manifest); err != nil && !errors.Is(err, errNoBackup) {
		return fmt.Errorf("image %s: %w", image.name, err)
	}
	return nil
}

// serves reports whether a node has an image, or is downloading it from its registry.
func (c *Controller) serves(ctx context.Context, node swarm.NodeID, manifest swarm.Digest) bool {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	result, _ := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageProbe, Manifest: manifest})
	return result.State == wire.ImageServable // absent after an error
}
