package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

const tablePreviews = "previews"

func previewKey(source swarm.SourceID, name string) string { return string(source) + "\x00" + name }

// PreviewEnvironments returns all previews, sorted by source and name.
func (v *View) PreviewEnvironments() []previewenv.Preview {
	return previewenv.Join(v.Previews(), v.PreviewRecord)
}

// PreviewEnvironment returns one preview of a source.
func (v *View) PreviewEnvironment(source swarm.SourceID, name string) (previewenv.Preview, bool) {
	stacks := list[swarm.StackRecord](v.txn, tableStacks, byIDPrefix, string(previewenv.StackName(name, "")))
	stacks = slices.DeleteFunc(stacks, func(r swarm.StackRecord) bool {
		return r.Preview == nil || r.Preview.Source != source || r.Preview.Name != name
	})
	if found := previewenv.Join(stacks, v.PreviewRecord); len(found) > 0 {
		return found[0], true
	}
	return previewenv.Preview{}, false
}

// PreviewRecord returns the stored record of a preview. One that an earlier release deployed has none.
func (v *View) PreviewRecord(source swarm.SourceID, name string) (previewenv.Record, bool) {
	return get[previewenv.Record](v.txn, tablePreviews, previewKey(source, name))
}

// putPreviewRequest stores the request that a command's stacks were rendered from.
func (ch *change) putPreviewRequest(next previewenv.Record) {
	old, _ := ch.view().PreviewRecord(next.Source, next.Name)
	next.Change, next.Access, next.Data, next.Rehearsal = old.Change, old.Access, old.Data, old.Rehearsal
	put(ch.txn, tablePreviews, next)
	ch.dropPreviewIfEmpty(next.Source, next.Name)
}

// dropPreviewIfEmpty removes the record of a preview whose stacks are all being removed.
func (ch *change) dropPreviewIfEmpty(source swarm.SourceID, name string) {
	if record, stored := ch.view().PreviewRecord(source, name); stored {
		if _, runs := ch.view().PreviewEnvironment(source, name); !runs {
			remove(ch.txn, tablePreviews, record)
		}
	}
}

// notePreviewChange links the newest change to the preview that it deploys a stack of.
func (ch *change) notePreviewChange(stack swarm.StackName) {
	if record, _ := ch.view().Stack(stack); record.Preview != nil {
		if preview, stored := ch.view().PreviewRecord(record.Preview.Source, record.Preview.Name); stored {
			preview.Change = ch.meta.Changes
			put(ch.txn, tablePreviews, preview)
		}
	}
}

func (ch *change) setPreviewAccess(update previewenv.AccessUpdate) error {
	preview, found := ch.view().PreviewEnvironment(update.Source, update.Name)
	if !found {
		return fmt.Errorf("set access to preview %q: %w", update.Name, ErrNotFound)
	}
	preview.Access = update.Access
	put(ch.txn, tablePreviews, preview.Record())
	for _, stack := range preview.Stacks {
		ch.marks.stack(stack.Name)
	}
	return nil
}

func (ch *change) updatePreview(update previewenv.Update) error {
	preview, found := ch.view().PreviewEnvironment(update.Source, update.Name)
	if !found {
		return fmt.Errorf("update preview %q: %w", update.Name, ErrNotFound)
	}
	put(ch.txn, tablePreviews, update.Apply(preview.Record()))
	for _, stack := range preview.Stacks {
		ch.marks.stack(stack.Name)
	}
	return nil
}

// followRenamedNetworks keeps the other stacks of a preview on the networks that a renamed one has taken along.
func (ch *change) followRenamedNetworks(preview *swarm.Preview, from, to swarm.StackName) {
	others, _ := ch.view().PreviewEnvironment(preview.Source, preview.Name)
	for _, stack := range others.Stacks {
		for _, t := range values(ch.tasks.of(stack.Name)) {
			t.Addresses = moved(t.Addresses, from, to)
			ch.tasks.put(t)
		}
		for _, e := range ch.view().EndpointsOf(stack.Name) {
			e.VIPs = moved(e.VIPs, from, to)
			put(ch.txn, tableEndpoints, e)
		}
		ch.marks.stack(stack.Name)
	}
}

// handOverAwaitedVolumes saves the volumes of a dropped stack that another stack of its preview takes over
// after its build or its dependencies.
func (ch *change) handOverAwaitedVolumes(dropped swarm.StackRecord) {
	others, _ := ch.view().PreviewEnvironment(dropped.Preview.Source, dropped.Preview.Name)
	for _, stack := range others.Stacks {
		for _, next := range cmp.Or(stack.Transfer, &swarm.Transfer{}).Volumes {
			if ch.view().VolumeOwner(next.ID) == dropped.Name {
				ch.renameVolume(next.ID, next.Name)
			}
		}
	}
}

// forgetVolumeNames removes the names of the volumes that go with a preview's stack.
func (ch *change) forgetVolumeNames(stack swarm.StackName) {
	for _, name := range ch.view().VolumeNames() {
		if swarm.ServiceID(name.Name).Stack() == stack {
			remove(ch.txn, tableVolumeNames, name)
		}
	}
}

// HostGrants returns the grants that decide whether a stack may share a domain.
func (v *View) HostGrants(stack swarm.StackName) []swarm.Grant {
	if record, _ := v.Stack(stack); record.Preview != nil {
		return append(slices.Clip(v.Grants()), previewenv.SharedDomains(stack, v.Previews())...)
	}
	return v.Grants()
}
