package store

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// requestedChange returns the change that an applied command asks for. It has no kind if the command only
// advances earlier changes, as an approval or a finished build does.
func (ch *change) requestedChange(before *View, c Command) changelog.Change {
	switch {
	case c.Change == nil:
	case c.SawSource != nil:
		return refusedCommit(*c.SawSource, *c.Change)
	case c.UpdateJoints != nil:
		return ch.returnChange(c.UpdateJoints.Stacks)
	case c.PutVariables != nil:
		return ch.variablesChange(*c.PutVariables)
	case c.PutRestore != nil:
		return ch.restoreChange(*c.PutRestore)
	case c.Operate != nil:
		return ch.operatorChange(*c.Operate, *c.Change)
	case c.AcceptStacks != nil && c.AcceptStacks.Source != "":
		commit := commitChange(before, *c.AcceptStacks, *c.Change)
		for _, part := range commit.Parts { // the command has not touched all of their stacks
			ch.marks.stack(part.Stack)
		}
		return commit
	case c.AcceptStacks != nil:
		return manualChange(before, *c.AcceptStacks, c.By)
	}
	return changelog.Change{}
}

func commitOf(source swarm.SourceID, revision swarm.Revision, request changelog.Request) changelog.Change {
	return changelog.Change{
		Kind: changelog.Commit, By: request.Author, Summary: request.Summary, Source: source, Revision: revision,
	}
}

func refusedCommit(saw SawSource, request changelog.Request) (c changelog.Change) {
	if refused := saw.Status.Refused; len(refused) > 0 {
		c = commitOf(saw.Source, refused[len(refused)-1], request)
		c.Refusal = changelog.Bounded(saw.Status.RefusedReason)
	}
	return c
}

// commitChange covers the stacks that a source's commit changes. A commit is read again whenever something
// that it waits for arrives, which is a change only for stacks that are new to the source.
func commitChange(before *View, a AcceptStacks, request changelog.Request) changelog.Change {
	source, _ := before.Source(a.Source)
	isNew := source.Status.Head != a.Status.Head || slices.Contains(source.Status.Refused, a.Status.Head)
	c := commitOf(a.Source, a.Status.Head, request)
	for _, s := range a.Stacks {
		if old, _ := before.Stack(s.Name); s.Head.Revision == c.Revision && (isNew || old.Source != a.Source) {
			c.Parts = append(c.Parts, &changelog.Part{Stack: s.Name, To: s.Head, Removes: s.Removed})
		}
	}
	if !isNew && len(c.Parts) == 0 {
		return changelog.Change{}
	}
	if isNew {
		for _, part := range request.Parts {
			c.Parts = append(c.Parts, &part)
		}
		c.Parts = append(c.Parts, reinstatedParts(before, c)...)
	}
	return c
}

// reinstatedParts covers the superseded parts of a commit that a branch returns to, where the later commit has
// left the stack's files as they were. Those stacks get no update, but their state is now this commit's result.
func reinstatedParts(before *View, c changelog.Change) (parts []*changelog.Part) {
	earlier, _ := before.CommitResult(c.Source, c.Revision.Commit())
	for _, old := range earlier.Parts {
		updated := func(p *changelog.Part) bool { return p.Stack == old.Stack }
		if old.State.Outcome == changelog.Superseded && !slices.ContainsFunc(c.Parts, updated) {
			record, _ := before.Stack(old.Stack)
			parts = append(parts, &changelog.Part{Stack: old.Stack, To: record.Head, Removes: old.Removes})
		}
	}
	return parts
}

// manualChange covers the stacks that are applied, previewed or removed without a commit to their source.
func manualChange(before *View, a AcceptStacks, by string) (c changelog.Change) {
	for _, s := range a.Stacks {
		old, _ := before.Stack(s.Name)
		switch {
		case s.Applied != nil && (old.Applied == nil || !old.Applied.At.Equal(s.Applied.At)):
			c.Kind, c.Source, c.Summary = changelog.Apply, s.Applied.Source, s.Applied.Reason
		case s.Preview != nil && !s.Removed && s.Head.Revision != old.Head.Revision:
			c.Kind, c.Source, c.Summary = changelog.Preview, s.Preview.Source, s.Head.Subject
			c.By = cmp.Or(by, s.Head.Author)
		case s.Removed && !old.Removing && (by != "" || old.Preview != nil):
			c.Kind, c.Source = cmp.Or(c.Kind, changelog.Remove), old.Of()
		default:
			continue
		}
		if !s.Removed {
			c.Revision = s.Head.Revision
		}
		c.Parts = append(c.Parts, &changelog.Part{Stack: s.Name, To: s.Head, Removes: s.Removed})
	}
	return c
}

