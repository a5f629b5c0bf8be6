package manager

import (
	"context"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/manager/internal/usagequery"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// lowMemoryLimits warns of each memory limit that a plan changes to less than a replica has used in the last week.
// The nodes are asked only if a limit changes.
func lowMemoryLimits(ctx context.Context, nodes usagequery.Streams, plan reconciler.View) (found []swarm.Finding) {
	var changed []swarm.Service
	for _, service := range plan.Accepted.Services {
		before, _ := plan.Previous.Service(service.Name)
		if limit := service.Task.Limits.Memory; limit > 0 && limit != before.Task.Limits.Memory {
			changed = append(changed, service)
		}
	}
	if len(changed) == 0 || plan.Previous == nil || nodes == nil {
		return nil
	}
	cluster := usagequery.Cluster{Streams: nodes, Nodes: plan.Nodes}
	peaks := cluster.MemoryPeaks(ctx, usagequery.StackOf(plan.Record, plan.Previous), time.Now())
	for _, service := range changed {
		if limit, peak := service.Task.Limits.Memory, peaks[service.Name]; limit < peak.Bytes {
			found = append(found, swarm.Finding{
				Rule: "services." + service.Name + ".deploy.resources.limits.memory", Class: swarm.Warned, Service: service.Name,
				Text: fmt.Sprintf("the memory limit of %s is below last week's peak: a replica of %s used %s on %s. "+
					"The kernel would kill it at that size. Use a limit such as %s",
					bytesize.Text(limit), service.Name, bytesize.Text(peak.Bytes), peak.At.UTC().Format("2 Jan at 15:04 UTC"),
					bytesize.Limit(peak.Bytes+peak.Bytes/4)),
			})
		}
	}
	return found
}

// placeMemoryLimit returns where a service sets its limit, with either of the two keys.
func (c *candidate) placeMemoryLimit(f swarm.Finding) (file string, line int) {
	if file, line = c.loaded.KeyPlace(f.Rule); file != "" {
		return file, line
	}
	return c.place(f.Service, "mem_limit")
}
