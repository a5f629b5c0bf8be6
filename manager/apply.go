package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/errtext"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Apply deploys stacks from a local directory, for when committing to git is not possible. The
// stacks go through the same pipeline as a commit: loading, image resolution, policy and approval.
// Either all of them are accepted or none is.
func (m *Manager) Apply(ctx context.Context, request control.ApplyRequest, by string) (control.Applied, error) {
	if !m.store.Speaks(store.ApplyLevel) {
		return control.Applied{}, failure.Conflict("apply: a manager runs an older build that does not support apply", "gitswarm upgrade")
	}
	p := &applier{
		planner:  planner{renderer: m.renderer, request: control.PlanRequest{Stack: request.Stack}, view: m.store.View()},
		accepter: newAccepter(m.renderer, m.watches), req: request, by: by,
	}
	applied, err := p.apply(ctx)
	if errors.Is(err, store.ErrStale) {
		return applied, failure.Conflict("apply: the stack was "+errtext.ConcurrentChange, "check it with gitswarm status, then apply again")
	}
	if err != nil {
		return applied, fmt.Errorf("apply %s: %w", cmp.Or(request.Path, "."), err)
	}
	return applied, m.watches.Retry(ctx, p.source.ID) // so that the source reports how its commit differs
}

// An applier handles one Apply request.
type applier struct {
	planner
	accepter *accepter
	req      control.ApplyRequest
	by       string
	hostDir  string // set by Up, which has neither a source nor an accepter
}

func (p *applier) apply(ctx context.Context) (applied control.Applied, err error) {
	if p.source, err = planSource(p.view, p.req.Source); err != nil {
		return applied, err
	}
	p.keys = p.source.Environment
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
		stack, _ := candidate.acceptance(p.now())
		stack.Applied = &swarm.Applied{By: p.by, Reason: p.req.Reason, At: p.now(), Source: p.source.ID, FromDocker: p.req.FromDocker, Dir: p.hostDir}
		accept.Stacks = append(accept.Stacks, stack)
		applied.Stacks = append(applied.Stacks, stack.Name)
	}
	applied.Revision = from.Revision
	return applied, p.propose(ctx, store.Command{By: p.by, AcceptStacks: accept})
}

// readDir builds a synthetic commit from the request's directory. The caller becomes the commit's
// author, and the request's reason becomes its subject.
func (p *applier) readDir() (*gitsync.Commit, error) {
	from, err := gitsync.FromDir(p.req.Dir)
	if err != nil {
		return nil, err
	}
	const length = 40 // hex digits in a git object ID
	name, err := from.Tree.Hash("")
	if err != nil {
		return nil, err
	}
	from.Revision = swarm.NewRevision("applied", name[len(name)-length:])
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

// evaluateAll runs the stacks through the same steps that accept runs for a commit.
func (p *applier) evaluateAll(ctx context.Context, from *gitsync.Commit, found []gitsync.Found) (*commit, error) {
	c := &commit{cache: newSourceCache(from.Tree), kept: len(p.view.Stacks())}
	c.revision = swarm.NewRevision(p.source.Status.Head.Branch(), from.Revision.Commit()) // keep the source's branch, so that the apply does not look like a switch to another branch
	var others control.PlanResult
	var err error
	if c.candidates, err = p.candidates(ctx, from, found, c.cache, &others); err != nil {
		return nil, err
	}
	for _, other := range others.Stacks {
		return nil, failure.Conflict(other.Problem.Text, "select that source with --source")
	}

	base, err := p.baseRules()
	if err != nil { // the repository is unreachable, which is the usual reason for an apply
		base, err = gitsync.FindRules(from.Tree)
	}
	if err != nil {
		return nil, err
	}
	rules, err := p.customRules(p.view, base)
	if err != nil {
		return nil, err
	}
	needed := p.neededNetworks(ctx, p.view, nil)
	for _, candidate := range c.candidates {
		candidate.record.Applied = nil // an earlier apply does not block this one
		candidate.fromDocker = p.req.FromDocker
		if p.req.FromDocker || p.hostDir != "" {
			candidate.record.Quarantine = nil // repeating a migration or `up` retries content that failed
		}
		candidate.origin.Upload = true
		p.resolve(ctx, candidate)
		p.checkPolicy(ctx, p.view, candidate, rules)
		p.storeContent(ctx, candidate)
		p.checkHolds(ctx, p.view, candidate)
		if err := candidate.keepNeededNetworks(needed); err != nil {
			return nil, err
		}
		if candidate.inputs, err = gitsync.InputsOf(from.Tree, candidate.found, candidate.reads); err != nil {
			return nil, err
		}
		candidate.inputs.Build = p.config.Build
	}
	if p.hostDir != "" {
		return c, p.requeueFailedBuilds(ctx, c.candidates[0].stack)
	}
	return c, p.accepter.guardRemovals(ctx, p.view, p.source, c)
}

// rejection returns an error that explains why the stacks cannot be accepted, or nil if they can. A
// stack that needs approval is accepted if the request includes the plan's ID.
func (p *applier) rejection(c *commit) error {
	plan := "p-" + c.revision.Commit()[:8]
	var rejected, unapproved []string
	for _, candidate := range c.candidates {
		name, problem := string(candidate.found.Name), candidate.problem
		if reason := candidate.record.Suspended; reason != "" {
			rejected = append(rejected, fmt.Sprintf("%s is suspended (%s): run `gitswarm resume %s` first", name, reason, name))
		}
		switch {
		case problem == nil:
		case problem.Kind != swarm.ProblemApproval:
			rejected = append(rejected, name+": "+formatProblem(problem))
		case p.req.Approve != plan:
			unapproved = append(unapproved, name+": "+strings.ReplaceAll(problem.Text, approveCommand(problem.Plan), "the same command with "+errtext.ApproveFlag+plan))
		default:
			candidate.problem = nil
		}
	}
	if len(rejected)+len(unapproved) == 0 {
		return nil
	}
	code := control.CodeNotApplied
	if len(rejected) == 0 {
		code = control.CodeNotApproved
	}
	return &failure.Failure{
		Title: http.StatusText(http.StatusConflict), Status: http.StatusConflict, Code: code,
		Detail: "nothing was applied: " + strings.Join(append(rejected, unapproved...), "\n"),
	}
}

// formatProblem formats a problem with one line per finding, including its file and line number.
func formatProblem(problem *swarm.Problem) string {
	if len(problem.Refuse) == 0 {
		return problem.Text
	}
	var lines []string
	for _, f := range problem.Refuse {
		text := f.Text
		if f.File != "" {
			text = fmt.Sprintf("%s:%d: %s: %s", f.File, max(f.Line, 1), f.Rule, f.Text)
		}
		lines = append(lines, text)
	}
	return strings.Join(lines, "\n")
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
