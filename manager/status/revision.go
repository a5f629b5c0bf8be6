package status

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A revision belongs to one repository, so waiting for a revision ignores the stacks of other
// repositories. The repository is not known until some source reaches the revision. Until then,
// every source is a candidate.

// mayHave returns a function that reports whether a source has reached the awaited revision or may
// still reach it. Several sources can track the same branch, and they fetch a commit at different
// times.
func (w wait) mayHave() func(swarm.SourceID) bool {
	var reached []swarm.Source
	for _, source := range w.Sources {
		past := slices.ContainsFunc(w.Stacks, func(r swarm.StackRecord) bool {
			return r.Source == source.ID && slices.ContainsFunc(r.History, func(e swarm.Ended) bool { return Matches(e.To.Revision, w.goal.Revision) })
		})
		if past || w.seen.sources[source.ID] {
			reached = append(reached, source)
		}
	}
	return func(id swarm.SourceID) bool {
		if w.goal.Source != "" {
			return id == w.goal.Source
		}
		source, _ := w.source(id)
		return w.goal.Revision == "" || w.goal.Stack != "" || len(reached) == 0 || slices.ContainsFunc(reached, func(other swarm.Source) bool {
			return other.URL == source.URL && other.Branch == source.Branch
		})
	}
}

// HasRead reports whether a source has reached or passed a revision. The revision is given in the
// format that Matches accepts.
func HasRead(source swarm.Source, text string) bool {
	matches := func(revision swarm.Revision) bool { return Matches(revision, text) }
	return matches(source.Status.Head) || slices.ContainsFunc(source.Status.Overtaken, matches)
}

// Matches reports whether user input refers to the given revision. The input is a full or
// abbreviated commit hash, optionally preceded by "branch@".
func Matches(revision swarm.Revision, text string) bool {
	branch, digits := splitRevision(text)
	if branch != "" && branch != revision.Branch() {
		return false
	}
	return LeastDigits(text) && strings.HasPrefix(revision.Commit(), digits)
}

// RevisionPrefix converts text as Matches takes it to a revision with a partial commit ID. Its branch
// is empty if text has none.
func RevisionPrefix(text string) swarm.Revision { return swarm.NewRevision(splitRevision(text)) }

func splitRevision(text string) (branch, digits string) {
	if branch, rest, ok := strings.CutLast(text, "@"); ok {
		return branch, strings.ToLower(strings.TrimPrefix(rest, "sha1:"))
	}
	return "", strings.ToLower(text)
}

// LeastDigits reports whether text is a hexadecimal commit prefix of at least four digits, the
// minimum that git accepts.
func LeastDigits(text string) bool {
	_, digits := splitRevision(text)
	return len(digits) >= 4 && strings.Trim(digits, "0123456789abcdef") == ""
}

// Distinct reports whether an abbreviated commit hash has at least seven digits, like git's short
// hashes. A shorter prefix may match an old commit of the branch by chance.
func Distinct(text string) bool {
	_, digits := splitRevision(text)
	return len(digits) >= 7 && LeastDigits(text)
}

// FindRevision looks up a revision among the stack's current revisions and its history.
func FindRevision(record swarm.StackRecord, text string) (swarm.Rendered, bool) {
	known := []swarm.Rendered{record.Head, record.Accepted, record.Healthy, record.Rollout.To}
	for _, ended := range record.History {
		known = append(known, ended.To)
	}
	for _, rendered := range known {
		if rendered.Content != "" && Matches(rendered.Revision, text) {
			return rendered, true
		}
	}
	return swarm.Rendered{}, false
}
