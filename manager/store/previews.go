package store

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

const tablePreviews = "previews"

func previewKey(source swarm.SourceID, name string) string { return string(source) + "\x00" + name }

// PreviewEnvironments returns all previews, sorted by source and name.
func (v *View) PreviewEnvironments() []previewenv.Preview {
	return previewenv.Join(v.Previews(), v.previewRecord)
}

// PreviewEnvironment returns one preview of a source.
func (v *View) PreviewEnvironment(source swarm.SourceID, name string) (previewenv.Preview, bool) {
	stacks := list[swarm.StackRecord](v.txn, tableStacks, byIDPrefix, string(previewenv.StackName(name, "")))
	stacks = slices.DeleteFunc(stacks, func(r swarm.StackRecord) bool {
		return r.Preview == nil || r.Preview.Source != source || r.Preview.Name != name
	})
	if found := previewenv.Join(stacks, v.previewRecord); len(found) > 0 {
		return found[0], true
	}
	return previewenv.Preview{}, false
}

func (v *View) previewRecord(source swarm.SourceID, name string) (previewenv.Record, bool) {
	return get[previewenv.Record](v.txn, tablePreviews, previewKey(source, name))
}

// putPreviewRequest stores the request that a command's stacks were rendered from.
func (ch *change) putPreviewRequest(next previewenv.Record) {
	old, _ := ch.view().previewRecord(next.Source, next.Name)
	next.Change, next.Access = old.Change, old.Access
	put(ch.txn, tablePreviews, next)
	ch.dropPreviewIfEmpty(next.Source, next.Name)
}

// dropPreviewIfEmpty removes the record of a preview whose stacks are all being removed.
func (ch *change) dropPreviewIfEmpty(source swarm.SourceID, name string) {
	if record, stored := ch.view().previewRecord(source, name); stored {
		if _, runs := ch.view().PreviewEnvironment(source, name); !runs {
			remove(ch.txn, tablePreviews, record)
		}
	}
}

// notePreviewChange links the newest change to the preview that it deploys a stack of.
func (ch *change) notePreviewChange(stack swarm.StackName) {
	if record, _ := ch.view().Stack(stack); record.Preview != nil {
		if preview, stored := ch.view().previewRecord(record.Preview.Source, record.Preview.Name); stored {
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
