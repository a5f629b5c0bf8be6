package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Apply deploys stacks from a local directory, for when committing to git is not possible. The
// stacks go through the same pipeline as a commit: loading, image resolution, policy and approval.
// Either all of them are accepted or none is.
func (m *Manager) Apply(ctx context.Context, request control.ApplyRequest, by string) (control.Applied, error) {
	if !m.store.Speaks(store.ApplyLevel) {
		return control.Applied{}, failure.Conflict("apply: a manager runs an older build that does not support apply", "gitswarm cluster upgrade")
	}
	p := &applier{
		planner: planner{renderer: m.renderer, request: control.PlanRequest{Stack: request.Stack}, view: m.store.View()},
		req:     request, by: by,
	}
	applied, err := p.apply(ctx)
	if errors.Is(err, store.ErrStale) {
		failed := conflict(control.CodeConcurrent, "apply: the stack was "+errtext.ConcurrentChange)
		failed.Remedy = "check it with gitswarm status, then apply again"
		return applied, failed
	}
	if err != nil {
		return applied, fmt.Errorf("apply %s: %w", cmp.Or(request.Path, "."), err)
	}
	return applied, m.watches.Retry(ctx, p.source.ID) // so that the source reports how its commit differs
}

// An applier handles one Apply request.
type applier struct {
	planner
	req     control.ApplyRequest
	by      string
	hostDir string // set by Up, which has no source

	// These are results for Up.
	outline develop.Outline
	starts  []string // services that were scaled to zero
}

func (p *applier) apply(ctx context.Context) (applied control.Applied, err error) {
	if p.source, err = planSource(p.view, p.req.Source); err != nil {
		return applied, err
	}
	p.source.Environment = cmp.Or(p.req.Environment, p.source.Environment)
	from, err := p.readDir()
	if err != nil {
		return applied, err
	}
	found, err := p.find(from.Tree)
	if err != nil {
		return applied, err
	}
	return p.accept(ctx, from, found)
}

// accept proposes the stacks, unless one of them is rejected.
func (p *applier) accept(ctx context.Context, from *gitsync.Commit, found []gitsync.Found) (applied control.Applied, err error) {
	c, err := p.evaluateAll(ctx, from, found)
	if err != nil {
		return applied, err
	}
	if err := p.rejection(c); err != nil {
		return applied, err
	}

	accept := &store.AcceptStacks{}
	for _, candidate := range c.candidates {
		if p.workTree != nil { // before the node creates any container
			if err := p.recordWorkTree(candidate); err != nil {
				return applied, err
			}
		}
		stack, _ := candidate.acceptance(p.now())
		stack.Applied = &swarm.Applied{By: p.by, Reason: p.req.Reason, At: p.now(), Source: p.source.ID, FromDocker: p.req.FromDocker, Dir: p.hostDir}
		stack.Applied.Tentative = p.isTentative(stack.Name)
		stack.Rescale = p.starts
		accept.Stacks = append(accept.Stacks, stack)
		applied.Stacks = append(applied.Stacks, stack.Name)
	}
	applied.Revision = from.Revision
	return applied, p.write(ctx, c, store.Command{By: p.by, AcceptStacks: accept})
}

// readDir builds a synthetic commit from the request's directory. The caller becomes the commit's
// author, and the request's reason becomes its subject.
func (p *applier) readDir() (*gitsync.Commit, error) {
	var from *gitsync.Commit
	var err error
	if p.workTree != nil {
		from, err = gitsync.FromFiles(p.workTree.Root, p.workTree.Paths, p.req.Dir)
	} else {
		from, err = p.uploaded(p.req.Dir)
	}
	if err != nil {
		return nil, err
	}
	const length = 40 // hex digits in a git object ID
	name, err := from.Tree.Hash("")
	if err != nil {
		return nil, err
	}
	from.Revision = swarm.NewRevision(manual.AppliedRef, name[len(name)-length:])
	from.Author, from.Subject, from.Committed = p.by, p.req.Reason, p.now()
	return from, nil
}

