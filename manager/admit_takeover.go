package manager

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// The risks of a stack that gives up data depend on whether another stack takes it over. While the giver
// waits, a commit that changes only the receiver can therefore make it necessary to judge the giver again.

// A mountKey identifies data and the path at which it is written; see swarm.Problem.PendingMounts.
type mountKey = swarm.Digest

// inheritTakeovers passes what a stack has yet to take over on to the problem that replaces its current one.
func inheritTakeovers(problem *swarm.Problem, record swarm.StackRecord) {
	problem.Promised, problem.PendingMounts = promisedTo(record), storedMounts(record)
}

func storedMounts(record swarm.StackRecord) []mountKey {
	return cmp.Or(record.Problem, &swarm.Problem{}).PendingMounts
}

// keepTakeovers records in a blocked candidate's problem what its earlier commits have yet to take over.
func (p *proposal) keepTakeovers(c *candidate) {
	mounts := storedMounts(p.predecessor(c))
	replacesReceiver := len(c.record.Joint.Commits) > 0 && c.record.Head.Content != ""
	if c.stack == nil && replacesReceiver {
		mounts = slices.Concat(mounts, extraMounts(cmp.Or(c.pending, c.accepted), c.healthy))
	}
	c.problem.Promised, c.problem.PendingMounts = p.promised(c), slices.Compact(slices.Sorted(slices.Values(mounts)))
}

// refusedGivers returns guard.Change.Refused: the writers of the stacks that were refused in the commit with
// which a candidate has been waiting. Once it has asked about them, later commits ask too.
func (r *renderer) refusedGivers(ctx context.Context, p *proposal, c *candidate) (writers []singlewriter.Writer) {
	waited := c.record.Problem != nil && c.record.Problem.Kind == swarm.ProblemWaiting
	asked := slices.ContainsFunc(risksOf(c.record.Problem), func(r swarm.Risk) bool { return r.Code == swarm.RiskDisplacedData })
	if !waited && !asked {
		return nil
	}
	for other := range p.view.EachStack() {
		kind := cmp.Or(other.Problem, &swarm.Problem{}).Kind
		refused := kind == swarm.ProblemLoad || kind == swarm.ProblemPolicy
		related := other.Source == c.record.Source && (asked || other.Head.Revision == c.record.Head.Revision)
		repairs := func(k *candidate) bool { return k.found.Name == other.Name && k.proceeds() }
		if refused && related && !slices.ContainsFunc(p.candidates, repairs) {
			healthy, _ := r.content(ctx, other.Healthy.Content) // a lost revision must not block a new commit
			writers = append(writers, singlewriter.WritersOf(healthy)...)
		}
	}
	return writers
}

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
func (r *renderer) pendingMounts(ctx context.Context, record swarm.StackRecord) ([]mountKey, error) {
	if record.Head.Content == "" {
		return storedMounts(record), nil
	}
	head, errHead := r.content(ctx, record.Head.Content)
	healthy, errHealthy := r.content(ctx, record.Healthy.Content)
	return extraMounts(head, healthy), errors.Join(errHead, errHealthy)
}

// changedTakeovers returns the mounts that gain and that lose their receiver with a judged proposal.
func (r *renderer) changedTakeovers(ctx context.Context, p *proposal) (gained, lost map[mountKey]bool, err error) {
	gained, lost = make(map[mountKey]bool), make(map[mountKey]bool)
	for _, key := range p.contested { // the other writer may be a giver that waits for approval
		gained[key] = true
	}
	var before, after []mountKey
	pendingOf := func(record swarm.StackRecord) []mountKey {
		keys, failed := r.pendingMounts(ctx, record)
		err = errors.Join(err, failed)
		return keys
	}
	for _, c := range p.candidates {
		if c.stack == nil { // givers wait for its fix
			continue
		}
		if untouched := c.planned && c.approved; untouched { // a push would not judge it, so its takeovers stay
			continue
		}
		pending := pendingOf(p.predecessor(c))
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
			before = append(before, pendingOf(record)...)
		}
	}
	for _, kept := range p.keptStacks {
		before = append(before, pendingOf(kept.record)...)
	}
	for _, key := range before {
		lost[key] = true
	}
	for _, key := range after {
		delete(lost, key)
	}
	return gained, lost, err
}

// outdatedGivers returns the admissions of waiting stacks whose data a proposal leaves without its receiver.
// A plan that is not approved yet is also outdated if the data gains one.
func (r *renderer) outdatedGivers(ctx context.Context, p *proposal) (planSet, error) {
	outdated := planSet{}
	gained, lost, errReceivers := r.changedTakeovers(ctx, p)
	if errReceivers != nil { // a new commit must be able to replace content that is lost
		r.log.Warn("cannot read a pending takeover; checking all waiting givers again", "source", p.source.ID, "err", errReceivers)
	} else if len(gained)+len(lost) == 0 {
		return outdated, nil
	}
	for record := range p.view.EachStack() {
		id := admissionOf(*record)
		if id == "" || record.Source != p.source.ID || p.superseded[id] {
			continue
		}
		base, errBase := r.content(ctx, revisions.Base(*record).Content)
		head, errHead := r.content(ctx, record.Head.Content)
		changed := func(key mountKey) bool { return errReceivers != nil || lost[key] || gained[key] && p.stands(*record) }
		unreadable := errors.Join(errBase, errHead) != nil // loading it again repairs or reports that
		if unreadable || slices.ContainsFunc(extraMounts(base, head), changed) {
			outdated[id] = true
		}
	}
	return outdated, ctx.Err()
}
