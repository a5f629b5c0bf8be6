package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// About returns a snapshot whose page has only one stack, and lacks the problems that only concern others.
// Those others still count as causes and neighbors. An empty name selects all stacks.
func (s Snapshot) About(stack swarm.StackName) Snapshot {
	s.focus = stack
	return s
}

// examined returns the stacks whose problems are wanted.
func (s Snapshot) examined() []swarm.StackRecord { return s.inFocus(s.Stacks) }

func (s Snapshot) inFocus(records []swarm.StackRecord) []swarm.StackRecord {
	if s.focus == "" {
		return records
	}
	for i := range records {
		if records[i].Name == s.focus {
			return records[i : i+1]
		}
	}
	return nil
}

// examinedWithBorrowers is examined with the stacks that use a volume which the one in focus owns or uses. A problem
// of a shared volume is reported once, so all of them are needed to tell which stack reports it.
func (s Snapshot) examinedWithBorrowers() (records []swarm.StackRecord) {
	if s.focus == "" {
		return s.Stacks
	}
	record, _ := s.Record(s.focus)
	used := s.usedVolumes(&record)
	shared := func(id swarm.VolumeID) bool { return slices.Contains(used, id) || s.owner(id) == s.focus }
	hasVolumes := len(used) > 0 || slices.ContainsFunc(s.Volumes, func(v swarm.KeptVolume) bool { return shared(v.ID) })
	for i := range s.Stacks {
		if r := &s.Stacks[i]; r.Name == s.focus || hasVolumes && slices.ContainsFunc(s.usedVolumes(r), shared) {
			records = append(records, *r)
		}
	}
	return records
}

// usedVolumes returns the volumes that a stack mounts or backs up. While it gives one away, it no longer owns it.
func (s Snapshot) usedVolumes(r *swarm.StackRecord) (ids []swarm.VolumeID) {
	content, _ := s.ContentOf(Target(*r))
	if content == nil {
		return nil
	}
	for i := range content.Services {
		service := &content.Services[i]
		if ids = append(ids, ownership.MountedByReplicas(*r, *service)...); service.Backup != nil {
			ids = append(ids, swarm.NewVolumeID(r.Name, service.Backup.Volume))
		}
	}
	return ids
}
