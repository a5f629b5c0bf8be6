package status

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Condition is a machine-readable problem of a service, exported as a metric.
// docs/guides/monitoring.md lists the reasons.
type Condition struct {
	Service swarm.ServiceID
	Reason  string
}

var cronReasons = map[CronState]string{
	CronFailed: "cron_failed", CronHung: "cron_overdue", CronLate: "cron_overdue", CronBlocked: "cron_overdue",
}

// Conditions returns the conditions of all services except previews, sorted and without duplicates.
func (s Snapshot) Conditions() []Condition {
	s, _ = s.split()
	var found []Condition
	for _, node := range s.Nodes {
		if node.State == swarm.NodeDown {
			continue
		}
		for _, id := range node.Description.Unserved.Services {
			found = append(found, Condition{id, "unserved"})
		}
	}
	for _, volume := range s.Volumes {
		if volume.Fault == "" || volume.Moved() {
			continue
		}
		for _, id := range s.references().Services(volume.ID) {
			found = append(found, Condition{id, "volume_" + string(volume.Fault)})
		}
	}
	for _, risk := range s.risks() {
		for _, id := range risk.services {
			found = append(found, Condition{id, risk.reason})
		}
	}
	production := make(map[swarm.StackName]bool, len(s.Stacks))
	for _, r := range s.Stacks {
		production[r.Name] = true
		for _, job := range s.CronJobs(r) {
			if reason := cronReasons[job.State]; reason != "" {
				found = append(found, Condition{job.Service, reason})
			}
		}
		for _, task := range s.Tasks[r.Name] {
			if awaitsWriter(task, s.Tasks[r.Name]) {
				found = append(found, Condition{task.Service, "awaiting_writer"})
			}
		}
	}
	found = slices.DeleteFunc(found, func(c Condition) bool { return !production[c.Service.Stack()] })
	slices.SortFunc(found, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(found)
}

// awaitsWriter reports whether a single-writer task cannot start because an older task is still
// live. The older task either belongs to the same replica or is a single-writer task that is being
// removed.
//
// Only a prepared or unscheduled task counts as waiting. A task that is still pulling its image
// does not.
func awaitsWriter(task swarm.Task, stack []swarm.Task) bool {
	ready := task.Status.State == swarm.TaskPrepared || task.Node == "" && task.Status.State.Live()
	if !task.Exclusive || !ready || task.Desired > swarm.DesiredRun {
		return false
	}
	return slices.ContainsFunc(stack, func(other swarm.Task) bool {
		precedes := other.Replica() == task.Replica() || other.Exclusive && other.Desired == swarm.DesiredRemove
		return precedes && other.Run == nil && other.Status.State.Live() && other.Created.Before(task.Created)
	})
}