func (ch *change) variablesChange(p PutVariables) changelog.Change {
	record, exists := ch.view().Stack(p.Stack)
	part := &changelog.Part{Stack: p.Stack, Key: changelog.KeyOf(record), To: swarm.Rendered{Variables: p.Content}}
	if !exists || p.Preview || record.Removing { // they are only stored
		part.State, part.Ended = changelog.State{Outcome: changelog.Succeeded, Cause: changelog.Unchanged}, ch.now
	}
	return changelog.Change{Kind: changelog.Variables, Summary: p.Summary, Source: record.Source, Parts: []*changelog.Part{part}}
}

// restoreChange records the switch to restored data, for the stack that mounts it and for those of its clients.
func (ch *change) restoreChange(r swarm.Restore) (c changelog.Change) {
	parts := make(map[swarm.StackName]*changelog.Part)
	for _, id := range swarm.NewServiceSet(append(r.Staging.Clients.List(), r.Service)...).List() {
		record, exists := ch.view().Stack(id.Stack())
		if !exists {
			continue
		}
		if parts[record.Name] == nil {
			parts[record.Name] = &changelog.Part{
				Stack: record.Name, Key: changelog.KeyOf(record), To: record.Healthy,
				State: changelog.State{Outcome: changelog.Succeeded}, Ended: ch.now,
			}
			c.Kind, c.Source, c.Parts = changelog.Restore, cmp.Or(c.Source, record.Of()), append(c.Parts, parts[record.Name])
		}
		parts[record.Name].Services = append(parts[record.Name].Services, id.Name())
	}
	c.Summary = "restore volume " + ch.shownPart(r.Volume, r.Slots) + " from " + ch.restoredFrom(r)
	if r.Staging.Migrations != "" && r.Staging.SkipPreStart {
		c.Summary += ", without migrations"
	} else if r.Staging.Migrations != "" {
		c.Summary += ", and migrate it"
	}
	return c
}

func (ch *change) operatorChange(o Operate, request changelog.Request) changelog.Change {
	record, _ := ch.view().Stack(o.Stack)
	part := &changelog.Part{Stack: o.Stack, To: record.Accepted}
	if record.Healthy.Content != "" && record.Rollout.Phase.Ended() {
		part.To = record.Healthy // the accepted revision may have been rolled back
	}
	c := changelog.Change{Source: record.Of(), Parts: []*changelog.Part{part}}
	switch {
	case len(o.Scale) > 0:
		part.Services, part.Replicas = slices.Sorted(maps.Keys(o.Scale)), o.Scale
		var counts []string
		for _, service := range part.Services {
			counts = append(counts, fmt.Sprintf("%s to %d", service, o.Scale[service]))
		}
		c.Kind, c.Summary = changelog.Scale, "scale "+strings.Join(counts, ", ")
		return c
	case len(o.Restart) > 0:
		part.Services, part.FirstRollout = o.Restart, record.Rollout.ID+1
		c.Kind, c.Summary = changelog.Restart, "restart "+strings.Join(o.Restart, ", ")
		return c
	case len(o.Migrate) > 0 && record.Accepted.Content == record.Healthy.Content:
		part.Services, part.FirstRollout = slices.Sorted(maps.Keys(o.Migrate)), record.Rollout.ID+1
		c.Kind, c.Summary = changelog.Restart, "run the migrations of "+strings.Join(part.Services, ", ")
		return c
	case o.Retry && request.RollsBack:
		c.Kind, c.Summary, part.To = changelog.Rollback, "roll back to "+record.Head.Revision.Short(), record.Head
	case o.Retry:
		c.Kind, c.Summary, part.To = changelog.Retry, "retry "+record.Head.Revision.Short(), record.Head
	case o.Rollback != nil:
		c.Kind, c.Summary = changelog.Rollback, "roll back to "+o.Rollback.Revision.Short()
		part.Accept(c.Kind, record)
	case o.Accept != nil:
		c.Kind, c.Summary = changelog.Redeploy, "redeploy "+o.Accept.Revision.Short()
		part.Accept(c.Kind, record)
	}
	c.Revision = part.To.Revision
	return c
}
