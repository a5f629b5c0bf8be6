// Package imagepush decides which uploads `gitswarm image push` may store, and under which names. It
// keeps no state between requests, so an upload continues after a change of leader. Storage,
// replication and retention are in clusterimages.
//
// A push cannot change what runs: names are under a host that no registry has, each name belongs to
// a stack, and a tag never moves.
package imagepush

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const registerTimeout = 5 * time.Minute

// Images is the cluster's image storage.
type Images interface {
	UploadNode(repository string) (swarm.NodeID, error)
	MissingBlobs(context.Context, swarm.NodeID, []swarm.Digest) ([]swarm.Digest, error)
	WriteBlob(context.Context, swarm.NodeID, swarm.ImageBlob, io.Reader) error
	Register(context.Context, swarm.NodeID, swarm.ClusterImage) (swarm.ClusterImage, error)
	Replicate(ctx context.Context, manifest swarm.Digest, prefer ...swarm.NodeID) error
	Untag(ctx context.Context, tag string) error
}

// Pusher implements control.ImagePusher on the leader. All fields are required.
type Pusher struct {
	Store  *store.Store
	Images Images

	tagging sync.Mutex // held from checking that a tag is free until it is recorded
}

// destination is where an upload goes.
type destination struct {
	stack           swarm.StackName
	repository, tag string
	node            swarm.NodeID
}

func (d destination) String() string { return d.repository + ":" + d.tag }

func parseName(name string) (destination, error) {
	const host = swarm.ClusterRegistry + "/"
	short := strings.TrimPrefix(name, host)
	path, tag, _ := strings.Cut(short, ":")
	stack, _, _ := strings.Cut(path, "/")
	_, err := reference.ParseNamed(host + short)
	if err != nil || strings.Count(path, "/") != 1 || strings.Contains(stack, ".") || strings.Contains(short, "@") {
		return destination{}, failure.Invalid(fmt.Sprintf("invalid image name %q", name), "use STACK/NAME:TAG in lowercase, such as shop/web:1.5")
	}
	return destination{stack: swarm.StackName(stack), repository: host + path, tag: tag}, nil
}

// authorize checks that the caller may push to a name, and chooses the node that receives it.
func (p *Pusher) authorize(scope swarm.SourceID, name string) (destination, error) {
	to, err := parseName(name)
	if err != nil {
		return to, err
	}
	if record, _ := p.Store.View().Stack(to.stack); scope != "" && (record.Source != scope || record.Preview != nil) {
		return to, failure.New(http.StatusForbidden, fmt.Sprintf("this token is limited to source %s, which has no stack %s", scope, to.stack),
			"for a new stack, push its Compose file first")
	}
	if !p.Store.Speaks(swarm.BuildLevel) {
		return to, failure.Conflict("a manager runs an older build that does not support pushed images", "upgrade it first")
	}
	to.node, err = p.Images.UploadNode(to.repository)
	return to, err
}

// Push returns the blobs that an image lacks. If there are none, it stores the image on two nodes.
func (p *Pusher) Push(ctx context.Context, scope swarm.SourceID, name string, manifests [][]byte) (pushed control.PushedImage, err error) {
	to, err := p.authorize(scope, name)
	if err != nil {
		return pushed, err
	}
	blobs, err := blobsOf(manifests)
	if err != nil {
		return pushed, failure.Invalid("invalid image: "+err.Error(), "")
	}
	root := describe(manifests[0]).Digest
	if to.tag == "" {
		to.tag = strings.TrimPrefix(string(root), "sha256:")[:12]
	}
	pushed = control.PushedImage{Image: to.String(), Digest: root}
	if err := p.checkTag(to, root); err != nil {
		return pushed, err
	}
	if pushed.Missing, err = p.Images.MissingBlobs(ctx, to.node, blobs); err != nil {
		return pushed, failure.Unavailable(err.Error(), "try again")
	}
	if len(pushed.Missing) > 0 {
		return pushed, nil
	}
	for _, manifest := range manifests {
		if err := p.Images.WriteBlob(ctx, to.node, describe(manifest), bytes.NewReader(manifest)); err != nil {
			return pushed, err
		}
	}
	if err := p.register(ctx, to, root); err != nil {
		return pushed, err
	}
	if err := p.Images.Replicate(ctx, root); err != nil {
		return pushed, fmt.Errorf("%s is on only one node: %w", to, err)
	}
	view := p.Store.View()
	for _, id := range view.ImageHolders(root) {
		node, _ := view.Node(id)
		pushed.Nodes = append(pushed.Nodes, node.Description.Hostname)
	}
	slices.Sort(pushed.Nodes)
	return pushed, nil
}

func (p *Pusher) checkTag(to destination, manifest swarm.Digest) error {
	if old, found := p.Store.View().PushedImage(to.String()); found && old.Manifest != manifest {
		return failure.Conflict(fmt.Sprintf("%s already names another image, and tags are immutable", to),
			"use a new tag, or omit the tag to get one from the image's digest")
	}
	return nil
}

func (p *Pusher) register(ctx context.Context, to destination, manifest swarm.Digest) error {
	p.tagging.Lock()
	defer p.tagging.Unlock()
	if err := p.checkTag(to, manifest); err != nil {
		return err
	}
	// A canceled proposal could still be applied after the lock is released.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), registerTimeout)
	defer cancel()
	image := swarm.ClusterImage{Manifest: manifest, Repository: to.repository, Pushed: true, Tags: []string{to.String()}}
	_, err := p.Images.Register(ctx, to.node, image)
	return err
}

// WriteBlob streams a layer or configuration to a node, which verifies its size and digest.
func (p *Pusher) WriteBlob(ctx context.Context, scope swarm.SourceID, name string, blob swarm.ImageBlob, content io.Reader) error {
	to, err := p.authorize(scope, name)
	if err != nil {
		return err
	}
	if err = p.Images.WriteBlob(ctx, to.node, blob, io.LimitReader(content, blob.Size)); err != nil {
		if _, unreachable := p.Images.MissingBlobs(ctx, to.node, nil); unreachable != nil { // the blob is not at fault
			return failure.Unavailable(err.Error(), "try again")
		}
	}
	return err
}

// Remove removes a tag, and the image with its last tag.
func (p *Pusher) Remove(ctx context.Context, name string) error {
	to, err := parseName(name)
	if err != nil {
		return err
	}
	if _, found := p.Store.View().PushedImage(to.String()); !found {
		return failure.NotFound(fmt.Sprintf("no pushed image is named %q", name), "use STACK/NAME:TAG, as listed by `gitswarm image ls`")
	}
	return p.Images.Untag(ctx, to.String())
}
