package manager

import (
	"cmp"

	"github.com/gitswarm/gitswarm/manager/status"
)

// plannedPorts returns the ports that a candidate opens and closes, compared with what runs.
func (c *candidate) plannedPorts() []status.PortChange {
	changes := status.PortChanges(cmp.Or(c.healthy, c.before), c.stack)
	for i := range changes {
		changes[i].Text = c.loaded.Hide(changes[i].Text)
	}
	return changes
}
