package volumebackup

import (
	"context"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// TransferCopy reads "NODE/ID", or the volume's own key for found files.
func (n *stagingNodes) TransferCopy(ctx context.Context, from copies.Copy, node swarm.NodeID, _ swarm.VolumeID) error {
	key := fileKey(from.Node, from.ID)
	if from.Kind == copies.Found {
		key = string(from.Node)
	}
	n.set(stagedKey(node), n.get(key))
	return n.enter(ctx, "transfer", node)
}

// find makes a node report files of the volume that have no record, and hold the node's ID as data.
func (c restorable) find(id swarm.NodeID) {
	c.set(string(id), "files on "+string(id))
	report := &swarm.VolumeReport{Copies: []swarm.VolumeCopy{{ID: "shop/data", Stamp: liveStamp}}}
	c.do(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady, Description: swarm.NodeDescription{Level: swarm.Level, Volumes: report}}})
}

func (c restorable) syncStandby() {
	c.advance(time.Minute)
	c.set(fileKey("n2", "standby"), "synced")
	standby := swarm.StandbyCopy{Node: "n2", Taken: c.Store.Now(), Stamp: liveStamp}
	c.do(store.Command{UpdateStandby: &store.UpdateStandby{Node: "n1", Volumes: []swarm.VolumeID{"shop/data"}, Copies: []swarm.StandbyCopy{standby}}})
}

func TestCopyOnAnotherNodeReplacesIntactDataWhereItIs(t *testing.T) {
	for id, want := range map[string]string{"standby": "synced", "found": "files on n2"} {
		inRestorable(t, dumps(), func(c restorable) {
			c.syncStandby()
			c.find("n2")
			r := c.beginRestore(control.RestoreRequest{Copy: id})
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("volume", c.get("n1"), want)
			c.want("previous data", c.get(fileKey("n1", r.ID)), "rows")
			c.want("serving", c.serving(), "n1")
		})
	}
}

func TestFailedTransferOfACopyStopsNothing(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.syncStandby()
		c.fail("transfer", errInjected)
		c.beginRestore(control.RestoreRequest{Copy: "standby"})
		c.advance(time.Minute)
		c.wantUnchanged("read the standby copy: injected")
		c.want("replicas ever started", c.tasks, 1)
	})
}

func TestLostVolumeComesBackFromItsNewestCopyOnlyOnRequest(t *testing.T) {
	for anyCopy, want := range map[bool]string{true: "files on n2", false: "backup 1"} {
		inRestorable(t, dumps(), func(c restorable) {
			c.advance(time.Minute)
			c.find("n2")
			c.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeDown}})
			c.beginRestore(control.RestoreRequest{AnyCopy: anyCopy})
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("volume", c.get("n2"), want)
			c.want("serving", c.serving(), "n2")
			c.want("transfers", c.targetsOf("transfer"), "")
		})
	}
}

func TestStandbyCopyFailsOverOnlyIfItsVolumesNodeIsLost(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.syncStandby()
		for _, state := range []swarm.NodeState{swarm.NodeReady, swarm.NodeDown} {
			c.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: state}})
			plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Copy: "standby"})
			c.want("error", err, nil)
			c.want("failover", plan.Failover, state == swarm.NodeDown)
			c.want("sets intact data aside", plan.Replaces == "n1", state == swarm.NodeReady)
		}
	})
}

func TestRestoreNeverGuessesWhichCopyIsMeant(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.find("n2")
		c.find("n3")
		for id, want := range map[string]string{"found": "choose one with --node", "standby": "no backup or other copy", "live": "cannot be restored", "file": "no backup"} {
			_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Copy: id}, "ana")
			c.wantError(err, want)
		}
		c.beginRestore(control.RestoreRequest{Copy: "found", Node: "n3"})
		c.advance(time.Minute)
		c.want("serving", c.serving(), "n3")
		c.want("volume", c.get("n3"), "files on n3")
	})
}

func TestPlanDoesNotOfferTheDataOfARemovedNode(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeDown}})
		c.do(store.Command{RemoveNode: new(swarm.NodeID("n1"))})
		plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"})
		c.want("error", err, nil)
		c.want("newer copies", len(plan.Newer), 0)
	})
}
