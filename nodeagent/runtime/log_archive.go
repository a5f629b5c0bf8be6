package runtime

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/containerd/containerd/v2/core/containers"

	"github.com/gitswarm/gitswarm/nodeagent/internal/logstore"
	"github.com/gitswarm/gitswarm/swarm"
)

// SearchLogs calls emit for the lines that a query asks for, whether or not their containers still
// exist, in the order of their times. It does not follow. A line's Text is valid until emit returns.
func (r *Runtime) SearchLogs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	for _, id := range query.Tasks {
		if l, err := r.alive(id); err == nil && l.over() { // its shim may still be writing the last lines
			if err := l.awaitCleanup(ctx); err != nil {
				return err
			}
		}
	}
	return r.logs.Read(ctx, query, emit)
}

// RelabelLog records the service and the owner that a task's log has now. It does not block.
func (r *Runtime) RelabelLog(task swarm.AssignedTask) { r.logs.Relabel(task) }

func newLogOrigin(c Container, created time.Time) logstore.Origin {
	return logstore.Origin{
		Task: c.ID, Created: created.UTC(), Service: c.Service, Slot: c.Slot, Revision: c.Revision,
		Owner:  cmp.Or(c.LogOwner, swarm.StackRecord{Name: c.Service.Stack()}.LogOwner()),
		Capped: c.Spec.Logging.Size > 0 || c.Spec.Logging.Files > 0,
	}
}

func encodeLogOrigin(origin logstore.Origin) string {
	data, _ := json.Marshal(origin) // cannot fail for these field types
	return string(data)
}

// logOriginOf reads the origin of a container's log from its record.
func logOriginOf(record containers.Container) (origin logstore.Origin) {
	if json.Unmarshal([]byte(record.Labels[logLabel]), &origin) == nil {
		return origin
	}
	// An earlier release has created the container. The record does not say whether the service limits
	// its log, so the log keeps the limits that it has.
	slot, _ := strconv.Atoi(record.Labels[slotLabel]) // the runtime wrote this label
	c := Container{ID: swarm.TaskID(record.Labels[taskLabel]), Service: swarm.ServiceID(record.Labels[serviceLabel]), Slot: slot}
	origin = newLogOrigin(c, record.CreatedAt)
	origin.Capped = true
	return origin
}
