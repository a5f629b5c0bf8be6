package reconciler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// runningOn returns a healthy stack whose replicas are on the given nodes, in the order of the services.
// The first letter of a node is its zone.
func runningOn(nodes, places []swarm.NodeID, services ...swarm.Service) View {
	stack, rendered := &swarm.Stack{Name: "shop"}, swarm.Rendered{Revision: "main@sha1:1", Content: "v1"}
	view := View{Accepted: stack, Healthy: stack, Record: swarm.StackRecord{
		Name: "shop", Head: rendered, Accepted: rendered, Healthy: rendered, KeepsSpread: true,
		Rollout: swarm.Rollout{ID: 1, From: rendered, To: rendered, Phase: swarm.PhaseHealthy},
	}}
	for _, id := range nodes {
		view.Nodes = append(view.Nodes, swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive, Labels: map[string]string{"zone": string(id[0])}})
	}
	for _, service := range services {
		service.Mode, service.Spec = swarm.Replicated, "v1"
		stack.Services = append(stack.Services, service)
		for slot := 1; slot <= service.Replicas; slot++ {
			view.Tasks = append(view.Tasks, swarm.Task{
				ID: swarm.TaskID(fmt.Sprintf("shop/%s.%d.a", service.Name, slot)), Service: swarm.NewServiceID("shop", service.Name), Slot: slot,
				Node: places[len(view.Tasks)], Spec: "v1", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy, Healthy: epoch},
			})
		}
	}
	return view
}

func TestStatelessReplicasSeparateOnlyWhenThatIsSafeAndBetter(t *testing.T) {
	type nodes = []swarm.NodeID
	now, web := epoch.Add(time.Hour), swarm.Service{Name: "web", Replicas: 2}
	zoned := swarm.Service{Name: "web", Replicas: 2, Spread: []string{"node.labels.zone"}}
	member := func(name string) swarm.Service { return swarm.Service{Name: name, Replicas: 1, Quorum: "db"} }
	crowded := func(change func(*View)) View {
		view := runningOn(nodes{"a1", "a2"}, nodes{"a1", "a1"}, web)
		change(&view)
		return view
	}
	for name, c := range map[string]struct {
		view View
		want string
	}{
		"shared node":    {crowded(func(*View) {}), "web.2 to a2"},
		"shared zone":    {runningOn(nodes{"a1", "a2", "b1"}, nodes{"a1", "a2"}, zoned), "web.1 to b1"},
		"group":          {runningOn(nodes{"a1", "a2", "a3"}, nodes{"a1", "a2", "a2"}, member("m1"), member("m2"), member("m3")), "m2.1 to a3"},
		"group of two":   {runningOn(nodes{"a1", "a2"}, nodes{"a1", "a1"}, member("m1"), member("m2")), ""},
		"no preferences": {runningOn(nodes{"a1", "a2", "b1"}, nodes{"a1", "a2"}, web), ""},
		"load alone": {crowded(func(v *View) {
			v.Tasks[1].Node, v.Load = "a2", map[swarm.NodeID]int{"a1": 9, "a2": 9}
			v.Nodes = append(v.Nodes, swarm.Node{ID: "a3", State: swarm.NodeReady, Availability: swarm.NodeActive})
		}), ""},
		"upgraded":  {crowded(func(v *View) { v.Record.KeepsSpread = false }), ""},
		"preview":   {crowded(func(v *View) { v.Record.Preview = &swarm.Preview{} }), ""},
		"suspended": {crowded(func(v *View) { v.Record.Suspended = "maintenance" }), ""},
		"unhealthy": {crowded(func(v *View) { v.Tasks[0].Status.State = swarm.TaskStarting }), ""},
		"never":     {crowded(func(v *View) { v.Healthy.Services[0].NeverRebalance = true }), ""},
		"no room":   {crowded(func(v *View) { v.HasRoom = func(*swarm.Service, int, swarm.NodeID) bool { return false } }), ""},
		"settling":  {crowded(func(v *View) { v.Settling = map[swarm.NodeID]time.Time{"a2": now.Add(time.Second)} }), ""},
		"volume": {crowded(func(v *View) {
			v.Healthy.Services[0].Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}
		}), ""},
	} {
		decision, got := Advance(c.view, now), ""
		for _, task := range decision.Create {
			got += swarm.SlotName(task.Service.Name(), task.Slot) + " to " + string(task.Node)
		}
		if got != c.want || len(decision.Desire) > 0 || got != "" && !MaySeparate(c.view) {
			t.Errorf("%s: moved %q, want %q; desires %v, MaySeparate %t", name, got, c.want, decision.Desire, MaySeparate(c.view))
		}
		if name == "settling" && !decision.AskAt.Equal(c.view.Settling["a2"]) {
			t.Errorf("the next step is at %s, not when the node has settled", decision.AskAt)
		}
	}
}

func TestScalingDownKeepsAReplicaInEachZone(t *testing.T) {
	nodes := []swarm.NodeID{"a1", "a2", "b1"}
	view := runningOn(nodes, nodes, swarm.Service{Name: "web", Replicas: 3, Spread: []string{"node.labels.zone"}})
	view.Record.Scale = map[string]int{"web": 2}
	var stopped []swarm.TaskID
	for _, desire := range Advance(view, epoch.Add(time.Hour)).Desire {
		stopped = append(stopped, desire.Task)
	}
	if !slices.Equal(stopped, []swarm.TaskID{"shop/web.2.a"}) {
		t.Errorf("stopped %v", stopped)
	}
}
