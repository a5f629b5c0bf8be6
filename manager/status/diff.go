package status

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Diff is what a rollout changed of a stack, against the last healthy one before it: one
// that failed is not what ran afterwards.
type Diff struct {
	Revision string        `json:"revision"`
	Against  string        `json:"against,omitempty" doc:"the last healthy revision before; none if nothing was healthy before"`
	Missing  string        `json:"missing,omitempty" doc:"why nothing can be compared"`
	Parts    []ChangedPart `json:"parts" doc:"services, then networks, then volumes, each by name"`
}

// ChangedPart is a service, network or volume that differs.
type ChangedPart struct {
	Kind string       `json:"kind" enum:"service,network,volume"`
	Name string       `json:"name"`
	Verb string       `json:"verb" enum:"added,changed,removed"`
	Keys []ChangedKey `json:"keys" doc:"by key; none of what was removed"`
}

// ChangedKey is one value that differs. Old and New are equal where it is not shown.
type ChangedKey struct {
	Key string `json:"key" doc:"as inspect calls it: image, env.DEBUG, mounts[/data]"`
	Old string `json:"old,omitempty" doc:"none if it was not set; an empty text is written as two quotes"`
	New string `json:"new,omitempty" doc:"likewise"`
}

// DiffOf compares the rollout of that id, if the stack's history has it. It shows no value
// that InspectStack hides.
func DiffOf(s Snapshot, r swarm.StackRecord, id uint64) (Diff, bool) {
	rollouts := r.History
	if !r.Rollout.Phase.Ended() {
		rollouts = slices.Concat([]swarm.Ended{{ID: r.Rollout.ID, To: r.Rollout.To, Phase: r.Rollout.Phase}}, rollouts)
	}
	at := slices.IndexFunc(rollouts, func(e swarm.Ended) bool { return e.ID == id })
	if at < 0 {
		return Diff{}, false
	}

	from, known := healthyBefore(rollouts, at, r.Healthy)
	diff := Diff{Revision: string(rollouts[at].To.Revision), Against: string(from.Revision), Parts: []ChangedPart{}}
	if !known {
		diff.Missing = "the revision before this one is no longer kept"
		return diff, true
	}
	is, readNew := s.ContentOf(rollouts[at].To)
	was, readOld := &swarm.Stack{}, true
	if from.Content != "" {
		was, readOld = s.ContentOf(from)
	}
	if !readNew || !readOld {
		diff.Missing = "this manager cannot read both revisions now"
		return diff, true
	}

	diff.Parts = append(diff.Parts, slices.Concat(
		changedParts("service", serviceValues(was), serviceValues(is)),
		changedParts("network", namedValues(was.Networks), namedValues(is.Networks)),
		changedParts("volume", namedValues(was.Volumes), namedValues(is.Volumes)),
	)...)
	return diff, true
}

// healthyBefore finds what was healthy when rollouts[at] began; they are the newest first.
// It is zero if nothing was, and not known if the history does not reach back to it.
func healthyBefore(rollouts []swarm.Ended, at int, last swarm.Rendered) (from swarm.Rendered, known bool) {
	healthy := func(e swarm.Ended) bool { return e.Phase == swarm.PhaseHealthy }
	older := rollouts[at+1:]
	if i := slices.IndexFunc(older, healthy); i >= 0 {
		return older[i].To, true
	}
	if !slices.ContainsFunc(rollouts, healthy) {
		return last, true
	}
	return swarm.Rendered{}, rollouts[len(rollouts)-1].ID == 1
}

func changedParts(kind string, was, is map[string]values) (parts []ChangedPart) {
	for _, name := range keysOfBoth(was, is) {
		part := ChangedPart{Kind: kind, Name: name, Verb: "changed", Keys: changedKeys(was[name], is[name])}
		switch {
		case was[name] == nil:
			part.Verb = "added"
		case is[name] == nil:
			part.Verb, part.Keys = "removed", []ChangedKey{}
		case len(part.Keys) == 0:
			continue
		}
		parts = append(parts, part)
	}
	return parts
}

func changedKeys(was, is values) []ChangedKey {
	keys := []ChangedKey{}
	for _, key := range keysOfBoth(was, is) {
		if was[key] != is[key] {
			keys = append(keys, ChangedKey{Key: key, Old: was[key].shown, New: is[key].shown})
		}
	}
	return keys
}

func keysOfBoth[T any](a, b map[string]T) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
