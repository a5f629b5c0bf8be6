package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

type oneVolume struct {
	cluster
	volume swarm.KeptVolume
}

func (c oneVolume) VolumesOn(swarm.NodeID) []swarm.KeptVolume { return []swarm.KeptVolume{c.volume} }

func (oneVolume) Stack(swarm.StackName) (swarm.StackRecord, bool) { return swarm.StackRecord{}, false }

func (oneVolume) VolumeOwner(swarm.VolumeID) swarm.StackName { return "shop" }

func TestHeldVolumeIsAssignedOnlyAStampThatIsWritten(t *testing.T) {
	for state, want := range map[swarm.StampState]int{swarm.StampWritten: 1, swarm.StampNew: 0, swarm.StampPending: 0} {
		volume := swarm.KeptVolume{ID: "shop/data", Node: "w1", Held: true, Stamp: swarm.VolumeStamp{UID: "a", Generation: 1}, StampState: state}
		if got := volumesToRemoveOn(oneVolume{volume: volume}, "w1").stamps; len(got) != want {
			t.Errorf("stamp state %v: assigned %v, want %d stamps", state, got, want)
		}
	}
}
