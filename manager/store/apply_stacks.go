package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// acceptStacks writes what a commit gave. An empty Source stands for content
// that an operator applied by hand, and for previews.
func (ch *change) acceptStacks(a AcceptStacks) error {
	if a.Source != "" {
		if err := ch.sawSource(a.Source, a.Status); err != nil {
			return fmt.Errorf("accept stacks: %w", err)
		}
	}
	for _, s := range a.Stacks {
		if s.Name == "" {
			return errors.New("accept stacks: stack name is required")
		}
		if err := ch.acceptStack(a.Source, s, a.AutomaticDrills, a.LogKeys); err != nil {
			return fmt.Errorf("accept stacks: %w", err)
		}
	}
	ch.putScaleEnds(a.ScaleEnds)
	for _, s := range a.Stacks {
		if record, _ := ch.view().Stack(s.Name); s.Removed && record.Preview != nil {
			ch.dropPreviewIfEmpty(record.Preview.Source, record.Preview.Name)
		}
	}
	if a.Preview != nil {
		ch.putPreviewRequest(*a.Preview)
	}
	return nil
}

// acceptStack writes one stack of a commit. A stack that has not been accepted
// under its new name yet takes over the record of its former one.
func (ch *change) acceptStack(source swarm.SourceID, s AcceptStack, automaticDrills, logKeys bool) error {
	record, known := get[swarm.StackRecord](ch.txn, tableStacks, string(s.Name))
	if s.Version != 0 && s.Version != record.Version {
		return fmt.Errorf("stack %q: current version is %d, got %d: %w", s.Name, record.Version, s.Version, ErrStale)
	}
	if known && !s.Removed && (record.Preview == nil) != (s.Preview == nil) {
		return fmt.Errorf("stack %q: a preview and a regular stack cannot share a name: %w", s.Name, ErrStale)
	}
	if s.Generated != nil {
		if err := ch.putGenerated(*s.Generated); err != nil {
			return err
		}
	}
	gate := ch.gateFor(source, record, s)
	if s.Was != "" && s.Transfer == nil && record.Transfer == nil && s.Problem == nil && gate == nil && record.Accepted.Content == "" {
		if former, there := ch.rename(s.Was, s.Name); there {
			record, known = former, true
			if logKeys {
				record.LogKey = cmp.Or(record.LogKey, string(s.Was))
			}
		}
	}
	if !known {
		if s.Removed {
			return nil
		}
		record = swarm.StackRecord{Name: s.Name, Source: source, Path: s.Path, AutomaticDrills: automaticDrills && s.Preview == nil}
		if s.Applied != nil {
			record.Source = s.Applied.Source
		}
		if logKeys {
			record.LogKey = fmt.Sprintf("%s@%d", s.Name, ch.index)
		}
	}

	record.Warnings, record.Gate = s.Warnings, gate
	join(&record, s)
	record.Inputs, record.Reread = s.Inputs, nil
	if s.Transfer != nil || s.Head.Revision != record.Head.Revision || s.Head.Content == "" { // it outlasts holds and builds
		record.Transfer = s.Transfer
	}
	if source != "" {
		if ch.recorded && record.Source != "" && record.Source != source {
			ch.assignVariables(s.Name, record.Source, source)
		}
		record.Source = source
		ch.endLocal()
		if record.Applied.Local() {
			record.Applied = nil
		}
	}
	if s.Retry {
		release(&record, s.Head.Content)
	}
	switch {
	case s.Problem != nil:
		if ch.refuse(&record, s); record.Preview != nil { // it can be extended meanwhile
			record.Preview = cmp.Or(s.Preview, record.Preview)
		}
	case s.Removed && ch.hold(&record, s.Head):
	case s.Removed:
		record.Head = s.Head
		beginRemoval(&record)
		if record.Preview != nil { // it has had its time, whatever somebody wanted of it
			record.Suspended = ""
		}
	default:
		record.Path = s.Path
		record.KeepsSpread = record.KeepsSpread || s.KeepsSpread && s.Head.Revision != record.Accepted.Revision
		earlier := record.Problem
		if ch.accept(&record, s.Head); s.KeepsBuildFailure {
			record.Problem = earlier
		}
		if s.Applied != nil && s.Applied.FromDocker || s.Applied.Local() {
			release(&record, s.Head.Content)
		}
		if record.Gate == nil || s.Applied != nil {
			dropScale(&record, s.Rescale...)
		}
		record.Preview = s.Preview
		if record.Applied = s.Applied; s.Applied != nil {
			ch.event(swarm.Event{Kind: "operator", Stack: s.Name, Revision: s.Head.Revision, Text: s.Head.Revision.Short() + " was " + s.Applied.String()})
		}
	}
	if source != "" || s.Applied != nil {
		ch.noteVariables(&record, s)
	}
	if err := ch.followVariables(&record, s.Variables); err != nil {
		return err
	}
	ch.adoptKeyspace(record)
	ch.record(record)
	return nil
}

