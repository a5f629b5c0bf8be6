package api

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// removedNodes has a volume that moved from one removed node to another.
type removedNodes struct{ blank }

func (removedNodes) Volumes() []swarm.KeptVolume {
	return []swarm.KeptVolume{
		{ID: "shop/data", Node: "old", Move: &swarm.VolumeMove{To: "new", Ended: time.Unix(1, 0)}},
		{ID: "shop/data", Node: "new"},
	}
}

func TestVolumeOnRemovedNodeIsSelectedAsListed(t *testing.T) {
	s := New(Config{View: func() View { return &removedNodes{} }})
	for node, want := range map[string]swarm.NodeID{"": "new", "(removed)": "new", "old": "old"} {
		if got, err := s.volume(volumeBody{Volume: "shop/data", Node: node}, nil); got.Node != want {
			t.Errorf("--node %q selects %q, %v; want %q", node, got.Node, err, want)
		}
	}
}

// abandonedCopy has a volume that started again on another node while its first node is down.
type abandonedCopy struct{ blank }

func (abandonedCopy) Nodes() []swarm.Node { return []swarm.Node{{ID: "old"}, {ID: "new"}} }

func (abandonedCopy) Volumes() []swarm.KeptVolume {
	return []swarm.KeptVolume{{ID: "shop/db.data", Node: "new"}, {ID: "shop/db.data", Node: "old", Dropped: time.Unix(1, 0)}}
}

func TestRemovalNeedsNoNodeBecauseOfAnAbandonedCopy(t *testing.T) {
	s := New(Config{View: func() View { return &abandonedCopy{} }})
	for node, want := range map[string]swarm.NodeID{"": "new", "old": "old"} {
		if got, err := s.volume(volumeBody{Volume: "shop/db.data", Node: node}, s.isReplaced); got.Node != want {
			t.Errorf("--node %q selects %q, %v; want %q", node, got.Node, err, want)
		}
	}
}
