package previews

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Watch decides which previews to stop because they are idle (scale to zero). It tracks the time
// of each preview's last activity. Activity is an HTTP request or a change to one of the preview's
// stacks.
//
// The idle time of a preview starts at zero when the Watch first sees it, so a new leader never
// stops a preview early.
type Watch struct{ activity map[previewID]lastActivity }

type previewID struct {
	source swarm.SourceID
	name   string
}

type lastActivity struct {
	last    time.Time
	version uint64 // highest stack version, to detect changes
}

// Due returns the previews that may have reached their idle timeout. Each result lists only the
// stacks that are running. The caller must then get the time of the last request from the
// nodes and call Stops.
//
// A preview stays active while the busy callback returns true for any of its stacks. A stack
// without routes receives no requests, so it is not listed.
func (w *Watch) Due(stacks []swarm.StackRecord, routed, busy func(swarm.StackName) bool, now time.Time) (due []Group) {
	activity := map[previewID]lastActivity{}
	for _, preview := range All(stacks) {
		id := previewID{preview.Source, preview.Name}
		last, seen := w.activity[id]
		version := uint64(0)
		for _, record := range preview.Stacks {
			version = max(version, record.Version)
		}
		if !seen || version != last.version || slices.ContainsFunc(preview.Stacks, func(r swarm.StackRecord) bool { return !isStable(r) || busy(r.Name) }) {
			last = lastActivity{last: now, version: version}
		}
		activity[id] = last
		preview.Stacks = slices.DeleteFunc(preview.Stacks, func(r swarm.StackRecord) bool { return r.IsIdle() || !routed(r.Name) })
		if preview.IdleAfter > 0 && len(preview.Stacks) > 0 && now.Sub(last.last) >= preview.IdleAfter {
			due = append(due, preview)
		}
	}
	w.activity = activity
	return due
}

// isStable reports whether a stack has converged and is neither failed nor suspended.
func isStable(r swarm.StackRecord) bool {
	converged := r.Rollout.Phase == swarm.PhaseHealthy || r.Rollout.Phase == swarm.PhaseRolledBack
	serves := r.Told == "" || r.Told == string(swarm.PhaseHealthy) // stopping it would hide its errors
	return converged && serves && !r.Frozen() && r.Rollout.To.Content == r.Accepted.Content
}

// Stops reports whether a preview that Due returned should be stopped. The idleFor argument is the
// time since the preview's last request, or 0 if that is unknown. Stops records it for later calls
// to Due.
func (w *Watch) Stops(preview Group, idleFor time.Duration, now time.Time) bool {
	id := previewID{preview.Source, preview.Name}
	w.activity[id] = lastActivity{last: now.Add(-idleFor), version: w.activity[id].version}
	return idleFor >= preview.IdleAfter
}

// Wakes returns the stacks to start when the given stacks are needed. A preview wakes as a whole:
// if one of the given stacks is idle, all idle stacks of the same preview are returned.
func Wakes(stacks []swarm.StackRecord, wanted []swarm.StackName) (all []swarm.StackName) {
	idle := func(r swarm.StackRecord) bool { return r.IsIdle() }
	for _, preview := range All(stacks) {
		if !slices.ContainsFunc(preview.Stacks, func(r swarm.StackRecord) bool { return idle(r) && slices.Contains(wanted, r.Name) }) {
			continue
		}
		for _, record := range preview.Stacks {
			if idle(record) {
				all = append(all, record.Name)
			}
		}
	}
	return all
}
