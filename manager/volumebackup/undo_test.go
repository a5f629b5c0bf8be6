package volumebackup

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var deletedStamp = swarm.VolumeStamp{UID: "deleted", Generation: 2}

// setAside makes a node report copies that hold their own ID as data.
func (c restorable) setAside(id swarm.NodeID, copies ...swarm.AsideCopy) {
	node, _ := c.Store.View().Node(id)
	report := swarm.VolumeReport{Aside: copies}
	if node.Description.Volumes != nil {
		report.Copies = node.Description.Volumes.Copies
	}
	for i := range copies {
		copies[i].Volume = "shop/data"
		c.set(fileKey(id, copies[i].ID), copies[i].ID)
	}
	node.Description.Volumes = &report
	c.do(store.Command{PutNode: &swarm.Node{ID: id, Description: node.Description}})
}

func (c restorable) undo(id string) (swarm.Restore, error) {
	r, err := c.BeginUndo(c.Context(), control.AsideRequest{Volume: "shop/data", ID: id}, "ana")
	c.advance(5 * time.Second)
	return r, err
}

func TestUndoSetsTheCurrentDataAside(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.setAside("n1", swarm.AsideCopy{ID: "old", Reason: swarm.AsideDeleted, Stamp: deletedStamp, Since: time.Now().Add(-time.Hour)})
		c.setAside("n2", swarm.AsideCopy{ID: "lagging", Reason: swarm.AsideStandby, Stamp: deletedStamp, Since: time.Now()})
		r, err := c.undo("")
		c.want("error", err, nil)
		c.wantPhase(swarm.RestoreDone, "")
		c.want("volume", c.get("n1"), "old")
		c.want("previous data", c.get(fileKey("n1", r.ID)), "rows")
		c.want("serving", c.serving(), "n1")
		stamp := c.record("n1").Stamp
		c.want("identity", stamp.UID, "deleted")
		c.want("the stamp supersedes the previous one", stamp.Supersedes(liveStamp), true)
	})
}

func TestUndoTakesAnEmptyCopyOnlyIfThereIsNoData(t *testing.T) {
	empty := swarm.AsideCopy{ID: "empty", Reason: swarm.AsideEmpty, Stamp: deletedStamp, Since: time.Now()}
	for want, copies := range map[string][]swarm.AsideCopy{
		"empty": {empty},
		"old":   {empty, {ID: "old", Reason: swarm.AsideStandby, Stamp: deletedStamp}},
	} {
		inRestorable(t, dumps(), func(c restorable) {
			c.setAside("n1", copies...)
			r, err := c.undo("")
			c.want("error", err, nil)
			c.want("volume", c.get("n1"), want)
			c.want("it warns", r.Staging.Warning != "", want == "empty")
		})
	}
}

func TestUndoReplacesOnlyTheSuccessorOnAnotherNode(t *testing.T) {
	for stamp, replaced := range map[swarm.VolumeStamp]bool{
		{UID: liveStamp.UID, Generation: 3}: true,  // from before a failover
		{UID: "replica 2", Generation: 1}:   false, // deleted after scaling down
	} {
		inRestorable(t, dumps(), func(c restorable) {
			c.setAside("n2", swarm.AsideCopy{ID: "old", Reason: swarm.AsideDeleted, Stamp: stamp, Since: time.Now().Add(time.Hour)})
			_, err := c.undo("old")
			c.want("error", err, nil)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("volume on n2", c.get("n2"), "old")
			c.want("n2 has a record", c.record("n2").Current(), true)
			c.want("n1 sets its copy aside", c.record("n1").Aside, replaced)
			c.want("n1 keeps serving", c.serving() == "n1", !replaced)
		})
	}
}

func TestUndoCanBeRepeatedAfterALeaderChange(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.setAside("n1", swarm.AsideCopy{ID: "old", Reason: swarm.AsideDeleted, Stamp: deletedStamp})
		_, err := c.BeginUndo(c.Context(), control.AsideRequest{Volume: "shop/data"}, "ana")
		c.want("error", err, nil)
		c.stepDown()
		c.lead()
		c.advance(time.Minute)
		c.wantUnchanged("leader change")
		_, err = c.undo("")
		c.want("error", err, nil)
		c.want("volume", c.get("n1"), "old")
	})
}

func TestUndoNeverFallsBackToOlderData(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		_, err := c.undo("")
		c.wantError(err, "no such data is set aside")

		c.setAside("n1", swarm.AsideCopy{ID: "old", Reason: swarm.AsideReplaced, Stamp: deletedStamp})
		c.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeDown}})
		c.do(store.Command{DropVolumes: []swarm.KeptVolume{{ID: "shop/data", Node: "n1", Aside: true}}})
		c.setAside("n2", swarm.AsideCopy{ID: "older", Reason: swarm.AsideDeleted, Stamp: deletedStamp, Since: time.Now()})
		_, err = c.undo("")
		c.wantError(err, "node alpha, which has the data, is unreachable")
	})
}

func TestASeedCanBePurgedButNotBroughtBack(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.setAside("n1", swarm.AsideCopy{ID: "seed-1", Reason: swarm.AsideSeed, Since: time.Now()})
		for _, id := range []string{"", "seed-1"} {
			_, err := c.undo(id)
			c.wantError(err, "no such data is set aside")
		}
		purged, err := c.PurgeAside(c.Context(), control.AsideRequest{Volume: "shop/data", ID: "seed-1"})
		c.want("error", err, nil)
		c.want("purged", purged, 1)
	})
}
