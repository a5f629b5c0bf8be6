package manager

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A touch says whether a commit changed what a stack is rendered from.
type touch int

const (
	touchYes touch = iota
	touchNo
	touchUnknown // what the stack reads is known once it is rendered
)

// maxComparedPaths is how many changed paths are compared with what each stack reads. For a larger commit, it is
// cheaper to compare the digests of each stack's inputs.
const maxComparedPaths = 10_000

// progress is the way from what was read last of a source to a commit.
type progress struct {
	tree    *gitsync.Tree
	old     *sourceCache // what this leader read last; nil as its term begins
	changed []string     // since old
	all     bool         // what changed since old can't be told
	same    bool         // the state was made of this very commit

	// before returns the tree that the state was made of, and its stacks; nil if
	// it is no longer kept.
	before func() (*gitsync.Tree, map[swarm.StackName]gitsync.Found)
}

func (a *accepter) progress(view *store.View, source swarm.Source, from *gitsync.Commit, old *sourceCache) progress {
	p := progress{tree: from.Tree, old: old}
	if old != nil {
		changed, err := from.Tree.ChangedUpTo(old.tree, maxComparedPaths)
		p.changed, p.all = changed, err != nil
		p.before = func() (*gitsync.Tree, map[swarm.StackName]gitsync.Found) { return old.tree, old.found }
		return p
	}
	p.same = source.Status.Head == from.Revision && source.Status.Scope == scope(source, from.Revision)
	p.before = sync.OnceValues(func() (*gitsync.Tree, map[swarm.StackName]gitsync.Found) {
		last, err := a.config.Syncer.Commit(source, source.Status.Head)
		if err != nil {
			return nil, nil
		}
		stacks, err := gitsync.Discover(last.Tree, search(view, source))
		if err != nil {
			return nil, nil
		}
		found := make(map[swarm.StackName]gitsync.Found)
		for _, f := range stacks.Stacks {
			found[f.Name] = f
		}
		return last.Tree, found
	})
	return p
}

// touch tells by what is remembered whether the commit touched a stack.
func (p progress) touch(f gitsync.Found, record swarm.StackRecord) touch {
	if p.old != nil {
		reads, known := p.old.reads[f.Name]
		switch {
		case !gitsync.Same(p.old.found[f.Name], f):
			return touchYes
		case !p.all && len(p.changed) == 0, known && !p.changes(f, reads):
			return touchNo
		case known:
			return touchYes
		}
	}
	switch {
	case record.Name == "" || record.Removing || record.Held() && record.Head.Content == "":
		return touchYes
	case record.Inputs.Digest != "":
		now, err := gitsync.InputsOf(p.tree, f, record.Inputs.Paths)
		if err == nil && now.Digest == record.Inputs.Digest {
			return touchNo
		}
		return touchYes
	case p.same:
		return touchNo
	}
	return touchUnknown
}

// changes reports whether the commit changes a path that a stack was read from. The digest in a stack's record would
// not do, because it covers whole directories if the stack reads many files.
func (p progress) changes(f gitsync.Found, reads []string) bool {
	if !p.all {
		return gitsync.Touches(p.changed, f, reads)
	}
	paths := slices.Concat(reads, f.Files)
	was, errBefore := p.old.tree.Digest(paths)
	now, err := p.tree.Digest(paths)
	return errBefore != nil || err != nil || was != now
}

// noteInputs notes what a candidate was rendered from, and decides for one that had
// to be rendered for that. Where the tree of before is gone nothing speaks for
// the commit: what differs then waits for an approval.
func (p progress) noteInputs(c *candidate) (err error) {
	if c.inputs, err = gitsync.InputsOf(p.tree, c.found, c.reads); err != nil || c.touch != touchUnknown {
		return err
	}
	c.touch = touchNo
	before, found := p.before()
	if before == nil {
		return nil
	}
	was, err := gitsync.InputsOf(before, found[c.found.Name], c.reads)
	if err != nil {
		return err
	}
	if was.Digest != c.inputs.Digest {
		c.touch = touchYes
	}
	return nil
}

// compares reports whether what this build reads differently from another can be
// noted.
func (a *accepter) compares() bool {
	return a.config.Build != "" && a.store.Speaks(store.InputsLevel)
}

// outdated reports whether a stack that runs as git says was read by another
// build than this one.
func (a *accepter) outdated(record swarm.StackRecord) bool {
	return record.Problem == nil && record.Inputs.Build != a.config.Build
}

