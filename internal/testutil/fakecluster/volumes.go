package fakecluster

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// LoseDatabase adds a stack whose volume, data, is on the last node, which is down. The first node
// has a standby copy of the given age.
func (c *Cluster) LoseDatabase(name swarm.StackName, age time.Duration) {
	policy := swarm.StandbyPolicy{Interval: time.Minute}
	db := swarm.Service{Name: "db", Mode: swarm.Replicated, Replicas: 1, Standby: &policy}
	db.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	rendered := swarm.Rendered{Content: c.put(swarm.Stack{Name: name, Services: []swarm.Service{db}})}
	c.update(func(s *state) {
		lost := &s.nodes[len(s.nodes)-1]
		lost.State, lost.Since = swarm.NodeDown, time.Now()
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Healthy = rendered, rendered, rendered
			r.Rollout = swarm.Rollout{ID: 1, To: rendered, Phase: swarm.PhaseHealthy}
		})
		s.volumes = append(slices.Clip(s.volumes), swarm.KeptVolume{
			ID: swarm.NewVolumeID(name, "data"), Node: lost.ID,
			Standby: swarm.StandbyCopy{Node: s.nodes[0].ID, Taken: time.Now().Add(-age), Policy: policy},
		})
	})
}
