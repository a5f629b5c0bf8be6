package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxPlannedStop is how long a service may stay stopped for a backup, restore or move before that
// counts as an outage. A longer backup timeout extends it.
const maxPlannedStop = time.Hour

// onlyPlannedStops reports whether everything that a stack lacks is explained by a file backup,
// restore or move of a volume. That includes services that depend on the stopped ones.
func (s Snapshot) onlyPlannedStops(r swarm.StackRecord, stack Stack) bool {
	content, _ := s.ContentOf(Target(r))
	if content == nil {
		return false
	}
	var planned []string
	var others []swarm.Service
	for i, service := range content.Services {
		switch {
		case stack.Services[i].Runtime == RuntimeHealthy:
		case s.stoppedOnPurpose(r, service), s.restartsForRestore(swarm.NewServiceID(r.Name, service.Name)):
			planned = append(planned, service.Name)
		default:
			others = append(others, service)
		}
	}
	for {
		i := slices.IndexFunc(others, func(service swarm.Service) bool {
			return slices.ContainsFunc(service.DependsOn, func(d swarm.Dependency) bool { return slices.Contains(planned, d.Service) })
		})
		if i < 0 {
			return len(planned) > 0 && len(others) == 0
		}
		planned, others = append(planned, others[i].Name), slices.Delete(others, i, i+1)
	}
}

// stoppedOnPurpose reports whether each missing replica of a service with volumes was stopped by
// the cluster, and is waiting for its volume or starting again within its progress deadline.
func (s Snapshot) stoppedOnPurpose(r swarm.StackRecord, service swarm.Service) bool {
	ids := namedVolumes(r.Name, service, false)
	locked := slices.ContainsFunc(s.Volumes, func(v swarm.KeptVolume) bool {
		return slices.Contains(ids, v.ID) && s.holdOn(v).Exclusive
	})
	limit := maxPlannedStop
	if service.Backup != nil {
		limit = max(limit, service.Backup.Timeout)
	}
	planned := false
	for _, line := range byReplica(s.Tasks[r.Name], swarm.NewServiceID(r.Name, service.Name)) {
		next := line[len(line)-1]
		if serves(next) && s.there(next.Node) || next.Desired == swarm.DesiredRemove {
			continue
		}
		stopped := next
		if next.Excused == "" {
			if len(line) < 2 || !next.Status.State.Live() || !next.Status.Healthy.IsZero() {
				return false
			}
			stopped = line[len(line)-2]
		}
		waiting := locked && s.there(stopped.Node) && s.Now.Sub(stopped.DesiredAt) < limit
		starting := next.Excused == "" && s.there(next.Node) && s.Now.Sub(next.Status.Since) < cmp.Or(service.Deadline, defaultDeadline)
		// A task that had ended was not lost with its node: a drained node is often shut down next.
		lost := stopped.Status.State == swarm.TaskLost || stopped.Status.State.Live() && !s.there(stopped.Node)
		if stopped.Excused == "" || lost || !waiting && !starting {
			return false
		}
		planned = true
	}
	return planned && len(ids) > 0
}

// restartsForRestore reports whether a restore has stopped a service for its switch, and still waits for it.
func (s Snapshot) restartsForRestore(id swarm.ServiceID) bool {
	return slices.ContainsFunc(s.Restores, func(r swarm.Restore) bool {
		switches := r.Phase == swarm.RestoreSwitching && s.there(r.To) || r.Phase == swarm.RestoreResuming
		upgrades := r.Staging.UpgradeTo != "" && r.Phase >= swarm.RestoreHolding && r.Phase <= swarm.RestoreResuming
		return (switches || upgrades) && slices.Contains(r.Staging.Clients.List(), id) || upgrades && id == r.Service
	})
}
