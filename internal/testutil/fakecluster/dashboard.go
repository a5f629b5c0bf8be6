package fakecluster

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// Connect turns a stack with the services web and db into a site: web gets a route for host, every
// other service depends on db, and db gets a volume on the node of its task.
func (c *Cluster) Connect(name swarm.StackName, host string) {
	c.editContent(name, func(content *swarm.Stack) {
		for i := range content.Services {
			service := &content.Services[i]
			switch service.Name {
			case "db":
				service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
				continue
			case "web":
				service.Routes = []swarm.Route{{Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}, TLS: true, Port: 8080}}
			}
			service.DependsOn = []swarm.Dependency{{Service: "db"}}
		}
	})
	c.update(func(s *state) {
		for _, task := range s.tasks[name] {
			if task.Service.Name() == "db" {
				s.volumes = append(slices.Clip(s.volumes), swarm.KeptVolume{ID: swarm.NewVolumeID(name, "data"), Node: task.Node})
			}
		}
	})
}

// editContent changes what a healthy stack runs, without a rollout.
func (c *Cluster) editContent(name swarm.StackName, edit func(*swarm.Stack)) {
	record, _ := c.view().Stack(name)
	to := record.Healthy
	content := c.contentOf(to.Content)
	edit(&content)
	to.Content = c.put(content)
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) { r.Head, r.Accepted, r.Healthy, r.Rollout.To = to, to, to, to })
	})
}

// Stage moves a stack to a second source, whose environment is staging.
func (c *Cluster) Stage(name swarm.StackName) {
	c.update(func(s *state) { s.updateStack(name, func(r *swarm.StackRecord) { r.Source = stagingSource }) })
}

const stagingSource = swarm.SourceID("src-85d9362f")

// withStaging adds the second source if a stack uses it.
func (v view) withStaging(first swarm.Source) []swarm.Source {
	if !slices.ContainsFunc(v.stacks, func(r swarm.StackRecord) bool { return r.Source == stagingSource }) {
		return []swarm.Source{first}
	}
	second := first
	first.Environment, second.ID, second.Environment = "production", stagingSource, "staging"
	return []swarm.Source{first, second}
}

// UsageHistories returns oscillating usage for each ready node. Services named web receive requests.
func (c manager) UsageHistories(_ context.Context, nodes []swarm.Node, query usage.Query) []usage.History {
	histories := make([]usage.History, len(nodes))
	tasks := c.view().tasks[swarm.StackName(query.Stack)]
	for i, node := range nodes {
		if query.Paths != nil {
			histories[i].Paths = pathsOf(node, *query.Paths)
			continue
		}
		if query.Range != nil {
			histories[i].Report = c.view().report(node, *query.Range)
			continue
		}
		histories[i].Bounds = []time.Duration{25 * time.Millisecond, 100 * time.Millisecond}
		for age := 0; age < query.Samples && node.State == swarm.NodeReady; age++ {
			load := 100 + int64(25*math.Sin(float64(age)/11)+12*math.Sin(float64(age*age*(i+1))))
			sample := usage.Sample{Elapsed: usage.Interval, Host: usage.Host{
				Busy: load, Idle: 300 + 70*int64(i), Memory: uint64(8+i%9) << 30, MemoryTotal: 32 << 30, Disk: 120 << 30, DiskTotal: 200 << 30,
			}}
			for _, task := range tasks {
				service := usage.Service{ID: string(task.Service), CPU: time.Duration(load) * 12 * time.Millisecond, Memory: (400 + load) << 18, Received: load << 10, Sent: load << 12}
				if task.Service.Name() == "web" {
					service.Requests, service.Errors, service.Durations = uint64(load)*3, uint64(load/130), []uint64{180, uint64(load) - 60}
				}
				if task.Node == node.ID {
					sample.Services = append(sample.Services, service)
				}
			}
			histories[i].Samples = append(histories[i].Samples, sample)
		}
	}
	return histories
}
