package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// placedOn returns a healthy stack whose replicas are on the given nodes, in the order of the services.
// The first letter of a node is its zone.
func placedOn(nodes, places string, services ...swarm.Service) Snapshot {
	stack, rendered := &swarm.Stack{Name: "shop"}, swarm.Rendered{Revision: "main@sha1:1", Content: "v1"}
	s := Snapshot{
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true },
		Stacks:  []swarm.StackRecord{{Name: "shop", Accepted: rendered, Healthy: rendered, Rollout: swarm.Rollout{To: rendered, Phase: swarm.PhaseHealthy}}},
	}
	for id := range strings.FieldsSeq(nodes) {
		s.Nodes = append(s.Nodes, swarm.Node{ID: swarm.NodeID(id), State: swarm.NodeReady, Availability: swarm.NodeActive, Labels: map[string]string{"zone": id[:1]}})
	}
	var tasks []swarm.Task
	for _, service := range services {
		service.Mode = swarm.Replicated
		stack.Services = append(stack.Services, service)
		for slot := 1; slot <= service.Replicas; slot++ {
			node := swarm.NodeID(strings.Fields(places)[len(tasks)])
			tasks = append(tasks, swarm.Task{
				Service: swarm.NewServiceID("shop", service.Name), Slot: slot, Node: node,
				Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy, Healthy: s.Now.Add(1)},
			})
			for _, id := range ownership.Mounted("shop", service.Task) {
				s.Volumes = append(s.Volumes, swarm.KeptVolume{ID: id, Node: node})
			}
		}
	}
	s.Tasks = map[swarm.StackName][]swarm.Task{"shop": tasks}
	return s
}

func withData(name, volume string, replicas int, group string) swarm.Service {
	return swarm.Service{Name: name, Replicas: replicas, Quorum: group, Task: swarm.TaskSpec{
		Image: "etcd", Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: volume, Target: "/data"}},
	}}
}

func TestStatusReportsLostRedundancyWithACommand(t *testing.T) {
	web, etcd := swarm.Service{Name: "web", Replicas: 2}, withData("etcd", "data", 3, "etcd")
	lookAlikes := []swarm.Service{withData("db1", "d1", 1, ""), withData("db2", "d2", 1, ""), withData("db3", "d3", 1, "")}
	changed := func(s Snapshot, change func(*Snapshot)) Snapshot { change(&s); return s }
	together := func(change func(*Snapshot)) Snapshot { return changed(placedOn("a1 a2", "a1 a1", web), change) }
	missing := func(members int, phase swarm.Phase) Snapshot {
		return changed(placedOn("a1 b1 c1", "a1 b1 c1", etcd), func(s *Snapshot) {
			s.Stacks[0].Rollout.Phase = phase
			for i := range members {
				s.Tasks["shop"][i].Status.State = swarm.TaskFailed
			}
		})
	}
	for name, c := range map[string]struct {
		shot                   Snapshot
		reason, words, command string
	}{
		"stateless":      {together(func(*Snapshot) {}), "shared_node", "web.1 and web.2 share the same node, a1", "gitswarm stack rebalance shop"},
		"look-alikes":    {placedOn("a1 a2 a3", "a1 a2 a1", lookAlikes...), "shared_node", "db1.1 and db3.1 share", "gitswarm volume move shop/db3.1 a3"},
		"group in zone":  {placedOn("a1 a2 b1 c1", "a1 a2 b1", etcd), "shared_zone", "share the same zone, a", "gitswarm volume move shop/etcd.2 c1"},
		"too few nodes":  {placedOn("a1 a2", "a1 a2 a1", etcd), "shared_node", "No other node", "gitswarm node ls"},
		"no spare":       {missing(1, swarm.PhaseHealthy), "quorum_no_spare", "2 of 3 members", "gitswarm ps shop"},
		"quorum lost":    {missing(2, swarm.PhaseProgressing), "quorum_lost", "missing: etcd.1 and etcd.2", "gitswarm ps shop"},
		"member updates": {shot: missing(1, swarm.PhaseProgressing)},
		"too few zones":  {shot: placedOn("a1 a2 b1 b2", "a1 a2 b1", etcd)},
		"one node":       {shot: placedOn("a1", "a1 a1 a1", etcd)},
		"spread":         {shot: placedOn("a1 a2 a3", "a1 a2", web)},
		"shared volume":  {shot: placedOn("a1 a2", "a1 a1 a1", withData("web", "uploads", 2, ""), withData("worker", "uploads", 1, ""))},
		"preview":        {shot: together(func(s *Snapshot) { s.Stacks[0].Preview = &swarm.Preview{} })},
		"rollout":        {shot: together(func(s *Snapshot) { s.Stacks[0].Rollout.Phase = swarm.PhaseProgressing })},
		"drained":        {shot: together(func(s *Snapshot) { s.Nodes[1].Availability = swarm.NodeDrained })},
		"no room": {shot: together(func(s *Snapshot) {
			stack, _ := s.Content("v1")
			stack.Services[0].Reservations.Memory = 1
		})},
	} {
		problems := slices.DeleteFunc(New(c.shot).Problems, func(p Problem) bool {
			return !strings.Contains(p.Text, "share") && !strings.HasPrefix(p.Text, "group")
		})
		conditions := c.shot.Conditions()
		if c.reason == "" {
			if len(problems)+len(conditions) > 0 {
				t.Errorf("%s: got %v and %v", name, problems, conditions)
			}
			continue
		}
		if len(problems) != 1 || !strings.Contains(problems[0].Text, c.words) || problems[0].Action.command != c.command {
			t.Errorf("%s: got %+v, want %q and %q", name, problems, c.words, c.command)
		}
		if len(conditions) == 0 || conditions[0].Reason != c.reason {
			t.Errorf("%s: got the conditions %v, want %s", name, conditions, c.reason)
		}
	}
}

func TestVolumeMovesSeparateAllMembers(t *testing.T) {
	got := placedOn("a1 a2 a3", "a1 a1 a1", withData("etcd", "data", 3, "etcd")).VolumeMoves("")
	if want := []string{"gitswarm volume move shop/etcd.3 a2", "gitswarm volume move shop/etcd.2 a3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAGroupThatWaitsToBeDeployedHasNoQuorumToLose(t *testing.T) {
	s := placedOn("a1 b1 c1", "a1 b1 c1", withData("etcd", "data", 3, "etcd"))
	accepted, _ := s.Content("v1")
	s.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
		return map[swarm.Digest]*swarm.Stack{"v0": {Name: "shop"}, "v1": accepted}[digest], true
	}
	record := s.Stacks[0]
	record.Healthy.Content, record.Rollout.Phase, s.Tasks = "v0", swarm.PhaseWaiting, nil
	if risks := s.quorumRisks(record, func(swarm.NodeID) bool { return true }); len(risks) > 0 {
		t.Errorf("got %+v", risks)
	}
}
