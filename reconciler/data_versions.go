package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// DataVersions says which definitions of a stack's databases can run on their data; see internal/dbupgrade.
// A spec that is in neither list is of an unknown version, or no database.
type DataVersions struct {
	Fitting []swarm.Digest
	Refused map[swarm.Digest]string // why; package placement gives such a task no node

	Upgrading bool   // the rollout waits for a conversion that has been requested
	Failure   string // why the conversion that the last rollout needs will not happen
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

// wouldRepeatUpgrade reports whether the rollout needs a conversion that has failed or was undone, and would
// continue or begin again by itself. That includes a stack that is suspended or stopped, which may stay so for
// longer than the conversion is remembered.
func (s *situation) wouldRepeatUpgrade() bool {
	r, record := s.rollout, s.view.Record
	failed := s.view.Versions.Failure != "" && r.To.Content == record.Accepted.Content
	retries := !r.Again.IsZero() || r.Withdrawn
	return failed && (s.movesForward() || retries) && !record.Removing && s.corrupt() == ""
}

func (s *situation) movesForward() bool {
	return s.rollout.Phase == swarm.PhaseWaiting || s.rollout.Phase == swarm.PhaseProgressing
}

// failUpgrade quarantines the rollout's content, so that only a commit or `gitswarm retry` converts the data again.
func (s *step) failUpgrade() {
	r, why := &s.rollout, s.view.Versions.Failure
	r.Again, r.Withdrawn = time.Time{}, false
	if s.movesForward() {
		s.abort(why)
	} else {
		r.Why += "; " + why
		s.happened("rollout", nil, r.To.Revision.Short()+" is not retried automatically: "+why)
	}
	if r.Phase != swarm.PhaseRollingBack { // a rollback does so when it ends
		s.quarantine(false)
	}
}
