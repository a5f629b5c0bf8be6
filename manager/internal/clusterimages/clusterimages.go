// Package clusterimages looks after the images that exist only in the cluster: it records them,
// keeps them on two nodes, backs them up and releases those that nothing needs. It also places spare
// copies of registry images, and backs those up on request. It does not build images.
package clusterimages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"sync"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Errors of a Controller.
var (
	ErrLost  = errors.New("no reachable node has the image")
	ErrInUse = errors.New("a retained revision uses the image")
)

// Agents reaches the image stores of the nodes.
type Agents interface {
	ImageCommand(context.Context, swarm.NodeID, wire.ImageCommand) (wire.ImageResult, error)
	ReadImageBlob(ctx context.Context, node swarm.NodeID, manifest swarm.Digest, blob swarm.ImageBlob, to io.Writer) error
	WriteImageBlob(context.Context, swarm.NodeID, swarm.ImageBlob, io.Reader) error
}

// Config holds the dependencies of a Controller.
type Config struct {
	Store  *store.Store
	Agents Agents // without it, Run does nothing and no other method may be called
	Log    *slog.Logger

	// RestoredDir holds the blobs that came from a backup file, named by digest. It need not exist.
	RestoredDir string
	// OpenTarget returns a client for reading from a backup target.
	OpenTarget func(ctx context.Context, name string) (*offsite.Target, error)
	// Revisions returns the digests of a stack's retained revisions, and Content loads one.
	Revisions func(swarm.StackRecord) []swarm.Digest
	Content   func(context.Context, swarm.Digest) (*swarm.Stack, error)
	// Pull makes a node pull a service's image.
	Pull func(context.Context, swarm.NodeID, swarm.Service) error
	// Fits reports whether a task could be rescheduled to a node.
	Fits func(context.Context, *store.View, swarm.Task, swarm.NodeID) bool
}

// Controller manages cluster images. Its methods are for the leader.
type Controller struct {
	Config

	writing chan struct{} // a lock, held across the read-modify-write of a record
	copying sync.Map      // swarm.Digest → chan struct{}, closed when Replicate returns
	giveUp  sync.Map      // swarm.Digest → time.Time from which a lost image is not expected from a backup
}

// New returns a Controller.
func New(config Config) *Controller {
	return &Controller{Config: config, writing: make(chan struct{}, 1)}
}

// update changes an image's record, which is empty if there is none. Setting Manifest creates the
// record, and clearing it deletes the record. The change must not modify slices in place.
func (c *Controller) update(ctx context.Context, manifest swarm.Digest, change func(*swarm.ClusterImage)) error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	old, known := c.Store.View().ClusterImage(manifest)
	next := old
	if change(&next); reflect.DeepEqual(old, next) || !known && next.Manifest == "" {
		return nil
	}
	command := store.Command{PutImage: &next}
	if next.Manifest == "" {
		command = store.Command{DropImage: &manifest}
	}
	if _, err := c.Store.Propose(ctx, command); err != nil {
		return fmt.Errorf("record image %s: %w", manifest, err)
	}
	return nil
}
