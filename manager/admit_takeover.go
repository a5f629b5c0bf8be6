package manager

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// The risks of a stack that gives up data depend on whether another stack takes it over. While the giver
// waits, a commit that changes only the receiver can therefore make it necessary to judge the giver again.

// A mountKey identifies data and the path at which it is written. It is a hash, because a host path may
// contain a secret value. A refused commit keeps those of its predecessor in swarm.Problem.Promised.
type mountKey = swarm.VolumeID

// extraMounts returns what one revision writes and another does not. Either may be nil.
func extraMounts(with, without *swarm.Stack) (keys []mountKey) {
	if with == nil {
		return nil
	}
	common := extraMounts(without, nil)
	for _, service := range with.Services {
		for _, m := range service.Task.Mounts {
			data := m.WrittenData(with.Name)
			sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", data, m.Subpath, m.Target))
			if key := mountKey(fmt.Sprintf("sha256:%x", sum)); data != "" && !slices.Contains(common, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// pendingMounts returns what a stack's newest readable commit has yet to take over.
func (r *renderer) pendingMounts(ctx context.Context, record swarm.StackRecord) []mountKey {
	if record.Head.Content == "" {
		return promisedTo(record)
	}
	head, _ := r.content(ctx, record.Head.Content) // a new commit must be able to replace one that is lost
	healthy, _ := r.content(ctx, record.Healthy.Content)
	return extraMounts(head, healthy)
}

// changedTakeovers returns the mounts that gain and that lose their receiver with a judged proposal.
func (r *renderer) changedTakeovers(ctx context.Context, p *proposal) (gained, lost map[mountKey]bool) {
	gained, lost = make(map[mountKey]bool), make(map[mountKey]bool)
	for _, key := range p.contested { // the other writer may be a giver that waits for approval
		gained[key] = true
	}
	var before, after []mountKey
	for _, c := range p.candidates {
		if c.stack == nil { // givers wait for its fix
			continue
		}
		pending := r.pendingMounts(ctx, p.predecessor(c))
		before = append(before, pending...)
		for _, key := range extraMounts(c.stack, c.healthy) {
			after = append(after, key)
			if c.record.Head.Content == "" || !slices.Contains(pending, key) {
				gained[key] = true
			}
		}
	}
	for _, record := range p.removed {
		if repeated := p.stands(record) && record.Head.Content == ""; !repeated {
			before = append(before, r.pendingMounts(ctx, record)...)
		}
	}
	for _, kept := range p.keptStacks {
		before = append(before, r.pendingMounts(ctx, kept.record)...)
	}
	for _, key := range before {
		lost[key] = true
	}
	for _, key := range after {
		delete(lost, key)
	}
	return gained, lost
}

// outdatedGivers returns the admissions of waiting stacks whose data a proposal leaves without its receiver.
// A plan that is not approved yet is also outdated if the data gains one.
func (r *renderer) outdatedGivers(ctx context.Context, p *proposal) (planSet, error) {
	outdated := planSet{}
	gained, lost := r.changedTakeovers(ctx, p)
	if len(gained)+len(lost) == 0 {
		return outdated, nil
	}
	for record := range p.view.EachStack() {
		id := admissionOf(*record)
		if id == "" || record.Source != p.source.ID || p.superseded[id] {
			continue
		}
		base, errBase := r.content(ctx, revisions.Base(*record).Content)
		head, errHead := r.content(ctx, record.Head.Content)
		changed := func(key mountKey) bool { return lost[key] || gained[key] && p.stands(*record) }
		unreadable := errors.Join(errBase, errHead) != nil // loading it again repairs or reports that
		if unreadable || slices.ContainsFunc(extraMounts(base, head), changed) {
			outdated[id] = true
		}
	}
	return outdated, ctx.Err()
}
