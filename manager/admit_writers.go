package manager

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/guard"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// Three places keep the writers of different stacks apart. Admission refuses a second instance of a
// database on one volume. A rollout waits for the writer that it takes over from. The node checks both
// again before it starts a container.

// guardWriters keeps the services of different stacks from writing the same data.
func (r *renderer) guardWriters(ctx context.Context, p *proposal) (err error) {
	if p.previewStacks != nil { // they are judged together when the request is written
		return nil
	}
	// A stack that was admitted before its build comes last, and only rivals that got through count.
	for _, admitted := range []bool{false, true} {
		cluster := r.guardedCluster(ctx, p, &err)
		for _, c := range p.candidates {
			if c.proceeds() && c.approvedBeforeBuild() == admitted {
				risks, refusal := cluster.CheckWriters(p.guardedChange(c))
				if refusal != nil {
					p.contested = append(p.contested, extraMounts(c.stack, c.healthy)...)
				}
				c.noteWriters(risks, refusal)
				if refusal != nil { // the stacks that keep its rival from leaving must not wait for it in turn
					c.problem.InUse = refusal.Follows || slices.ContainsFunc(p.keptStacks, func(k keptStack) bool { return k.record.Name == refusal.Rival })
				}
			}
		}
	}
	return err
}

func (c *candidate) noteWriters(risks []swarm.Risk, refusal *guard.Refusal) {
	switch {
	case refusal != nil && refusal.Service != "":
		f := swarm.Finding{Rule: "services." + refusal.Service + ".volumes", Class: swarm.Refused, Service: refusal.Service, Text: refusal.Text}
		f.File, f.Line = c.place(f.Service, "volumes")
		c.refuse(swarm.ProblemWaiting, f.Text, f)
	case refusal != nil:
		c.refuse(swarm.ProblemWaiting, refusal.Text)
	case !c.approved:
		c.ask("", risks...)
	}
}

func (r *renderer) writersAfter(ctx context.Context, p *proposal) (future guard.Future, err error) {
	load := func(content swarm.Digest) (stack *swarm.Stack) {
		if err == nil {
			stack, err = r.content(ctx, content)
		}
		return stack
	}
	candidates := make(map[swarm.StackName]*candidate)
	for _, c := range p.candidates {
		if c.onlyInPlan() {
			continue
		}
		if candidates[c.found.Name] = c; c.proceeds() {
			future.Add(c.healthy, c.stack, c.stack)
		}
	}
	for _, record := range p.view.Stacks() {
		c := candidates[record.Name]
		if c != nil && c.proceeds() {
			continue
		}
		next, newest := revisions.Base(record).Content, record.Head.Content
		// A preview is accepted whole or not at all, so a stack that it renames cannot stay as it is.
		renamed := func(c *candidate) bool { return c.preview && c.former == record.Name }
		switch {
		case record.Removing, slices.Contains(p.dropped, record.Name), record.Preview != nil && slices.ContainsFunc(p.candidates, renamed),
			slices.ContainsFunc(p.removed, func(r swarm.StackRecord) bool { return r.Name == record.Name }):
			next, newest = "", ""
		case record.Held() || record.AwaitsBuild():
			next = newest
		case c != nil:
			newest = c.head.Content
		case record.Problem == nil && revisions.Withdrawn(record) && len(singlewriter.NewWriters(load(next), load(newest))) == 0:
			next = newest // a giver resumes with the fix of its receiver
		}
		future.Add(load(record.Healthy.Content), load(next), load(newest))
		if c == nil && p.stands(record) {
			future.Reserve(load(next), load(newest))
		}
	}
	return future, err
}