// keepUntouched takes those candidates out of the commit whose own files it did
// not touch: what runs of them stays. Where this build would render them
// otherwise, that is noted. Newcomers wait for an approval.
func (a *accepter) keepUntouched(ctx context.Context, c *commit, running map[swarm.StackName]string) error {
	var left []*candidate
	for _, candidate := range c.candidates {
		candidate.inputs.Build = a.config.Build
		candidate.keepsBuildFailure = a.store.Speaks(swarm.ChangeLevel) && candidate.variablesLeaveBuildFailed(c.view)
		candidate.noteVariableChange(running)
		if c.superseded[admissionOf(candidate.record)] {
			candidate.touch = touchYes
		}
		candidate.keepFailure()
		candidate.askForNewcomer()
		candidate.holdUpgradedBuild()
		stays := candidate.stays(a.regranted || candidate.regranted()) && !candidate.acceptsRegrant()
		if stays && candidate.onlyNames() {
			content := candidate.head.Content
			candidate.head, stays = candidate.record.Head, false
			candidate.head.Content = content
		}
		if candidate.isOnlyRetried() {
			// A stack that is only retried stays with the commit that changed it, so that a wait
			// for a later commit does not depend on it.
			candidate.head = withContent(candidate.record.Head, candidate.head)
		}
		if !stays {
			left = append(left, candidate)
			continue
		}
		note, err := a.reread(ctx, candidate)
		if err != nil {
			return err
		}
		if note != nil {
			c.notes = append(c.notes, *note)
		}
	}
	c.candidates = left
	return nil
}

// isOnlyRetried reports whether an untouched stack was read again because it waited, or is refused once more.
func (c *candidate) isOnlyRetried() bool {
	old := c.record
	if c.touch != touchNo || old.Problem == nil {
		return false
	}
	if old.Applied != nil {
		waitsAgain := old.Problem.Kind == swarm.ProblemApplied && c.problem != nil && c.problem.Kind == swarm.ProblemApplied
		return waitsAgain && c.head.Variables == old.Head.Variables
	}
	refusedAgain := refuses(old.Problem) && refuses(c.problem)
	return old.Problem.Kind == swarm.ProblemWaiting || old.AwaitsBuild() || refusedAgain
}

// stays reports whether a stack keeps its record though it was rendered: no
// commit touched it, and it waits for nothing outside. What an earlier build
// refused and this one does not waits for an approval.
func (c *candidate) stays(regranted bool) bool {
	if c.record.Applied != nil && !c.record.Applied.Local() && c.record.AwaitsBuild() && (c.touch == touchNo || c.record.Problem.Kind == swarm.ProblemBuilding) {
		return true // Head holds the applied revision until it is built
	}
	if manual.Held(c.record) && (c.touch == touchNo || !c.record.Problem.Hold.Failed) {
		return true // and until the stacks that were applied with it are prepared
	}
	if c.touch != touchNo || c.record.Applied != nil {
		return c.touch == touchNo && manual.ApplyRefused(c.record) && !c.record.Applied.Local()
	}
	newlyDenied := regranted && c.problem != nil && c.problem.Kind == swarm.ProblemPolicy
	old := c.record.Problem
	switch {
	case c.record.Held() && !newlyDenied:
		return true
	case newlyDenied:
		return false
	case old == nil, old.Kind == swarm.ProblemApproval, old.Kind == swarm.ProblemQuarantine:
		return true
	case c.record.AwaitsBuild():
		return !c.built
	case old.Kind == swarm.ProblemWaiting:
		return false
	}
	granted := regranted && old.Kind == swarm.ProblemPolicy
	if c.problem == nil && !granted && c.record.Inputs.Build != c.inputs.Build {
		c.ask("", swarm.Risk{Code: swarm.RiskUpgrade, Text: "an earlier build of gitswarm rejected this stack, but this build accepts it"})
	}
	return false
}

// reread is what is to be noted of an untouched stack; nil if nothing is.
func (a *accepter) reread(ctx context.Context, c *candidate) (*store.StackInputs, error) {
	if c.record.Problem != nil || c.problem != nil && c.problem.Kind == swarm.ProblemWaiting || len(c.generation.added) > 0 {
		return nil, nil // it is compared once it runs as git says
	}
	if c.problem == nil && c.needsOnlyLostImages() {
		return nil, nil // everything that comes from those images would appear to differ
	}
	note := &store.StackInputs{Name: c.found.Name, Version: c.record.Version, Inputs: c.inputs}
	why, err := a.difference(ctx, c)
	if err != nil {
		return nil, err
	}
	if why != "" {
		head := withContent(c.record.Head, c.head)
		note.Reread = &swarm.Reread{Head: head, Why: why, Since: a.now()}
		if head.Content != "" {
			problem := withRisks(nil, note.Name, "", swarm.Risk{Code: swarm.RiskUpgrade, Text: why})
			note.Reread.Plan = offer(approveCommand, member{note.Name, head.Content, problem})
			if old := c.record.Reread; old != nil && old.Head.Content == head.Content { // it is still the plan that was shown
				note.Reread.Plan = old.Plan
			}
		}
	}
	return note, nil
}

