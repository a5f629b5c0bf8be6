package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// ReplaceImages makes a stack's revisions use rebuilt images in place of lost ones. The inputs were
// the same, so it is not a release: the rollout, completed jobs and steps, holds and the quarantine
// stay as they are.
type ReplaceImages struct {
	Stack    swarm.StackName               `cbor:"1,keyasint,omitempty"`
	Version  uint64                        `cbor:"2,keyasint,omitempty"` // of the record that it was computed from
	Contents map[swarm.Digest]swarm.Digest `cbor:"3,keyasint,omitempty"` // old → new
	Specs    map[swarm.Digest]swarm.Digest `cbor:"4,keyasint,omitempty"` // old → new
}

func (ch *change) replaceImages(r ReplaceImages) error {
	record, found := get[swarm.StackRecord](ch.txn, tableStacks, string(r.Stack))
	if !found || record.Version != r.Version {
		return fmt.Errorf("replace images of stack %q: %w", r.Stack, ErrStale)
	}
	contents, specs := digestsIn(&record)
	for _, content := range contents {
		*content = cmp.Or(r.Contents[*content], *content)
	}
	for _, spec := range specs {
		*spec = cmp.Or(r.Specs[*spec], *spec)
	}
	for _, task := range slices.Collect(ch.tasks.of(r.Stack)) {
		ch.replaceSpec(*task, r.Specs)
	}
	ch.record(record)
	ch.event(swarm.Event{Kind: "build", Stack: r.Stack, Revision: record.Accepted.Revision, Text: "lost images were replaced by rebuilt ones"})
	return nil
}

// digestsIn returns the places where a record names a revision's content or a task spec. It copies
// the slices that they are in.
func digestsIn(record *swarm.StackRecord) (contents, specs []*swarm.Digest) {
	rollout := &record.Rollout
	contents = []*swarm.Digest{&record.Head.Content, &record.Accepted.Content, &record.Healthy.Content, &rollout.From.Content, &rollout.To.Content}
	if record.Reread != nil {
		record.Reread = new(*record.Reread)
		contents = append(contents, &record.Reread.Head.Content)
	}
	record.History, record.Quarantine = slices.Clone(record.History), slices.Clone(record.Quarantine)
	for i := range record.History {
		contents = append(contents, &record.History[i].To.Content)
	}
	for i := range record.Quarantine {
		contents = append(contents, &record.Quarantine[i].Content)
	}
	rollout.Analyses, rollout.Completed = slices.Clone(rollout.Analyses), slices.Clone(rollout.Completed)
	for i := range rollout.Analyses {
		specs = append(specs, &rollout.Analyses[i].Spec)
	}
	for i := range rollout.Completed {
		specs = append(specs, &rollout.Completed[i].For)
	}
	return contents, specs
}

// replaceSpec makes a task count as one of the new spec, so that its replica is restarted as what it
// was. A container that is known to run keeps its spec, and is replaced like any other drift.
func (ch *change) replaceSpec(task swarm.Task, specs map[swarm.Digest]swarm.Digest) {
	node, member := get[swarm.Node](ch.txn, tableNodes, string(task.Node))
	if task.Status.State.Running() && member && node.State != swarm.NodeDown {
		return
	}
	if task.Run != nil && specs[task.Run.Of] != "" {
		task.Run = new(*task.Run)
		task.Run.Of = specs[task.Run.Of]
		ch.tasks.put(task)
	}
	if specs[task.Spec] == "" {
		return
	}
	task.Spec = specs[task.Spec]
	ch.tasks.put(task)
	if task.Status.State.Live() && task.Desired < swarm.DesiredStop { // its node may have read the old spec
		ch.desire(swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: cmp.Or(task.Excused, "its image was rebuilt")})
	}
	ch.marks.node(task.Node)
}
