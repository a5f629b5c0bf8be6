package dns

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// Changes caches the difference between two lists of services, so that it is computed once for all
// zones built from them.
type Changes struct{ old, now, removed, added []swarm.AssignedService }

// Of compares two lists of services and returns the services that were removed and added. A
// modified service appears in both results. The lists must be sorted by ID and must not be modified
// afterwards.
func (t *Changes) Of(old, now []swarm.AssignedService) (removed, added []swarm.AssignedService) {
	if len(old) == 0 {
		return nil, now
	}
	if !persistent.Same(t.old, old) || !persistent.Same(t.now, now) {
		t.old, t.now = old, now
		t.removed, t.added = persistent.Changed(old, now, compareID, sameNames)
	}
	return t.removed, t.added
}

// ByID returns the services sorted by ID.
func ByID(services []swarm.AssignedService) []swarm.AssignedService {
	return persistent.Sorted(services, compareID)
}

func compareID(a, b swarm.AssignedService) int { return cmp.Compare(a.ID, b.ID) }

// sameNames reports whether two versions of a service produce the same DNS records.
func sameNames(a, b swarm.AssignedService) bool {
	return a.Mode == b.Mode && slices.Equal(a.VIPs, b.VIPs) && slices.Equal(a.Aliases, b.Aliases) && slices.Equal(a.PortNames, b.PortNames) &&
		slices.EqualFunc(a.Backends, b.Backends, sameTaskNames) && slices.EqualFunc(a.Named, b.Named, sameTaskNames) &&
		readinessOf(a) == readinessOf(b)
}

func sameTaskNames(a, b swarm.Backend) bool {
	return a.Task == b.Task && a.Slot == b.Slot && a.Node == b.Node && a.Hostname == b.Hostname &&
		slices.Equal(a.Addresses, b.Addresses)
}

// taskSet selects tasks of a service. The nil set selects all of them.
type taskSet map[swarm.TaskID]bool

func (s taskSet) has(task swarm.TaskID) bool { return s == nil || s[task] }

// changedTasks returns the tasks whose DNS records may differ between two versions of a service.
func changedTasks(old, now swarm.AssignedService) taskSet {
	if !slices.Equal(old.PortNames, now.PortNames) {
		return nil
	}
	byTask := func(a, b swarm.Backend) int { return cmp.Compare(a.Task, b.Task) }
	left, joined := persistent.Changed(old.Backends, now.Backends, byTask, sameTaskNames)
	unnamed, named := persistent.Changed(old.Named, now.Named, byTask, sameTaskNames)
	tasks, addresses := taskSet{}, map[string]bool{}
	for _, b := range slices.Concat(left, joined, unnamed, named) {
		tasks[b.Task] = true
		for _, a := range b.Addresses {
			addresses[a.IP] = true
		}
	}
	// Tasks with the same static address share its PTR record.
	for _, list := range [][]swarm.Backend{now.Backends, now.Named} {
		for _, b := range list {
			if slices.ContainsFunc(b.Addresses, func(a swarm.Address) bool { return addresses[a.IP] }) {
				tasks[b.Task] = true
			}
		}
	}
	return tasks
}

// Merge applies removals and additions to a list of services and returns the result, sorted by ID.
// It may modify the original list in place: typically only one service out of thousands changes,
// and its entry can be overwritten.
func Merge(old []swarm.AssignedService, removedIDs map[swarm.ServiceID]bool, added []swarm.AssignedService) ([]swarm.AssignedService, *Changes) {
	t := &Changes{old: old, now: old, added: added}
	if len(removedIDs) == len(added) && !slices.ContainsFunc(added, func(s swarm.AssignedService) bool { return !removedIDs[s.ID] }) {
		for _, s := range added {
			if at, found := slices.BinarySearchFunc(old, s, compareID); found {
				t.removed, old[at] = append(t.removed, old[at]), s
			}
		}
		return old, t
	}

	t.now = make([]swarm.AssignedService, 0, len(old)+len(added))
	pending := added
	for _, s := range old {
		if removedIDs[s.ID] {
			t.removed = append(t.removed, s)
			continue
		}
		for len(pending) > 0 && pending[0].ID < s.ID {
			t.now, pending = append(t.now, pending[0]), pending[1:]
		}
		t.now = append(t.now, s)
	}
	t.now = append(t.now, pending...)
	return t.now, t
}
