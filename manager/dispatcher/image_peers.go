package dispatcher

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/imagepeers"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// imageTransfers is the leader's state for pulls between nodes.
type imageTransfers struct {
	tracker imagepeers.Tracker
	grants  sync.Map // set of *imageGrant
}

type imageGrant struct {
	node     swarm.NodeID
	manifest swarm.Digest
}

// AllowImage lets a node pull an image from other nodes although none of its tasks uses it.
func (s *streams) AllowImage(node swarm.NodeID, manifest swarm.Digest) (revoke func()) {
	grant := &imageGrant{node, manifest}
	s.images.grants.Store(grant, true)
	return func() { s.images.grants.Delete(grant) }
}

// FindImagePeer serves an agent's request for an image, through the leader.
func (d *Dispatcher) FindImagePeer(ctx context.Context, request wire.ImagePeerRequest) (wire.ImagePeerResponse, error) {
	node, live := d.nodeOf(request.Session)
	if !live {
		return wire.ImagePeerResponse{}, wire.ErrSessionOver
	}
	if err := d.authorize(ctx, node); err != nil {
		return wire.ImagePeerResponse{}, err
	}
	request.Session, request.Node = "", node
	leader, known := d.config.Store.Leader()
	if d.peers != nil && known && leader.Node != d.config.Local {
		return d.peers.ConnectImagePeer(ctx, leader.Address, request)
	}
	return d.ConnectImagePeer(ctx, request)
}

// ConnectImagePeer connects a node to another one that can serve an image. Knowing a digest is not
// enough: the node must have a task with that image, or permission from AllowImage.
func (d *Dispatcher) ConnectImagePeer(ctx context.Context, request wire.ImagePeerRequest) (none wire.ImagePeerResponse, err error) {
	view := d.config.Store.View()
	receiver, member := view.Node(request.Node)
	if !member {
		return none, wire.ErrRemoved
	}
	if !d.mayPull(ctx, view, request.Node, request.Manifest) {
		return none, fmt.Errorf("image %.80s is not used by any task on node %s", request.Manifest, request.Node)
	}
	image, _ := view.ClusterImage(request.Manifest)
	var nodes []swarm.NodeID
	for _, node := range view.Nodes() {
		hasPlatform := node.Description.Arch == receiver.Description.Arch || len(image.Facts.Platforms) == 1 || slices.Contains(image.Nodes, node.ID)
		if hasPlatform && node.State != swarm.NodeDown && node.Description.Level >= swarm.BuildLevel && !slices.Contains(request.Exclude, node.ID) {
			nodes = append(nodes, node.ID)
		}
	}
	sender, done := d.images.tracker.Choose(ctx, request.Manifest, request.Node, nodes, d.likelyHolders(view, request.Manifest),
		func(ctx context.Context, node swarm.NodeID, mayFollow bool) bool {
			result, _ := d.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageProbe, Manifest: request.Manifest})
			return result.State == wire.ImageServable || mayFollow && result.State == wire.ImageFollowing // absent after an error
		})
	if sender == "" {
		done()
		if d.config.Manifests != nil {
			return wire.ImagePeerResponse{Manifests: d.config.Manifests(request.Manifest)}, nil
		}
		return none, nil
	}
	return wire.ImagePeerResponse{Peer: sender}, d.introduce(ctx, request, sender, done)
}

func (d *Dispatcher) mayPull(ctx context.Context, view *store.View, node swarm.NodeID, manifest swarm.Digest) bool {
	for grant := range d.images.grants.Range {
		if *grant.(*imageGrant) == (imageGrant{node, manifest}) {
			return true
		}
	}
	return slices.ContainsFunc(view.TasksOn(node), func(task swarm.Task) bool { return d.read(ctx, task.Spec).manifest == manifest })
}

// likelyHolders returns the nodes that keep an image or, if there are none, those that run it.
func (d *Dispatcher) likelyHolders(view *store.View, manifest swarm.Digest) map[swarm.NodeID]bool {
	nodes := make(map[swarm.NodeID]bool)
	for _, node := range view.ImageHolders(manifest) {
		nodes[node] = true
	}
	if len(nodes) > 0 {
		return nodes
	}
	for stack := range view.EachStack() {
		for task := range view.EachTask(stack.Name) {
			if facts, _ := d.specs.known(task.Spec); facts.manifest == manifest && task.Status.State.Running() {
				nodes[task.Node] = true
			}
		}
	}
	return nodes
}

// introduce gives two nodes a ticket and each other's addresses. After it has returned, it relays
// what they cannot send directly. It calls done when either node's stream has ended.
func (s *streams) introduce(ctx context.Context, request wire.ImagePeerRequest, sender swarm.NodeID, done func()) error {
	transfer, end := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(transfer, done)
	defer context.AfterFunc(ctx, end)()
	ticket := rand.Text()
	src, err := s.openPeerStream(transfer, sender, wire.Open{Image: &wire.ImageCommand{
		Action: wire.ImageSend, Manifest: request.Manifest, Peer: request.Node, Ticket: ticket,
	}})
	var dst syncStream
	if err == nil {
		dst, err = s.openPeerStream(transfer, request.Node, wire.Open{Image: &wire.ImageCommand{
			Action: wire.ImageReceive, Token: request.Token, Peer: sender, Ticket: ticket,
		}})
	}
	if err != nil {
		end()
		return err
	}
	relay := func(from, to syncStream) {
		defer end()
		to.send(&swarm.SyncFrame{Dial: s.syncAddresses(from)})
		for {
			frame, err := from.recv()
			if err != nil || frame.Sync == nil {
				return
			}
			to.send(frame.Sync)
		}
	}
	go relay(src, dst) // both end with either node's session
	go relay(dst, src)
	return nil
}
