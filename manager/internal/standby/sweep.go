package standby

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	sweepInterval     = 2 * time.Second
	fullSweepInterval = time.Hour
	maxSweepBackoff   = time.Minute
	removeTimeout     = 10 * time.Minute
)

// sweeper tracks the nodes that may have copies which no record refers to.
type sweeper struct {
	mu     sync.Mutex
	needed map[location]bool       // as of the last step
	wanted map[swarm.VolumeID]bool // volumes that have a standby policy
	unread bool                    // some stack could not be read, so any volume may have one
	dirty  map[swarm.NodeID]bool
}

type location struct {
	volume swarm.VolumeID
	node   swarm.NodeID
}

// observe marks the nodes whose copies have stopped being needed since the last call. The first call
// marks all, to find what an earlier leader left behind, or what the records of a restored cluster lack.
func (s *sweeper) observe(view *store.View, groups map[string]Group, unread bool) {
	needed, wanted := make(map[location]bool), make(map[swarm.VolumeID]bool)
	for _, g := range groups {
		for _, v := range g.Volumes {
			needed[location{v.ID, v.Standby.Node}], needed[location{v.ID, v.Standby.Next}] = true, true
			wanted[v.ID] = g.Policy.Interval != 0
		}
	}
	for _, v := range view.MovingVolumes() {
		if v.Move.Synced {
			needed[location{v.ID, v.Move.To}] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dirty == nil {
		s.dirty = make(map[swarm.NodeID]bool)
		for _, node := range view.Nodes() {
			s.dirty[node.ID] = true
		}
	}
	for at := range s.needed {
		if !needed[at] && at.node != "" {
			s.dirty[at.node] = true
		}
	}
	s.needed, s.wanted, s.unread = needed, wanted, unread
}

// take returns the dirty nodes that are ready. The others stay dirty until they return.
func (s *sweeper) take(view *store.View, all bool) (ready []swarm.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if all && s.dirty != nil {
		for _, node := range view.Nodes() {
			s.dirty[node.ID] = true
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.dirty)) {
		switch node, known := view.Node(id); {
		case !known || node.Description.Level < swarm.RecoveryLevel:
			delete(s.dirty, id)
		case node.State == swarm.NodeReady:
			delete(s.dirty, id)
			ready = append(ready, id)
		}
	}
	return ready
}

func (s *sweeper) markDirty(node swarm.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty[node] = true
}

func (s *sweeper) isWanted(id swarm.VolumeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wanted[id] || s.unread
}

// sweepController removes copies that are no longer needed. It retries a node with backoff.
func (c *Controller) sweepController() controller.Controller {
	full := time.Now().Add(fullSweepInterval)
	var retries controller.Retries[swarm.NodeID]
	return controller.PollLater("standby-cleanup", sweepInterval, func(ctx context.Context) error {
		all := time.Now().After(full)
		if all {
			full = time.Now().Add(fullSweepInterval)
		}
		for _, node := range c.sweeper.take(c.Store.View(), all) {
			if retries.Waiting(node) {
				c.sweeper.markDirty(node)
				continue
			}
			controller.Step(ctx, removeTimeout)
			err := c.sweep(ctx, node)
			if retries.Record(node, err, sweepInterval, maxSweepBackoff); err != nil && ctx.Err() == nil {
				c.Log.Warn("failed to remove unused standby copies; retrying", "node", node, "err", err)
				c.sweeper.markDirty(node)
			}
		}
		return nil
	})
}

func (c *Controller) sweep(ctx context.Context, node swarm.NodeID) error {
	if !c.Store.Speaks(swarm.RecoveryLevel) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	onDisk, err := c.inspect(ctx, node, nil)
	if err != nil {
		return err
	}
	if err := c.recordEarlier(ctx, node, onDisk); err != nil { // first, so that no copy is listed after its removal
		return err
	}
	var errs []error
	for _, found := range onDisk {
		switch fateOf(c.Store.View(), node, found, c.sweeper.isWanted(found.Volume)) {
		case fateUndecided:
			c.sweeper.markDirty(node)
		case fateRecord:
			c.sweeper.markDirty(node) // in case this fails
			errs = append(errs, c.recordFound(ctx, node, found))
		case fateRetire:
			errs = append(errs, c.retire(ctx, node, found.Volume))
		case fateRemove:
			errs = append(errs, c.Agents.RemoveStandby(ctx, node, []swarm.VolumeID{found.Volume}))
		}
	}
	return errors.Join(errs...)
}

// A fate is what becomes of a copy on a node's disk.
type fate int

const (
	fateKeep      fate = iota
	fateUndecided      // keep it, and look again soon
	fateRecord         // make it the standby copy of its volume
	fateRetire         // set it aside: it may have data that exists nowhere else
	fateRemove
)

// fateOf decides about a copy. The wanted argument says whether its volume has a standby policy.
func fateOf(view *store.View, node swarm.NodeID, found swarm.StandbyInfo, wanted bool) fate {
	if _, ok := recoverableFrom(view, node, found); ok {
		return fateRecord
	}
	kept, _ := placement.VolumesNamed(view, found.Volume)
	for _, v := range kept {
		from, _ := view.Node(v.Node)
		if silent := from.AwaitsVolumeReport() || from.State == swarm.NodeUnknown; silent && !isLost(view, v.Node) {
			return fateUndecided // the volume may turn out to be lost
		}
	}
	if slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return ownership.NeedsCopyOn(v, node) }) {
		return fateKeep
	}
	if found.Taken.IsZero() || found.Promoted {
		return fateRemove
	}
	if wasRestored(view) {
		return fateUndecided
	}
	at := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Stamp.UID == found.Stamp.UID })
	if at < 0 {
		return fateRetire
	}
	v := kept[at]
	switch lost := v.Fault != "" || isLost(view, v.Node); {
	case lost && hasNewerStandby(view, v, node, found):
		return fateRetire // unlike a copy that merely stays, it is listed and can be restored
	case !lost && !isCopyOf(found, node, v):
		return fateRetire // neither a sync nor a failover can use it
	case lost || wanted && !v.Standby.Usable():
		return fateUndecided
	}
	return fateRemove
}

