package logstore

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// selection decides which logs a query asks for.
type selection struct {
	swarm.LogQuery
	listed map[swarm.TaskID]bool // LogQuery.Tasks
}

func newSelection(query swarm.LogQuery) selection {
	sel := selection{query, make(map[swarm.TaskID]bool, len(query.Tasks))}
	for _, task := range query.Tasks {
		sel.listed[task] = true
	}
	return sel
}

// includes reports whether the query asks for a container's log.
func (sel selection) includes(o Origin) bool {
	if sel.listed[o.Task] {
		return true
	}
	if branch := sel.Revision.Branch(); branch != "" && branch != o.Revision.Branch() ||
		!strings.HasPrefix(o.Revision.Commit(), sel.Revision.Commit()) {
		return false
	}
	return slices.ContainsFunc(sel.Stacks, func(s swarm.LogSelector) bool {
		return ofStack(s, o) && (ofTask(s, o) || ofService(s, o) && (s.Slot == 0 || s.Slot == o.Slot))
	})
}

// includesService reports whether the query asks for any logs of a service.
func (sel selection) includesService(o Origin) bool {
	return slices.ContainsFunc(sel.Stacks, func(s swarm.LogSelector) bool { return ofStack(s, o) && ofService(s, o) })
}

func ofStack(s swarm.LogSelector, o Origin) bool {
	return s.Key != "" && s.Key == o.Owner.Key ||
		s.Stack == o.Service.Stack() && (s.AnySource || slices.Contains(s.Sources, o.Owner.Source))
}

// ofTask ignores the stack in the IDs, because a task keeps its ID when its stack is renamed.
func ofTask(s swarm.LogSelector, o Origin) bool {
	_, name, _ := strings.Cut(string(o.Task), "/")
	return strings.HasSuffix(string(s.Task), "/"+name)
}

func ofService(s swarm.LogSelector, o Origin) bool {
	return s.Service == "" || s.Service == o.Service.Name()
}

// snapshot is what the node has of the selected logs at one moment.
type snapshot struct {
	logs       [][]*segment // of one task each, oldest segment first
	tombstones map[serviceKey]*segment
	live       []*segment // to be closed
}

// snapshot opens the shims' files before it lists the archive. A file that is archived meanwhile is
// thus found twice, and never missed.
func (s *Store) snapshot(sel selection) (*snapshot, error) {
	s.load()
	snap := &snapshot{tombstones: make(map[serviceKey]*segment)}
	for _, c := range s.tracked() {
		if err := s.openLive(snap, c, sel); err != nil {
			snap.close()
			return nil, err
		}
	}

	byTask := make(map[swarm.TaskID][]*segment)
	s.mu.Lock()
	for key, svc := range s.services {
		if svc.tombstone != nil {
			snap.tombstones[key] = svc.tombstone
		}
		for _, seg := range svc.segments {
			if sel.includes(seg.Origin) {
				byTask[seg.Task] = append(byTask[seg.Task], seg)
			}
		}
	}
	s.mu.Unlock()
	for _, seg := range snap.live {
		byTask[seg.Task] = append(byTask[seg.Task], seg)
	}
	for _, task := range slices.Sorted(maps.Keys(byTask)) {
		log := byTask[task]
		slices.SortStableFunc(log, func(a, b *segment) int { return cmp.Or(a.Created.Compare(b.Created), a.Number-b.Number) })
		snap.logs = append(snap.logs, slices.CompactFunc(log, func(a, b *segment) bool { return a.path == b.path }))
	}
	return snap, nil
}

// openLive adds the files of a container to snap if the query asks for them.
func (s *Store) openLive(snap *snapshot, c *container, sel selection) error {
	s.mu.Lock()
	origin := c.origin
	s.mu.Unlock()
	if !sel.includes(origin) {
		return nil
	}
	files, err := tasklog.Files(c.dir)
	if err != nil {
		return err
	}
	for _, file := range files {
		f, err := os.Open(file.Path)
		if os.IsNotExist(err) { // rotated away
			continue
		}
		if err != nil {
			return err
		}
		if seg, ok := s.describe(c, heldFile{f, file.Number}); ok {
			seg.live, snap.live = f, append(snap.live, seg)
		} else {
			f.Close()
		}
	}
	s.flush(c) // the shim may have deleted these
	return nil
}

func (snap *snapshot) close() {
	for _, seg := range snap.live {
		seg.live.Close()
	}
}

// gaps returns the ranges in which selected lines were removed.
func (snap *snapshot) gaps(sel selection) (gaps []swarm.LogGap) {
	for _, t := range slices.SortedFunc(maps.Values(snap.tombstones), compareLast) {
		if sel.includesService(t.Origin) {
			gaps = append(gaps, swarm.LogGap{Service: t.Service, Reason: t.Removed, From: t.First, To: t.Last})
		}
	}
	for _, log := range snap.logs {
		for i, seg := range log {
			previous, from := 0, seg.Created
			if i > 0 && log[i-1].Created.Equal(seg.Created) {
				previous, from = log[i-1].Number, log[i-1].Last
			}
			t := snap.tombstones[serviceKey{seg.Owner, seg.Service}]
			if seg.Number > previous+1 && (t == nil || t.Last.Before(from)) {
				gaps = append(gaps, swarm.LogGap{Service: seg.Service, Reason: swarm.LogRotated, From: from, To: seg.First})
			}
		}
	}
	return gaps
}