// find returns the stacks at or below the requested path, using the source's discovery rules.
func (p *applier) find(tree *gitsync.Tree) ([]gitsync.Found, error) {
	at := path.Clean("/" + p.req.Path)[1:]
	entry, err := tree.Stat(at)
	if err != nil {
		return nil, err
	}
	rule := search(p.view, p.source)
	switch {
	case at != "" && entry.IsDir():
		rule.Path = at
	case at != "":
		rule.Path = strings.TrimPrefix(path.Dir(at), ".")
	}
	discovered, err := gitsync.Discover(tree, rule)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(discovered.Stacks, func(f gitsync.Found) bool {
		return p.req.Stack != "" && f.Name != p.req.Stack || !entry.IsDir() && !slices.Contains(f.Files, at)
	})
	if len(found) == 0 && !entry.IsDir() {
		standalone, ok, err := gitsync.Alone(tree, at, rule.Repository)
		if err != nil {
			return nil, err
		}
		if ok {
			found = append(found, standalone)
		}
	}
	if len(found) == 0 {
		return nil, failure.Invalid("no matching stack found at or below this path", "run gitswarm validate PATH to list the stacks")
	}
	return found, nil
}

// evaluateAll runs the stacks through admission.
func (p *applier) evaluateAll(ctx context.Context, from *gitsync.Commit, found []gitsync.Found) (*proposal, error) {
	c := &proposal{view: p.view, source: p.source, revision: p.onSourceBranch(from), kept: len(p.view.Stacks())}
	c.consent = consent{by: byFlag, plan: p.req.Approve}
	var others control.PlanResult
	var err error
	if c.candidates, err = p.candidates(ctx, from, found, newSourceCache(from.Tree), &others); err != nil {
		return nil, err
	}
	for _, other := range others.Stacks {
		return nil, failure.Conflict(other.Problem.Text, "select that source with --source")
	}

	base, err := p.baseRules(p.source)
	if err != nil { // the repository is unreachable, which is the usual reason for an apply
		base, err = gitsync.FindRules(from.Tree)
	}
	if err != nil {
		return nil, err
	}
	if c.rules, err = p.customRules(p.view, base); err != nil {
		return nil, err
	}
	for _, candidate := range c.candidates {
		candidate.record.Applied = nil // an earlier apply does not block this one
		candidate.fromDocker = p.req.FromDocker
		if p.req.FromDocker || p.hostDir != "" {
			candidate.record.Quarantine = nil // repeating a migration or `up` retries content that failed
		}
		if p.hostDir != "" {
			p.checkWorkTree(candidate)
		}
		candidate.origin.Upload = true
		if candidate.inputs, err = gitsync.InputsOf(from.Tree, candidate.found, candidate.reads); err != nil {
			return nil, err
		}
		candidate.inputs.Build = p.config.Build
	}
	if err := p.judge(ctx, c); err != nil || p.hostDir == "" {
		return c, err
	}
	return c, p.requeueFailedBuilds(ctx, c.candidates[0].stack)
}

// rejection returns an error that explains why the stacks cannot be accepted, or nil if they can.
func (p *applier) rejection(change *proposal) error {
	for _, c := range change.candidates {
		if c.record.Suspended != "" {
			c.refuse(swarm.ProblemWaiting, fmt.Sprintf("it is suspended (%s): run `gitswarm stack resume %s` first", c.record.Suspended, c.found.Name))
		}
	}
	return change.rejected("nothing was applied")
}

// holdForApplied blocks a commit while the stack runs a definition that was deployed with `gitswarm
// apply`. A commit that contains the same definition is not blocked.
func (c *candidate) holdForApplied() {
	applied := c.record.Applied
	if applied == nil || applied.Local() || c.head.Content == c.record.Accepted.Content {
		return
	}
	text := fmt.Sprintf("different content was %s; commit the same content, or run `%s`", applied, c.record.EndHold())
	if c.record.RunsInDocker() { // committing the same content does not lift this hold
		text = fmt.Sprintf("the stack is running in Docker; run `%s`", c.record.EndHold())
	}
	c.problem = &swarm.Problem{Kind: swarm.ProblemApplied, Text: text}
}

// endsApply reports whether a command, which may be nil, lets an applied stack follow git again.
func endsApply(view *store.View, accept *store.AcceptStacks) bool {
	return accept != nil && slices.ContainsFunc(accept.Stacks, func(s store.AcceptStack) bool {
		record, _ := view.Stack(s.Name)
		return manual.IsAccepted(record) && s.Applied == nil && s.Problem == nil
	})
}
