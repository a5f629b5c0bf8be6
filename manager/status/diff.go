package status

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Diff describes what a rollout changed in a stack, compared with the last healthy rollout before
// it. Failed rollouts are skipped because their revisions did not stay in service.
type Diff struct {
	Revision string        `json:"revision"`
	Against  string        `json:"against,omitempty" doc:"last healthy revision before this one; absent if there was none"`
	Missing  string        `json:"missing,omitempty" doc:"why the diff is unavailable"`
	Parts    []ChangedPart `json:"parts" doc:"services, then networks, then volumes, each sorted by name"`
}

// ChangedPart is a service, network or volume that was added, changed or removed.
type ChangedPart struct {
	Kind string       `json:"kind" enum:"service,network,volume"`
	Name string       `json:"name"`
	Verb string       `json:"verb" enum:"added,changed,removed"`
	Keys []ChangedKey `json:"keys" doc:"sorted by key; empty for removed parts"`
}

// ChangedKey is a changed value. Old and New are equal if the value is redacted.
type ChangedKey struct {
	Key string `json:"key" doc:"field name as shown by inspect: image, env.DEBUG, mounts[/data]"`
	Old string `json:"old,omitempty" doc:"previous value; absent if unset; an empty string is shown as two quotes"`
	New string `json:"new,omitempty" doc:"new value, in the same format"`
}

// DiffOf returns the diff of the rollout with the given ID, and false if the stack's history does
// not contain it. It redacts the same values as InspectStack.
func DiffOf(s Snapshot, r swarm.StackRecord, id uint64) (Diff, bool) {
	rollouts := r.History
	if !r.Rollout.Phase.Ended() {
		rollouts = slices.Concat([]swarm.Ended{{ID: r.Rollout.ID, To: r.Rollout.To, Phase: r.Rollout.Phase}}, rollouts)
	}
	idx := slices.IndexFunc(rollouts, func(e swarm.Ended) bool { return e.ID == id })
	if idx < 0 {
		return Diff{}, false
	}

	from, known := lastHealthyBefore(rollouts, idx, r.Healthy)
	diff := Diff{Revision: string(rollouts[idx].To.Revision), Against: string(from.Revision), Parts: []ChangedPart{}}
	if !known {
		diff.Missing = "the previous revision is no longer stored"
		return diff, true
	}
	after, haveNew := s.contentWithSteps(rollouts[idx].To)
	before, haveOld := &swarm.Stack{}, true
	if from.Content != "" {
		before, haveOld = s.contentWithSteps(from)
	}
	if !haveNew || !haveOld {
		diff.Missing = "this manager cannot currently load both revisions"
		return diff, true
	}

	diff.Parts = append(diff.Parts, slices.Concat(
		changedParts("service", serviceValues(before), serviceValues(after)),
		changedParts("network", namedValues(before.Networks), namedValues(after.Networks)),
		changedParts("volume", namedValues(before.Volumes), namedValues(after.Volumes)),
	)...)
	return diff, true
}

// lastHealthyBefore returns the revision that was healthy when rollouts[idx] started, or the zero
// value if there was none. The rollouts must be ordered newest first. The second result is false if
// the history does not go back far enough to tell.
func lastHealthyBefore(rollouts []swarm.Ended, idx int, last swarm.Rendered) (from swarm.Rendered, known bool) {
	healthy := func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy }
	older := rollouts[idx+1:]
	if i := slices.IndexFunc(older, healthy); i >= 0 {
		return older[i].To, true
	}
	if !slices.ContainsFunc(rollouts, healthy) {
		return last, true
	}
	return swarm.Rendered{}, rollouts[len(rollouts)-1].ID == 1
}

func changedParts(kind string, before, after map[string]values) (parts []ChangedPart) {
	for _, name := range unionKeys(before, after) {
		part := ChangedPart{Kind: kind, Name: name, Verb: "changed", Keys: changedKeys(before[name], after[name])}
		switch {
		case before[name] == nil:
			part.Verb = "added"
		case after[name] == nil:
			part.Verb, part.Keys = "removed", []ChangedKey{}
		case len(part.Keys) == 0:
			continue
		}
		parts = append(parts, part)
	}
	return parts
}

func changedKeys(before, after values) []ChangedKey {
	keys := []ChangedKey{}
	for _, key := range unionKeys(before, after) {
		if before[key] != after[key] {
			keys = append(keys, ChangedKey{Key: key, Old: before[key].display, New: after[key].display})
		}
	}
	return keys
}

func unionKeys[T any](a, b map[string]T) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
