package news

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// changeOf returns the change that an alert about a deployment reports, or the zero value.
func (e *evaluation) changeOf(a *alert) (subject swarm.ChangeSubject) {
	if e.Changes == nil {
		return subject
	}
	if a.Event == swarm.NewsHealthy && a.rollout != 0 {
		return a.Change // from successOf
	}
	for change := range e.Changes {
		if e.reports(a, change) {
			subject = subjectOf(change)
			if a.rollout != 0 && change.Part(a.Stack).To.Revision == a.Revision { // later changes have only joined the rollout
				break
			}
		}
	}
	return subject
}

// successOf returns the change that deployed the revision of a stack's healthy rollout, if it has a record. It also
// reports whether that change has not succeeded although the rollout has, as when it depends on another stack.
func (e *evaluation) successOf(r swarm.StackRecord) (subject swarm.ChangeSubject, unconfirmed bool) {
	if e.Changes == nil {
		return subject, false
	}
	for change := range e.Changes {
		part := change.Part(r.Name)
		if part == nil || part.Key != changelog.KeyOf(r) || part.To.Revision != r.Rollout.To.Revision {
			continue
		}
		rolledOut := part.Rollout == r.Rollout.ID
		neededNoRollout := part.FirstRollout > r.Rollout.ID && len(part.Services) == 0
		switch {
		case part.State.Outcome != changelog.Succeeded:
			recovered := part.State.Outcome.Final() && part.Ended.Before(r.Rollout.Over)
			unconfirmed = unconfirmed || rolledOut && !recovered
		case neededNoRollout, rolledOut && subject.ID == "": // later changes have only joined the rollout
			subject = subjectOf(change)
		}
	}
	return subject, unconfirmed && subject.ID == ""
}

func subjectOf(change *changelog.Change) swarm.ChangeSubject {
	return swarm.ChangeSubject{ID: change.ID.String(), Kind: string(change.Kind), By: change.By}
}

func (e *evaluation) reports(a *alert, change *changelog.Change) bool {
	if a.Event == swarm.NewsUnreadable {
		return change.Refusal != "" && change.Source == a.Source && slices.ContainsFunc(e.Sources, func(s swarm.Source) bool {
			return s.ID == a.Source && s.Status.Problem == s.Status.RefusedReason
		})
	}
	part := change.Part(a.Stack)
	switch {
	case part == nil, !strings.HasPrefix(a.key, commitPrefix):
		return false
	case a.rollout == 0:
		return len(part.Services) == 0 && part.To.Revision == a.Revision
	}
	return part.Rollout == a.rollout && slices.ContainsFunc(e.Stacks, func(r swarm.StackRecord) bool {
		return changelog.KeyOf(r) == part.Key // a removed stack of the same name had the same rollout IDs
	})
}

// origin describes what was deployed and who asked for it, as the end of a sentence: ": main@3f2c91a by Ana (c-4)"
// for a commit, and ": main@3f2c91a (c-5, rollback by ben)" for a command.
func origin(n swarm.Notification) (text string) {
	by := func(name string) string {
		if name == "" {
			return ""
		}
		return " by " + truncate(name)
	}
	if n.Revision != "" {
		text = ": " + n.Revision.Short()
	}
	switch change := n.Change; {
	case change.ID == "" && n.Revision == "":
		return ""
	case change.ID == "":
		return text + by(n.Author)
	case change.Kind == string(changelog.Commit) && n.Revision != "":
		return text + by(n.Author) + " (" + change.ID + ")"
	default:
		return text + " (" + change.ID + ", " + change.Kind + by(change.By) + ")"
	}
}
