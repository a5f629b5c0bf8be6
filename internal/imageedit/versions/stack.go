package versions

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Author is the author name of the cluster's commits.
const Author = "gitswarm"

// Stack holds the update state of a stack while it is evaluated.
type Stack struct {
	Record   swarm.StackRecord
	Running  *swarm.Stack // content of Record.Healthy
	Services []*Service   // those with an update policy or with rejected versions
}

// FromRegistry reports whether a service has an image of its own that a registry provides.
func FromRegistry(service swarm.Service) bool {
	return service.Build == nil && service.PreStart == nil && !swarm.IsClusterImage(service.Task.Image)
}

// Tracked reports whether the cluster updates a service's image.
func Tracked(service swarm.Service) bool {
	return service.ImageUpdate.Track != "" && FromRegistry(service)
}

// NewStack combines a stack's stored state with the content of its newest commit.
func NewStack(record swarm.StackRecord, head, running *swarm.Stack) *Stack {
	stack := &Stack{Record: record, Running: running}
	for _, spec := range head.Services {
		var stored swarm.ServiceUpdates
		if at := slices.IndexFunc(record.Updates.Services, func(u swarm.ServiceUpdates) bool { return u.Service == spec.Name }); at >= 0 {
			stored = record.Updates.Services[at]
		}
		if Tracked(spec) || FromRegistry(spec) && len(stored.Rejected) > 0 {
			stack.Services = append(stack.Services, newService(spec, stored))
		}
	}
	return stack
}

// State returns the state to store.
func (k *Stack) State(now time.Time) (all []swarm.ServiceUpdates) {
	for _, s := range k.Services {
		s.prune(now)
		state := s.ServiceUpdates
		state.Newer, state.Rejected = slices.Clone(s.Newer), slices.Clone(s.Rejected)
		all = append(all, state)
	}
	return all
}

// NoteRollback rejects the images that quarantined content changed. The before argument is the
// content that ran when it was deployed. All changed images are rejected, because the service that
// failed need not be the one at fault.
func (k *Stack) NoteRollback(failed, before *swarm.Stack) {
	for _, s := range k.Services {
		bad, found := failed.Service(s.Service)
		old, existed := before.Service(s.Service)
		running, _ := k.Running.Service(s.Service)
		ref, digest := ParseReference(bad.Task.Image), bad.Image.Manifest
		if found && existed && ref.Name == s.Ref.Name && digest != old.Image.Manifest && digest != running.Image.Manifest {
			s.reject(ref.Tag, digest, swarm.RejectRolledBack)
		}
	}
}

// Rollbacks returns the arguments for NoteRollback as pairs of content digests.
func Rollbacks(record swarm.StackRecord) (pairs [][2]swarm.Digest) {
	for i, ended := range record.History {
		if !quarantined(record, ended.To.Content) {
			continue
		}
		before, earlier := record.Healthy.Content, record.History[i+1:]
		if at := slices.IndexFunc(earlier, func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy }); at >= 0 {
			before = earlier[at].To.Content
		}
		pairs = append(pairs, [2]swarm.Digest{ended.To.Content, before})
	}
	return pairs
}

func quarantined(record swarm.StackRecord, content swarm.Digest) bool {
	return slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
}

// Decline rejects the versions of a pull request that a person closed.
func (k *Stack) Decline(changes []swarm.ImageChange) {
	for _, s := range k.Services {
		for _, c := range changes {
			if ref := ParseReference(c.To); c.Service == s.Service && ref.Name == s.Ref.Name && !c.Revert {
				s.reject(ref.Tag, ref.Digest, swarm.RejectDeclined)
			}
		}
	}
}

// Settled reports whether updates may be proposed: the newest commit runs, or it was rolled back
// after changing a tracked image. On top of any other commit, an update could fail through no fault
// of its own and would then be rejected for good.
func (k *Stack) Settled() bool {
	r := k.Record
	if r.Frozen() || r.Applied != nil || r.Accepted.Content != r.Healthy.Content && !quarantined(r, r.Accepted.Content) ||
		r.Rollout.Phase != swarm.PhaseHealthy && r.Rollout.Phase != swarm.PhaseRolledBack {
		return false
	}
	return r.Head.Content == r.Healthy.Content || quarantined(r, r.Head.Content) && len(k.reverts()) > 0
}

// reverts returns the changes that make git name the running images again after a rollback.
func (k *Stack) reverts() (changes []swarm.ImageChange) {
	for _, s := range k.Services {
		if running, found := k.Running.Service(s.Service); found && s.Policy.Track != "" && running.Task.Image != s.Image {
			changes = append(changes, swarm.ImageChange{Service: s.Service, From: s.Image, To: running.Task.Image, Revert: true})
		}
	}
	return changes
}

// Changes divides the chosen versions, keyed by service, into a direct commit and a pull request.
// After a rollback, each also reverts the failed images that it does not update, or it would fail
// again. A person's commit that was rolled back is never deployed again without a review.
func (k *Stack) Changes(chosen map[string]swarm.ImageVersion) (direct, reviewed []swarm.ImageChange) {
	reverts := k.reverts()
	mayCommit := len(reverts) == 0 || k.Record.Head.Author == Author
	for _, s := range k.Services {
		v, found := chosen[s.Service]
		c := swarm.ImageChange{Service: s.Service, From: s.Image, To: s.Ref.With(v.Tag, v.Digest)}
		switch {
		case !found:
		case s.Policy.Commit && mayCommit:
			direct = append(direct, c)
		default:
			reviewed = append(reviewed, c)
		}
	}
	return withReverts(direct, reverts), withReverts(reviewed, reverts)
}

func withReverts(changes, reverts []swarm.ImageChange) []swarm.ImageChange {
	if len(changes) == 0 {
		return nil
	}
	all := slices.Concat(changes, reverts)
	slices.SortStableFunc(all, func(a, b swarm.ImageChange) int { return cmp.Compare(a.Service, b.Service) })
	return slices.CompactFunc(all, func(a, b swarm.ImageChange) bool { return a.Service == b.Service })
}