// hasNewerStandby reports whether a volume can be recovered from another node's standby copy that has all the data of this one.
func hasNewerStandby(view *store.View, v swarm.KeptVolume, node swarm.NodeID, found swarm.StandbyInfo) bool {
	return slices.ContainsFunc([]swarm.StandbyCopy{v.Standby, v.EarlierStandby}, func(other swarm.StandbyCopy) bool {
		return other.Usable() && other.Node != node && !isLost(view, other.Node) && !found.Taken.After(other.Taken)
	})
}

// recordEarlier puts a node's copy on the list of a lost volume's copies for as long as no newer standby copy can be read.
// Setting it aside would list it too, but it would then expire.
func (c *Controller) recordEarlier(ctx context.Context, node swarm.NodeID, onDisk []swarm.StandbyInfo) error {
	if !c.Store.Speaks(swarm.ChangeLevel) {
		return nil
	}
	view := c.Store.View()
	for _, v := range view.Volumes() {
		if !v.Current() || view.HoldOn(v).Operation == ownership.Failover {
			continue
		}
		earlier := earlierStandby(view, v, node, onDisk)
		changed := earlier.Usable()
		if v.EarlierStandby.Node == node {
			changed = !earlier.Taken.Equal(v.EarlierStandby.Taken)
		}
		if !changed {
			continue
		}
		if err := c.propose(ctx, store.UpdateStandby{Node: v.Node, Volumes: []swarm.VolumeID{v.ID}, Earlier: &earlier}); err != nil {
			return err
		}
	}
	return nil
}

// earlierStandby returns what KeptVolume.EarlierStandby should say about a node, which is usually nothing.
func earlierStandby(view *store.View, v swarm.KeptVolume, node swarm.NodeID, onDisk []swarm.StandbyInfo) swarm.StandbyCopy {
	if lost := v.Fault != "" || isLost(view, v.Node); !lost || v.Standby.Node == node {
		return swarm.StandbyCopy{}
	}
	for _, found := range onDisk {
		ofVolume := found.Volume == v.ID && found.Stamp.UID == v.Stamp.UID && !found.Promoted
		if _, replaces := recoverableFrom(view, node, found); ofVolume && !replaces && !hasNewerStandby(view, v, node, found) {
			return swarm.StandbyCopy{Node: node, Taken: found.Taken, Stamp: found.Stamp}
		}
	}
	return swarm.StandbyCopy{}
}

// wasRestored reports whether the records come from a backup, and some node has not connected since.
func wasRestored(view *store.View) bool {
	return slices.ContainsFunc(view.Nodes(), func(n swarm.Node) bool { return n.AwaitsVolumeReport() })
}

// recoverableFrom returns the lost or faulty volume for which a copy on a node is newer than the
// recorded one. Such a copy was made after the state from which the cluster was restored.
func recoverableFrom(view *store.View, node swarm.NodeID, found swarm.StandbyInfo) (swarm.KeptVolume, bool) {
	kept, _ := placement.VolumesNamed(view, found.Volume)
	for _, v := range kept {
		lost := (v.Fault != "" || isLost(view, v.Node)) && (found.From == v.Node || isLost(view, found.From))
		newer := found.Stamp.UID == v.Stamp.UID && found.Stamp.Satisfies(v.Stamp) && found.Taken.After(v.Standby.Taken)
		if lost && newer && v.Node != node && !found.Promoted && !view.HoldOn(v).Relocates() {
			return v, true
		}
	}
	return swarm.KeptVolume{}, false
}

func (c *Controller) recordFound(ctx context.Context, node swarm.NodeID, found swarm.StandbyInfo) error {
	v, ok := recoverableFrom(c.Store.View(), node, found)
	if !ok {
		return nil
	}
	standby := swarm.StandbyCopy{Node: node, Taken: found.Taken, Stamp: found.Stamp, Policy: v.Standby.Policy}
	return c.propose(ctx, store.UpdateStandby{Node: v.Node, Volumes: []swarm.VolumeID{v.ID}, Copies: []swarm.StandbyCopy{standby}})
}
