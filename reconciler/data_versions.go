package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// DataVersions says which definitions of a stack's databases can run on their data; see internal/dbupgrade.
// A spec that is in neither list is of an unknown version, or no database.
type DataVersions struct {
	Fitting []swarm.Digest
	Refused map[swarm.Digest]string // why; package placement gives such a task no node

	Upgrading bool   // the rollout waits for a conversion that has been requested
	Failure   string // why the conversion that the rollout needs will not happen
}

// Refuse notes that a spec must not start.
func (d *DataVersions) Refuse(spec swarm.Digest, why string) {
	if d.Refused == nil {
		d.Refused = make(map[swarm.Digest]string)
	}
	d.Refused[spec] = why
}

// fittingInstead returns the service's other definition if that can run on its data, and def cannot.
func (s *situation) fittingInstead(sv *service, def *swarm.Service) *swarm.Service {
	if def == nil || s.view.Versions.Refused[def.Spec] == "" {
		return nil
	}
	for _, other := range []*swarm.Service{sv.to, sv.from} {
		if other != nil && slices.Contains(s.view.Versions.Fitting, other.Spec) {
			return other
		}
	}
	return nil
}

// staysUpgraded reports whether a service cannot roll back, because its data has the version of the new revision.
func (s *situation) staysUpgraded(sv *service) bool { return s.fittingInstead(sv, sv.from) != nil }

// upgradedNote returns what the reason for a rollback has to add about databases that do not go back.
func (s *situation) upgradedNote() (note string) {
	for _, sv := range s.services {
		if s.staysUpgraded(sv) {
			note += "; " + sv.name + " keeps its new version, because its data was upgraded"
		}
	}
	return note
}

// failUpgrade fails a rollout whose conversion has failed or was undone. It is never repeated automatically.
func (s *step) failUpgrade() {
	if s.abort(s.view.Versions.Failure) && s.rollout.Phase != swarm.PhaseRollingBack { // a rollback does so when it ends
		s.quarantine(false)
	}
}