// needsOnlyLostImages reports whether a candidate is unbuilt only because no node has the images of
// the accepted revision, as after a site recovery.
func (c *candidate) needsOnlyLostImages() bool {
	return c.head.Unbuilt && c.accepted != nil && !slices.ContainsFunc(c.stack.Services, func(service swarm.Service) bool {
		before, _ := c.accepted.Service(service.Name)
		return service.BuildID != before.BuildID
	})
}

// difference says what this build makes of a stack's files that another build
// did not.
func (a *accepter) difference(ctx context.Context, c *candidate) (string, error) {
	if c.problem != nil && c.problem.Kind != swarm.ProblemQuarantine {
		return "this build of gitswarm rejects the stack's files; fix them in the next commit: " + c.problem.Text, nil
	}
	if c.head.Content == c.record.Accepted.Content {
		return "", nil
	}
	now, err := a.content(ctx, c.head.Content)
	if err != nil || now == nil || c.accepted == nil {
		return "", err
	}
	differences := reconciler.Compare(c.accepted, now)
	if len(differences) == 0 {
		return "", nil
	}
	return "this build of gitswarm renders the stack differently: " + strings.Join(differences, "; "), nil
}

// noteInputs records what the commit left as it was, but was read again.
func (a *accepter) noteInputs(ctx context.Context, c *commit) error {
	if len(c.notes) == 0 || !a.store.Speaks(store.InputsLevel) {
		return nil
	}
	return a.propose(ctx, store.Command{NoteInputs: &store.NoteInputs{Stacks: c.notes}})
}

// untouched reports whether a tree has what a stack was accepted from.
func untouched(tree *gitsync.Tree, f gitsync.Found, record swarm.StackRecord) bool {
	return record.Problem == nil && sameInputs(tree, f, record)
}

// sameInputs reports whether a tree has what a stack's newest commit was rendered from.
func sameInputs(tree *gitsync.Tree, f gitsync.Found, record swarm.StackRecord) bool {
	inherits := record.Transfer != nil && record.Transfer.From != "" // its variables count as pending until the rename
	if record.Inputs.Digest == "" || record.Removing || record.VariablesPending && !inherits {
		return false
	}
	now, err := gitsync.InputsOf(tree, f, record.Inputs.Paths)
	return err == nil && now.Digest == record.Inputs.Digest
}

// planUntouched lets a plan tell the truth of a stack that the planned commit does
// not touch: it stays as it was accepted. A plan of what the source says now shows
// what an approval of this build's reading would change. A stack that waits for
// the pending plan, or that failed, stays that way.
func (c *candidate) planUntouched(tree *gitsync.Tree, current, pending bool) {
	record := c.record
	quarantined := record.Problem != nil && record.Problem.Kind == swarm.ProblemQuarantine
	awaitsPlan := record.Problem != nil && pending
	if waits := record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting; waits && sameInputs(tree, c.found, record) {
		c.touch = touchNo // the push judges it again, but not as a part of its change
	}
	if blocked := quarantined || awaitsPlan; blocked && c.stack != nil && sameInputs(tree, c.found, record) {
		c.touch, c.problem, c.approved = touchNo, new(*record.Problem), true
		return
	}
	admitted := record.Problem == nil || record.Held() || record.AwaitsBuild()
	if admitted && sameInputs(tree, c.found, record) {
		c.touch, c.approved = touchNo, true // it got its approvals when these files were admitted
		if record.Held() && c.pending != nil && c.stack != nil {
			c.stack, c.head = c.pending, record.Head
		}
	}
	if c.before == nil || !untouched(tree, c.found, record) {
		return
	}
	c.touch = touchNo
	reread := record.Reread
	upgradeNeedsApproval := reread != nil && reread.Plan != ""
	if current && upgradeNeedsApproval && c.problem == nil {
		c.problem = &swarm.Problem{Kind: swarm.ProblemApproval, Text: reread.Why, Plan: reread.Plan}
		return
	}
	c.stack, c.head, c.problem = c.before, revisions.Base(record), nil
}
