package quorum

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// revision reads "db=1 vpn<-": services of group q with their replicas, and the owner of the last one's network.
func revision(text string) *swarm.Stack {
	if text == "" {
		return nil
	}
	stack := new(swarm.Stack)
	for word := range strings.FieldsSeq(text) {
		if owner, _, ok := strings.Cut(word, "<-"); ok {
			stack.Services[len(stack.Services)-1].Task.NetworkOf = owner
			continue
		}
		name, replicas, _ := strings.Cut(word, "=")
		stack.Services = append(stack.Services, swarm.Service{Name: name, Mode: swarm.Replicated, Replicas: int(replicas[0] - '0'), Quorum: "q"})
	}
	return stack
}

func replica(name string) swarm.Replica {
	service, slot, _ := strings.Cut(name, ".")
	return swarm.Replica{Service: swarm.NewServiceID("shop", service), Slot: int(slot[0] - '0')}
}

// tasks reads "db.1 db.2:failed". A task without a state serves.
func tasks(text string) (tasks []swarm.Task) {
	for word := range strings.FieldsSeq(text) {
		name, state, _ := strings.Cut(word, ":")
		t := swarm.Task{Service: replica(name).Service, Slot: replica(name).Slot, Node: "up", Desired: swarm.DesiredRun}
		t.Status.State = swarm.TaskHealthy
		switch state {
		case "failed":
			t.Status.State = swarm.TaskFailed
		case "starting":
			t.Status.State = swarm.TaskStarting
		case "prepared":
			t.Desired, t.Status.State = swarm.DesiredPrepare, swarm.TaskPrepared
		case "draining":
			t.Desired = swarm.DesiredDrain
		case "stopped":
			t.Desired, t.Status.State = swarm.DesiredStop, swarm.TaskStopped
		case "unready":
			t.Status.Unready = true
		case "silent":
			t.Node = "silent"
		}
		tasks = append(tasks, t)
	}
	return tasks
}

func TestBlockerIsTheMemberThatMustServeFirst(t *testing.T) {
	for name, test := range map[string]struct{ healthy, accepted, tasks, stop, want string }{
		"all serve":            {"db=3", "db=3", "db.1 db.2 db.3", "db.1", ""},
		"one failed":           {"db=3", "db=3", "db.1 db.2 db.3:failed", "db.1", "db.3"},
		"one rebooted":         {"db=3", "db=3", "db.1 db.2:unready db.3", "db.1", "db.2"},
		"one has no task":      {"db=3", "db=3", "db.1 db.2", "db.1", "db.3"},
		"itself unavailable":   {"db=3", "db=3", "db.1:starting db.2:failed db.3", "db.1", ""},
		"after an election":    {"db=3", "db=3", "db.1:silent db.2:silent db.3:silent", "db.1", "db.2"},
		"first deployment":     {"", "db=3", "db.1 db.2 db.3:failed", "db.1", "db.3"},
		"new group":            {"db=0", "db=3", "db.1 db.2", "db.1", "db.3"},
		"gap between slots":    {"db=2", "db=2", "db.1 db.2:stopped db.3", "db.1", ""},
		"dead member removed":  {"db=3", "db=2", "db.1 db.2 db.3:starting", "db.1", ""},
		"member is leaving":    {"db=3", "db=1", "db.1 db.2 db.3:draining", "db.2", "db.3"},
		"member is joining":    {"db=3", "db=4", "db.1 db.2 db.3 db.4:starting", "db.1", "db.4"},
		"member has yet to":    {"db=3", "db=4", "db.1 db.2 db.3", "db.1", ""},
		"first of two renames": {"a=1 b=1", "c=1 d=1", "a.1 b.1 c.1:prepared d.1:prepared", "a.1", ""},
		"second rename":        {"a=1 b=1", "c=1 d=1", "a.1:stopped b.1 c.1:prepared d.1:prepared", "b.1", "c.1"},
		"stop an owner":        {"a=1 vpn<- b=1", "a=1 vpn<- b=1", "a.1 vpn.1 b.1:failed", "vpn.1", "b.1"},
		"owner is down":        {"a=1 vpn<- b=1", "a=1 vpn<- b=1", "a.1 vpn.1:draining b.1", "b.1", "a.1"},
	} {
		stack := Stack{Record: swarm.StackRecord{Name: "shop"}, Healthy: revision(test.healthy), Accepted: revision(test.accepted), Tasks: tasks(test.tasks)}
		group, found := stack.GroupOf(replica(test.stop))
		blocker, blocked := group.Blocker(replica(test.stop), stack.Tasks, func(node swarm.NodeID) bool { return node == "up" })
		if !found || blocked != (test.want != "") || blocked && blocker != replica(test.want) {
			t.Errorf("%s: in a group: %t, blocker %v, want %q", name, found, blocker, test.want)
		}
	}
}

func TestGroupsFollowTheRevisionThatTheStackMovesTo(t *testing.T) {
	without := revision("db=3")
	without.Services[0].Quorum = ""
	bad := swarm.Rendered{Content: "bad"}
	for name, test := range map[string]struct {
		healthy, accepted *swarm.Stack
		record            swarm.StackRecord
		want              []int
	}{
		"key added":            {without, revision("db=3"), swarm.StackRecord{}, []int{3}},
		"key removed":          {revision("db=3"), without, swarm.StackRecord{}, nil},
		"scaled":               {revision("db=3"), revision("db=3"), swarm.StackRecord{Scale: map[string]int{"db": 5}}, []int{5}},
		"rolling back the key": {without, revision("db=5"), swarm.StackRecord{Rollout: swarm.Rollout{Phase: swarm.PhaseRollingBack}}, []int{3}},
		"rolling back to it":   {revision("db=3"), without, swarm.StackRecord{Rollout: swarm.Rollout{Phase: swarm.PhaseRollingBack}}, []int{3}},
		"rolled back":          {without, revision("db=3"), swarm.StackRecord{Rollout: swarm.Rollout{Phase: swarm.PhaseRolledBack}}, nil},
		"quarantined":          {revision("db=3"), without, swarm.StackRecord{Accepted: bad, Quarantine: []swarm.Quarantined{{Content: "bad"}}}, []int{3}},
		"suspended":            {revision("db=3"), without, swarm.StackRecord{Accepted: bad, Suspended: "by ana"}, []int{3}},
	} {
		var sizes []int
		for _, group := range (Stack{Record: test.record, Healthy: test.healthy, Accepted: test.accepted}).Groups() {
			sizes = append(sizes, len(group.Members))
		}
		if !slices.Equal(sizes, test.want) {
			t.Errorf("%s: got groups of %v members, want %v", name, sizes, test.want)
		}
	}
}
