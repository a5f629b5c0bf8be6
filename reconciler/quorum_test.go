package reconciler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// groupOf returns the quorum group that both the rollout's target and the healthy revision, where they
// have the service, put it in.
func (c *cluster) groupOf(name string) (group string) {
	for _, r := range []swarm.Rendered{c.record.Healthy, c.record.Rollout.To, c.record.Accepted} {
		if service, known := c.contents[r.Content].Service(name); known {
			if service.Quorum == "" {
				return ""
			}
			// The reconciler sees no superseded content, and an accepted one only once its rollout begins.
			if r.Content == c.record.Healthy.Content || r.Content == c.record.Accepted.Content && r.Content == c.record.Rollout.To.Content {
				group = service.Quorum
			}
		}
	}
	return group
}

// established returns the slots of a group that every revision in play asks for.
func (c *cluster) established(group string) (members []string) {
	healthy := c.contents[c.record.Healthy.Content]
	if healthy == nil {
		return nil
	}
	for _, service := range healthy.Services {
		count := service.Replicas
		for _, r := range []swarm.Rendered{c.record.Healthy, c.record.Rollout.To, c.record.Accepted} {
			other, known := c.contents[r.Content].Service(service.Name)
			if scale, scaled := c.record.Scale[service.Name]; scaled && known {
				other.Replicas = scale
			}
			count = min(count, other.Replicas)
		}
		var slots []int // those with tasks, which need not be 1..N
		for _, t := range c.tasks {
			if t.Service.Name() == service.Name && t.Slot > 0 && t.Desired < swarm.DesiredRemove {
				slots = append(slots, t.Slot)
			}
		}
		slots = slices.Compact(slices.Sorted(slices.Values(slots)))
		for i := 0; i < min(count, len(slots)) && c.groupOf(service.Name) == group; i++ {
			members = append(members, swarm.SlotName(service.Name, slots[i]))
		}
	}
	return members
}

// watchBudget checks a decision without the help of package quorum: it stops at most one serving member
// of a group, and only while the others serve and none is stopping. No member gets a second container.
func (c *cluster) watchBudget(d swarm.Decision) {
	if c.record.Leaves() || c.record.IsStopped() || c.record.IsIdle() {
		return
	}
	serves := func(t *swarm.Task) bool {
		node := c.nodes[t.Node]
		return t.Status.State == swarm.TaskHealthy && t.Desired == swarm.DesiredRun && !t.Reloads() && node != nil && node.State != swarm.NodeDown
	}
	tasks := slices.Collect(maps.Values(c.tasks))
	stopped := map[string]string{}
	for _, desire := range d.Desire {
		t := c.tasks[desire.Task]
		group := c.groupOf(t.Service.Name())
		if group == "" || t.Slot == 0 {
			continue
		}
		sibling := func(o *swarm.Task) bool {
			return o != t && o.Replica() == t.Replica() && o.Status.State.Running() && !c.unreachable(o)
		}
		if desire.Desired == swarm.DesiredRun && t.Desired < swarm.DesiredRun && slices.ContainsFunc(tasks, sibling) {
			c.broke("%s is asked to run beside another container of its member", c.names[t.ID])
		}
		if !serves(t) || desire.Desired == swarm.DesiredRun && desire.Reload == nil ||
			slices.ContainsFunc(tasks, func(o *swarm.Task) bool { return sibling(o) && serves(o) }) {
			continue
		}
		if other := stopped[group]; other != "" && other != replicaName(*t) {
			c.broke("%s and %s stop together", other, c.names[t.ID])
		}
		stopped[group] = replicaName(*t)
		for _, member := range c.established(group) {
			if !slices.ContainsFunc(tasks, func(o *swarm.Task) bool { return replicaName(*o) == member && serves(o) }) {
				c.broke("%s stops while %s does not serve", c.names[t.ID], member)
			}
		}
	}
}

// drawGroup draws a stack in which every service but the outsider is a member of one group.
func drawGroup(t *rapid.T, version int, outsider string) *swarm.Stack {
	stack := drawStack(t, version)
	for i := range stack.Services {
		service := &stack.Services[i]
		if service.Name != outsider {
			service.Mode, service.Quorum, service.RollbackGroup = swarm.Replicated, "q", ""
			service.Restart.Condition, service.Restart.MaxAttempts, service.MaxPerNode = swarm.RestartAny, 0, 0
		}
		if len(service.Task.Mounts) > 0 { // members that hand over data must stop together
			service.Task.Mounts[0].Source += service.Name
			service.Spec = swarm.Digest(fmt.Sprintf("%+v", service.Task))
		}
		for j, dependency := range service.DependsOn {
			if other, _ := stack.Service(dependency.Service); other.Quorum != "" && dependency.Condition == swarm.ServiceCompleted {
				service.DependsOn[j].Condition = swarm.ServiceHealthy
			}
		}
	}
	return stack
}

// TestQuorumGroupKeepsItsBudgetAndNeverDeadlocks plays random commits, images, operators and nodes. Then
// it repairs the nodes and pushes a good commit, which must become healthy whatever was left behind.
func TestQuorumGroupKeepsItsBudgetAndNeverDeadlocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster("n1", "n2", "n3")
		c.acts, c.observe = drawActs(t, 4, false), watchRules()
		outsider := rapid.SampledFrom([]string{"", "b"}).Draw(t, "outsider")
		draw := func(t *rapid.T, version int) *swarm.Stack { return drawGroup(t, version, outsider) }
		c.accept("v1", draw(t, 1))
		c.run(time.Duration(rapid.IntRange(0, 30).Draw(t, "begin"))*time.Second, nil)
		for i := range rapid.IntRange(1, 8).Draw(t, "actions") {
			disturbWith(t, c, i, draw)
			c.run(time.Duration(rapid.IntRange(0, 20).Draw(t, "pause"))*time.Second, nil)
		}

		for _, node := range c.nodes {
			node.State, node.Availability, node.Since = swarm.NodeReady, swarm.NodeActive, c.now
		}
		c.record.Suspended, c.obstacles = "", nil
		clear(c.tight)
		good := draw(t, 1)
		for i := range good.Services {
			service := &good.Services[i]
			service.Task.Image, service.MaxPerNode = strings.Replace(service.Task.Image, ":1", ":good", 1), 0
			service.Spec = swarm.Digest(fmt.Sprintf("%+v", service.Task))
		}
		c.say("> accept good")
		c.accept("good", good)
		c.run(2*time.Hour, c.over)
		if r := c.record.Rollout; c.problem == "" && (!c.over() || r.Phase != swarm.PhaseHealthy) {
			c.broke("rollout %d is %s: %s", r.ID, r.Phase, r.Why)
		}
		if c.problem != "" {
			t.Fatalf("%s\n%s\n%s", c.problem, describe(c), c.out.String())
		}
	})
}
