// Package imagepeers chooses the node from which another node pulls an image. Nodes that ask at the
// same time form a tree whose root downloads from the registry. Its state is only a hint in the
// leader's memory: every candidate is asked before it is chosen. It transfers no data.
package imagepeers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	fanOut        = 2 // receivers of one image for each node, before others are preferred
	maxCandidates = 24
	maxImages     = 4096 // beyond this, images without a transfer are forgotten

	probeTimeout = 2 * time.Second
	hedgeDelay   = 100 * time.Millisecond // after this, the first candidate's response is not awaited alone
)

// Tracker remembers which nodes have asked for which images. The zero value is ready to use.
type Tracker struct {
	mu     sync.Mutex
	images map[swarm.Digest]*image
}

type image struct {
	arrival map[swarm.NodeID]int // order of the nodes' first requests, from 1
	load    map[swarm.NodeID]int // running transfers, by sender
}

// A Probe asks a node whether it can serve an image. A node that is itself getting the image from
// a peer counts only if mayFollow is set.
type Probe func(ctx context.Context, node swarm.NodeID, mayFollow bool) bool

type candidate struct {
	node      swarm.NodeID
	mayFollow bool
}

// Choose returns a node that can serve an image to the receiver, or "". Of the nodes, those in likely
// are tried first. The caller must call done when the transfer has ended.
func (t *Tracker) Choose(ctx context.Context, manifest swarm.Digest, receiver swarm.NodeID, nodes []swarm.NodeID,
	likely map[swarm.NodeID]bool, probe Probe,
) (sender swarm.NodeID, done func()) {
	nodes = Rank(string(manifest), nodes)
	t.mu.Lock()
	image := t.image(manifest)
	candidates := image.candidates(receiver, nodes, likely)
	if len(candidates) == 0 {
		t.mu.Unlock()
		return "", func() {}
	}
	image.load[candidates[0].node]++ // already now, so that concurrent requests spread out
	t.mu.Unlock()

	sender = firstToServe(ctx, candidates, probe)
	t.addLoad(image, sender, 1)
	t.addLoad(image, candidates[0].node, -1)
	return sender, func() { t.addLoad(image, sender, -1) }
}

func (t *Tracker) image(manifest swarm.Digest) *image {
	if t.images == nil {
		t.images = make(map[swarm.Digest]*image)
	}
	if t.images[manifest] == nil {
		if len(t.images) >= maxImages {
			maps.DeleteFunc(t.images, func(_ swarm.Digest, old *image) bool { return len(old.load) == 0 })
		}
		t.images[manifest] = &image{arrival: make(map[swarm.NodeID]int), load: make(map[swarm.NodeID]int)}
	}
	return t.images[manifest]
}

func (t *Tracker) addLoad(image *image, node swarm.NodeID, delta int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if image.load[node] += delta; image.load[node] == 0 {
		delete(image.load, node)
	}
}

// candidates records the receiver's request and returns whom to ask, best first. A node may follow
// another follower only if that one asked earlier, which rules out cycles.
func (i *image) candidates(receiver swarm.NodeID, nodes []swarm.NodeID, likely map[swarm.NodeID]bool) (found []candidate) {
	if i.arrival[receiver] == 0 {
		i.arrival[receiver] = len(i.arrival) + 1
	}
	var earlier, hinted, others []candidate
	for _, node := range nodes {
		switch arrival := i.arrival[node]; {
		case node == receiver:
		case arrival != 0 && arrival < i.arrival[receiver]:
			earlier = append(earlier, candidate{node, true})
		case likely[node]:
			hinted = slices.Insert(hinted, 0, candidate{node, false})
		case arrival != 0:
			hinted = append(hinted, candidate{node, false})
		default:
			others = append(others, candidate{node, false})
		}
	}
	slices.SortFunc(earlier, func(a, b candidate) int {
		return cmp.Or(i.load[a.node]/fanOut-i.load[b.node]/fanOut, i.arrival[a.node]-i.arrival[b.node])
	})
	const share = maxCandidates / 3 // so that outdated hints of one kind cannot hide the others
	found = slices.Concat(earlier[:min(len(earlier), share)], hinted[:min(len(hinted), share)], others)
	return found[:min(len(found), maxCandidates)]
}

// firstToServe asks the first candidate. If that one declines or is slow, it asks all others at once.
func firstToServe(ctx context.Context, candidates []candidate, probe Probe) swarm.NodeID {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	headStart, askOthers := context.WithTimeout(ctx, hedgeDelay)
	defer askOthers()
	responses := make(chan swarm.NodeID, len(candidates))
	for i, c := range candidates {
		go func() { // ends with ctx
			if i > 0 {
				<-headStart.Done()
			}
			if ctx.Err() != nil || !probe(ctx, c.node, c.mayFollow) {
				c.node = ""
			}
			responses <- c.node
		}()
	}
	for range candidates {
		if node := <-responses; node != "" {
			cancel() // before askOthers
			return node
		}
		askOthers()
	}
	return ""
}

// Rank orders nodes by rendezvous hashing. Spare copies are placed in this order, so that a new
// leader knows where to look for them.
func Rank(key string, nodes []swarm.NodeID) []swarm.NodeID {
	scores := make(map[swarm.NodeID]string, len(nodes))
	for _, node := range nodes {
		sum := sha256.Sum256([]byte(key + string(node)))
		scores[node] = string(sum[:8])
	}
	return slices.SortedFunc(slices.Values(nodes), func(a, b swarm.NodeID) int { return cmp.Compare(scores[a], scores[b]) })
}