// refuse keeps the commit as Head, with the reason why it is not accepted.
func (ch *change) refuse(record *swarm.StackRecord, s AcceptStack) {
	problem := *s.Problem
	old := record.Problem
	same := old != nil && old.Kind == problem.Kind && old.Plan == problem.Plan && old.Hold.After == problem.Hold.After &&
		old.Hold.Blocked == problem.Hold.Blocked && old.Hold.Opens.Equal(problem.Hold.Opens)
	if problem.Since.IsZero() {
		problem.Since = ch.now
		if same {
			problem.Since = old.Since
		}
	}
	if !same || record.Head.Revision != s.Head.Revision {
		ch.event(swarm.Event{
			Kind: "source", Stack: s.Name, Revision: s.Head.Revision,
			Text: s.Head.Revision.Short() + " is not rolled out (" + string(problem.Kind) + "): " + problem.Text,
		})
	}
	record.Head, record.Problem = s.Head, &problem
}

// accept makes head what the rollout goes to. A stack that comes back has its
// volumes again.
func (ch *change) accept(record *swarm.StackRecord, head swarm.Rendered) {
	if head.Unbuilt {
		ch.awaitBuilds(record, head)
		return
	}
	if ch.hold(record, head) {
		return
	}
	ch.transfer(record)
	releaseMigrations(record, head.Revision)
	record.Head, record.Accepted = head, head
	record.Problem, record.Removing, record.Reread = nil, false, nil
	ch.unorphan(ch.view().VolumesOwnedBy(record.Name))
}

// rename is renameStack for a command without a Transfer. Leaders propose that only for a stack
// whose volumes have no data.
func (ch *change) rename(from, to swarm.StackName) (swarm.StackRecord, bool) {
	record, exists := ch.renameStack(from, to)
	if !exists {
		return record, false
	}
	for _, v := range list[swarm.KeptVolume](ch.txn, tableVolumes, byIDPrefix, string(from)+"/") {
		remove(ch.txn, tableVolumes, v)
		v.ID = swarm.VolumeID(movedID(string(v.ID), from, to))
		put(ch.txn, tableVolumes, v)
	}
	return record, true
}

// renameStack moves a stack's record, keys, tasks, endpoints and networks to another name, and
// returns the record. Task ids stay: containers bear them.
func (ch *change) renameStack(from, to swarm.StackName) (swarm.StackRecord, bool) {
	record, ok := get[swarm.StackRecord](ch.txn, tableStacks, string(from))
	if !ok {
		return record, false
	}
	remove(ch.txn, tableStacks, record)
	ch.marks.stack(from)
	ch.renameGenerated(record, to)
	record.Name = to
	if ch.recorded || ch.meta.Changes > 0 {
		names := make(map[swarm.StackName]uint64)
		maps.Copy(names, record.FormerNames)
		names[from], record.FormerNames = ch.index, names
	}
	ch.renameKeyspace(from, to)
	ch.renameClaims(from, to)

	for _, t := range values(ch.tasks.of(from)) {
		t.Service = swarm.NewServiceID(to, t.Service.Name())
		t.Addresses = moved(t.Addresses, from, to)
		ch.tasks.put(t)
		ch.marks.node(t.Node)
	}
	prefix := string(from) + "/"
	for _, e := range list[swarm.Endpoint](ch.txn, tableEndpoints, byIDPrefix, prefix) {
		remove(ch.txn, tableEndpoints, e)
		e.Service = swarm.NewServiceID(to, e.Service.Name())
		e.VIPs = moved(e.VIPs, from, to)
		put(ch.txn, tableEndpoints, e)
	}
	for _, n := range list[swarm.AllocatedNetwork](ch.txn, tableNetworks, byIDPrefix, prefix) {
		remove(ch.txn, tableNetworks, n)
		n.ID = swarm.NetworkID(movedID(string(n.ID), from, to))
		put(ch.txn, tableNetworks, n)
	}
	return record, true
}

// moved returns the addresses with the stack's networks under its new name.
func moved(addresses []swarm.Address, from, to swarm.StackName) []swarm.Address {
	var out []swarm.Address
	for _, a := range addresses {
		a.Network = swarm.NetworkID(movedID(string(a.Network), from, to))
		out = append(out, a)
	}
	return out
}

// movedID replaces the stack's name at the front of an id, if it is there.
func movedID(id string, from, to swarm.StackName) string {
	if name, ok := strings.CutPrefix(id, string(from)+"/"); ok {
		return string(to) + "/" + name
	}
	return id
}

// without returns the map without those keys, and leaves the map as it is.
func without[V any](m map[string]V, names []string) map[string]V {
	if len(m) == 0 || len(names) == 0 {
		return m
	}
	next := maps.Clone(m)
	for _, name := range names {
		delete(next, name)
	}
	if len(next) == 0 {
		return nil
	}
	return next
}

// beginRemoval marks a stack for removal. The result of its last rollout's handover is not that of the removal.
func beginRemoval(record *swarm.StackRecord) {
	if !record.Removing {
		record.Rollout.Handover.Failed, record.Rollout.Handover.Blocked = false, false
	}
	record.Problem, record.Removing = nil, true
}
