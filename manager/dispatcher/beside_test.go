package dispatcher

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// oneStack is a cluster of one service with an endpoint, and its tasks.
type oneStack []swarm.Task

func (oneStack) Node(id swarm.NodeID) (swarm.Node, bool) {
	return swarm.Node{ID: id, State: map[bool]swarm.NodeState{true: swarm.NodeDown, false: swarm.NodeReady}[id == "down"]}, true
}
func (s oneStack) Tasks(swarm.StackName) []swarm.Task { return s }
func (oneStack) EndpointsOf(swarm.StackName) []swarm.Endpoint {
	return []swarm.Endpoint{{Service: "shop/web"}}
}
func (oneStack) NetworksOf(swarm.StackName) []swarm.AllocatedNetwork { return nil }
func (oneStack) Network(swarm.NetworkID) (swarm.AllocatedNetwork, bool) {
	return swarm.AllocatedNetwork{}, false
}
func (oneStack) VolumeOwner(id swarm.VolumeID) swarm.StackName { return swarm.ServiceID(id).Stack() }

func (oneStack) VolumesOn(swarm.NodeID) []swarm.KeptVolume { return nil }
func (oneStack) Nodes() []swarm.Node                       { return nil }
func (oneStack) Cluster() (swarm.Cluster, bool)            { return swarm.Cluster{}, false }
func (oneStack) Stack(swarm.StackName) (swarm.StackRecord, bool) {
	return swarm.StackRecord{}, false
}

// TestWhatNobodyChecksTakesNoConnectionsBesideWhatServes: with start-first the
// new task of a replica runs for a while before the old one goes.
func TestWhatNobodyChecksTakesNoConnectionsBesideWhatServes(t *testing.T) {
	task := func(id swarm.TaskID, spec swarm.Digest, desired swarm.Desired, node swarm.NodeID) swarm.Task {
		created := time.Unix(int64(id[0]), 0)
		return swarm.Task{
			ID: id, Service: "shop/web", Slot: 1, Node: node, Spec: spec, Desired: desired, Created: created,
			Status: swarm.TaskStatus{State: swarm.TaskHealthy},
		}
	}
	facts := func(spec swarm.Digest) Facts { return Facts{Checked: spec == "checked"} }
	other := task("z", "unchecked", swarm.DesiredRun, "n1")
	other.Slot = 2
	for name, test := range map[string]struct {
		tasks oneStack
		want  string
	}{
		"it waits beside the old one":    {oneStack{task("a", "old", swarm.DesiredRun, "n1"), task("b", "unchecked", swarm.DesiredRun, "n2")}, "[a]"},
		"it takes over as that one goes": {oneStack{task("a", "old", swarm.DesiredDrain, "n1"), task("b", "unchecked", swarm.DesiredRun, "n2")}, "[b]"},
		"a check says that it answers":   {oneStack{task("a", "old", swarm.DesiredRun, "n1"), task("b", "checked", swarm.DesiredRun, "n2")}, "[a b]"},
		"the old one is not to be had":   {oneStack{task("a", "old", swarm.DesiredRun, "down"), task("b", "unchecked", swarm.DesiredRun, "n2")}, "[b]"},
		"another replica is no matter":   {oneStack{task("a", "old", swarm.DesiredRun, "n1"), other}, "[a z]"},
	} {
		var takes []swarm.TaskID
		for _, backend := range newStackParts(test.tasks, "shop", facts).services[0].Backends {
			takes = append(takes, backend.Task)
		}
		if got := fmt.Sprint(takes); got != test.want {
			t.Errorf("%s: %s take connections, want %s", name, got, test.want)
		}
	}
}
