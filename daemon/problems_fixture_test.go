package daemon

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// problemCluster is a cluster without problems, for a scenario to damage. It has the nodes w1 to w3 and the stack
// shop from the source apps: db.1 runs on w1 with the volume shop/data, and web.1 and web.2 run on w2 and w3.
type problemCluster struct {
	status.Snapshot
	content *swarm.Stack
}

var (
	firstCommit  = swarm.Rendered{Revision: "main@sha1:1111111", Content: "first"}
	secondCommit = swarm.Rendered{Revision: "main@sha1:2222222", Content: "second"}
)

func newProblemCluster(now time.Time) *problemCluster {
	data := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}}
	c := &problemCluster{content: &swarm.Stack{Name: "shop", Services: []swarm.Service{
		{Name: "db", Spec: "db", Mode: swarm.Replicated, Replicas: 1, Task: data},
		{Name: "web", Spec: "web", Mode: swarm.Replicated, Replicas: 2, Task: swarm.TaskSpec{Image: "web:1"}},
	}}}
	c.Now, c.NextRun = now, cron.Next
	c.Content = func(swarm.Digest) (*swarm.Stack, bool) { return c.content, true }
	deployed := c.ago(30 * 24 * time.Hour)
	for _, name := range []string{"w1", "w2", "w3"} {
		node := swarm.Node{ID: swarm.NodeID(name), State: swarm.NodeReady, Availability: swarm.NodeActive, Since: deployed}
		node.Description.Hostname = name
		c.Nodes = append(c.Nodes, node)
	}
	c.Sources = []swarm.Source{{ID: "apps", Approved: true}}
	c.Stacks = []swarm.StackRecord{{
		Name: "shop", Source: "apps", Head: firstCommit, Accepted: firstCommit, Healthy: firstCommit,
		Rollout: swarm.Rollout{ID: 1, To: firstCommit, Phase: swarm.PhaseHealthy, Began: deployed, Over: deployed},
		History: []swarm.Ended{{ID: 1, To: firstCommit, Phase: swarm.PhaseHealthy, Began: deployed, Over: deployed}},
	}}
	c.Volumes = []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Created: deployed}}
	c.Tasks = map[swarm.StackName][]swarm.Task{}
	c.addTask("db", 1, "w1", swarm.TaskHealthy, now.Sub(deployed))
	c.addTask("web", 1, "w2", swarm.TaskHealthy, now.Sub(deployed))
	c.addTask("web", 2, "w3", swarm.TaskHealthy, now.Sub(deployed))
	return c
}

func (c *problemCluster) ago(d time.Duration) time.Time { return c.Now.Add(-d) }
func (c *problemCluster) stack() *swarm.StackRecord     { return &c.Stacks[0] }
func (c *problemCluster) db() *swarm.Service            { return &c.content.Services[0] }
func (c *problemCluster) web() *swarm.Service           { return &c.content.Services[1] }
func (c *problemCluster) task(i int) *swarm.Task        { return &c.Tasks["shop"][i] }

// reports is the description of w1.
func (c *problemCluster) reports() *swarm.NodeDescription { return &c.Nodes[0].Description }

func (c *problemCluster) addTask(service string, slot int, node swarm.NodeID, state swarm.TaskState, age time.Duration) *swarm.Task {
	at, index := c.ago(age), len(c.Tasks["shop"])
	task := swarm.Task{
		ID: swarm.TaskID(fmt.Sprintf("shop/%s.%d.%d", service, slot, index)), Service: swarm.NewServiceID("shop", service), Slot: slot,
		Spec: swarm.Digest(service), Node: node, Desired: swarm.DesiredRun, Created: at, Status: swarm.TaskStatus{State: state, Since: at},
	}
	if state == swarm.TaskHealthy {
		task.Status.Healthy = at
	}
	c.Tasks["shop"] = append(c.Tasks["shop"], task)
	return c.task(index)
}

// lose marks the node with the given number as down.
func (c *problemCluster) lose(number int) *swarm.Node {
	node := &c.Nodes[number-1]
	node.State, node.Since = swarm.NodeDown, c.ago(time.Hour)
	return node
}

// push adds a commit that is not rolled out.
func (c *problemCluster) push(kind swarm.ProblemKind) *swarm.Problem {
	c.stack().Head, c.stack().Problem = secondCommit, &swarm.Problem{Kind: kind, Text: "why", Plan: "plan", Since: c.ago(time.Hour)}
	return c.stack().Problem
}

// roll adds a commit whose rollout is in the given phase.
func (c *problemCluster) roll(phase swarm.Phase) {
	r := c.stack()
	r.Head, r.Accepted = secondCommit, secondCommit
	r.Rollout = swarm.Rollout{ID: 2, From: firstCommit, To: secondCommit, Phase: phase, Began: c.ago(time.Hour), Why: "why"}
}

// backUp configures daily dumps, and adds one on w2.
func (c *problemCluster) backUp(age time.Duration) *swarm.Backup {
	c.db().Backup = &swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres, Schedule: "@daily"}
	at := c.ago(age)
	c.Backups = []swarm.Backup{{Volume: "shop/data", ID: swarm.NewBackupID(at), Service: "shop/db", From: "w1", Node: "w2", Began: at, Ended: at}}
	return &c.Backups[0]
}

// keepStandby configures a standby copy, and adds one on w3.
func (c *problemCluster) keepStandby(age time.Duration) {
	c.db().Standby = &swarm.StandbyPolicy{Interval: time.Minute}
	c.Volumes[0].Standby = swarm.StandbyCopy{Node: "w3", Taken: c.ago(age), Policy: *c.db().Standby}
}

// runCronJob adds a job that runs daily at midnight, and its last run.
func (c *problemCluster) runCronJob(state swarm.TaskState, age time.Duration) {
	next, _ := cron.Next("@daily", "", c.Now)
	c.stack().Due = map[string]swarm.Due{"tidy": {Schedule: swarm.Schedule{Line: "@daily"}, At: next}}
	c.addTask("tidy", 0, "w1", state, age).Run = &swarm.Run{Due: c.ago(age)}
}

// makeQuorumGroup turns web into a group of three, of which some have failed.
func (c *problemCluster) makeQuorumGroup(failed int) {
	c.web().Quorum, c.web().Replicas = "web", 3
	c.addTask("web", 3, "w1", swarm.TaskHealthy, time.Hour)
	for i := range failed {
		c.task(1 + i).Status.State = swarm.TaskFailed
	}
}

// addFloatingIP makes all nodes members that send the given report.
func (c *problemCluster) addFloatingIP(report swarm.FloatingIPReport) {
	c.FloatingIP.Address, report.Address, report.Role = "192.0.2.10", "192.0.2.10", swarm.FloatingIPStandby
	for i, node := range c.Nodes {
		c.FloatingIP.Members = append(c.FloatingIP.Members, swarm.FloatingIPMember{Node: node.ID, Eligible: true})
		c.FloatingIP.Voters = append(c.FloatingIP.Voters, node.ID)
		c.Nodes[i].Description.FloatingIP = new(report)
	}
}
