package store

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// setIdle marks previews as idle, which scales them to zero, or as active again.
func (ch *change) setIdle(s SetIdle) {
	for _, name := range s.Stacks {
		record, ok := get[swarm.StackRecord](ch.txn, tableStacks, string(name))
		if !ok || record.Preview == nil || record.Removing || record.IsIdle() == s.Idle || s.Idle && record.Version > s.Index {
			continue
		}
		text := "woke up: "
		if s.Idle {
			record.Preview, text = withIdleSince(record.Preview, ch.now), "stopped: "
		} else {
			record.Preview = withIdleSince(record.Preview, time.Time{})
		}
		ch.record(record)
		ch.event(swarm.Event{Kind: "stack", Stack: name, Revision: record.Accepted.Revision, Text: text + s.Why + ch.byWhom()})
	}
}

// wakeRestOfPreview starts the stacks that sleep with one that an operator has woken. A preview without a record
// is from an earlier release, whose log entries must keep their effect.
func (ch *change) wakeRestOfPreview(woken swarm.StackRecord) {
	source, name := woken.Preview.Source, woken.Preview.Name
	if _, stored := ch.view().PreviewRecord(source, name); !stored {
		return
	}
	preview, _ := ch.view().PreviewEnvironment(source, name)
	wake := SetIdle{Why: "a command for " + string(woken.Name)}
	for _, stack := range preview.Stacks {
		wake.Stacks = append(wake.Stacks, stack.Name)
	}
	ch.setIdle(wake)
}

// withIdleSince returns a copy of the preview with its Idle time set. The zero time means that the
// preview is active. The original is shared with existing views and must not be modified.
func withIdleSince(preview *swarm.Preview, since time.Time) *swarm.Preview {
	updated := *preview
	updated.Idle = since
	return &updated
}
