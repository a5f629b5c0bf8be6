package reconciler

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/swarm"
)

// keptFirst orders replicas by how long a smaller service keeps them. Interchangeable replicas go by their
// state and node (shrink). If they have an identity, the highest slots go whatever their state, so that
// 1..N remain: the others know them by these numbers.
func (s *situation) keptFirst(sv *service, replicas []*replica) []*replica {
	member := sv.want.Quorum != "" || sv.to != nil && sv.to.Quorum != ""
	if _, alone := sv.want.WritesAlone(); !member && (alone || !hasIdentity(sv.want)) {
		return s.shrink(sv, replicas)
	}
	slices.SortFunc(replicas, func(a, b *replica) int {
		return cmp.Or(cmp.Compare(number(s.vacated(a)), number(s.vacated(b))), byReplica(a, b))
	})
	return replicas
}

// hasIdentity reports whether a service's replicas differ by their data, or by what templates tell them.
func hasIdentity(def *swarm.Service) bool { return mountsVolume(def) || usesSlot(def.Task) }

func usesSlot(spec swarm.TaskSpec) bool {
	return spec.Templates && !reflect.DeepEqual(spec.For(swarm.TemplateValues{Slot: 1}), spec.For(swarm.TemplateValues{Slot: 2}))
}

// vacated reports whether a replica was scaled away earlier, and only its last task remains. Earlier
// releases left such gaps between slots, and closing one would replace a replica that runs.
func (s *situation) vacated(st *replica) bool {
	last := st.newest(func(t *task) bool { return t.Desired < swarm.DesiredRemove })
	return quorum.Vacates(s.view.Record, last.Task) && !st.any((*task).holding) && s.stoppedTask(st) == nil
}

// beganToLeave reports whether a replica that is not wanted has been asked to go. A member that has merely
// failed keeps its slot until its turn.
func (s *situation) beganToLeave(st *replica) bool {
	moves := s.rollout.Phase == swarm.PhaseWaiting && st.any((*task).holding) // the healthy revision still needs it
	if moves || st.any((*task).staying) || !st.any((*task).asked) {
		return false
	}
	return !st.service.inQuorum || st.tasks[len(st.tasks)-1].asked()
}

// leavesLater reports whether a member must let one with a higher slot or name leave first. Within a
// service that holds even for an unavailable member, or scaling up again would find a gap.
func (s *situation) leavesLater(st *replica) bool {
	sv := st.service
	if sv.inQuorum && slices.ContainsFunc(sv.extra, func(other *replica) bool { return other.slot > st.slot && other.any((*task).holding) }) {
		return true
	}
	// Removed services leave as a rollout ends, and not before their dependents.
	if sv.want != nil || s.rollout.Phase.Ended() || !st.any((*task).available) {
		return false
	}
	return slices.ContainsFunc(st.groups, func(g *quorumGroup) bool {
		return slices.ContainsFunc(g.replicas, func(other *replica) bool {
			return other.service.name > sv.name && other.service.want == nil && other.any((*task).holding) && !s.needed(other.service)
		})
	})
}
