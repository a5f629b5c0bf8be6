package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// New variables are for the revision that runs. That is not the stack's newest commit if the commit
// was rolled back, is refused, or waits. The commit that runs is then rendered again first.

// updateRunning deploys changed variables to the stacks of a source that do not run their newest
// commit. The result has an entry for each stack whose running revision uses the change: the reason
// why it did not get it, or "".
func (a *accepter) updateRunning(ctx context.Context, view *store.View, source swarm.Source, found []gitsync.Found) (map[swarm.StackName]string, error) {
	results := make(map[swarm.StackName]string)
	for record := range view.EachStack() {
		if record.Source != source.ID || !record.VariablesPending {
			continue
		}
		absent := !slices.ContainsFunc(found, func(f gitsync.Found) bool { return f.Name == record.Name }) // its removal or rename waits
		if absent && hasTwoCommits(*record) && record.Applied == nil && !record.Removing {
			const why = "the stack did not get the new variables, because it has containers of two commits"
			if err := a.rejectVariables(ctx, view, source, *record, why); err != nil {
				return nil, err
			}
		}
		if !runsEarlierCommit(*record, absent) {
			continue
		}
		if !absent && revisions.Base(*record).Variables == view.Variables(source.ID, record.Name, false) {
			results[record.Name] = ""
			continue
		}
		used, err := a.deployVariables(ctx, view, source, *record, absent)
		switch {
		case ctx.Err() != nil, errors.Is(err, store.ErrStale), errors.Is(err, store.ErrNotLeader):
			return nil, err
		case err != nil:
			results[record.Name] = fmt.Sprintf("%s, which is running, did not get the new variables: %v", revisions.Base(*record).Revision.Short(), err)
		case used:
			results[record.Name] = ""
		}
		if why := results[record.Name]; absent && why != "" {
			if err := a.rejectVariables(ctx, view, source, *record, why); err != nil {
				return nil, err
			}
		}
	}
	return results, a.endReturnedWaits(ctx, view, source, results)
}

// endReturnedWaits ends the wait for the variables of each stack that has returned from a failed move, once
// updateRunning has handled it in the view before. Its newest commit has them already, and is not rendered again.
func (a *accepter) endReturnedWaits(ctx context.Context, before *store.View, source swarm.Source, problems map[swarm.StackName]string) error {
	for handled := range before.EachStack() {
		if handled.Source != source.ID || !handled.VariablesPending {
			continue
		}
		view := a.store.View()
		record, _ := view.Stack(handled.Name)
		variables := view.Variables(source.ID, record.Name, false)
		rendered := record.Head.Variables == variables && before.Variables(source.ID, record.Name, false) == variables
		if !record.VariablesPending || !rendered || record.Problem == nil || record.Applied != nil {
			continue
		}
		update := revisions.Update(record, record.Head, record.Problem)
		if why := problems[record.Name]; why != "" {
			update.Warnings = append(slices.Clip(update.Warnings), swarm.Finding{Rule: changelog.VariablesRule, Class: swarm.Warned, Text: why})
		}
		accept := &store.AcceptStacks{Source: source.ID, Status: source.Status, Stacks: []store.AcceptStack{update}}
		if err := a.write(ctx, &proposal{view: view, keepsJoints: true}, store.Command{AcceptStacks: accept}); err != nil {
			return err
		}
	}
	return nil
}

// rejectVariables ends the wait for the variables of a stack that is no longer in git. For other stacks,
// rendering the newest commit ends it.
func (a *accepter) rejectVariables(ctx context.Context, view *store.View, source swarm.Source, record swarm.StackRecord, why string) error {
	renamed := &swarm.Problem{Kind: swarm.ProblemWaiting, Text: "a later commit renames the stack; " + why, Superseded: true}
	update := revisions.Update(record, record.Head, cmp.Or(record.Problem, renamed))
	update.Head.Variables = view.Variables(source.ID, record.Name, false)
	update.Warnings = []swarm.Finding{{Rule: changelog.VariablesRule, Class: swarm.Warned, Text: why}}
	accept := &store.AcceptStacks{Source: source.ID, Status: source.Status, Stacks: []store.AcceptStack{update}}
	return a.write(ctx, &proposal{view: view}, store.Command{AcceptStacks: accept})
}

// postponeVariables keeps new variables pending for each stack whose commit is blocked, unless
// updateRunning has handled them in the view before. It has not if they came together with the
// commit, or while it was loaded. The result names those stacks, which need another pass.
func (c *commit) postponeVariables(before *store.View) (postponed []swarm.StackName) {
	for _, candidate := range c.candidates {
		after, old := candidate.record, candidate.record.Head.Variables
		after.Head = candidate.head
		if candidate.problem != nil && after.Head.Variables != old && runsEarlierCommit(after, false) && !needsRunningUpdate(before, after.Name) {
			candidate.head.Variables, postponed = old, append(postponed, after.Name)
		}
	}
	return postponed
}

func needsRunningUpdate(view *store.View, name swarm.StackName) bool {
	record, _ := view.Stack(name)
	return record.VariablesPending && runsEarlierCommit(record, false)
}

// runsEarlierCommit reports whether all of a stack's containers are from one commit before its newest.
func runsEarlierCommit(record swarm.StackRecord, absent bool) bool {
	base := revisions.Base(record)
	earlier := base.Content != "" && (absent || base.Revision != record.Head.Revision)
	return earlier && !hasTwoCommits(record) && record.Applied == nil && !record.Removing
}

// hasTwoCommits reports whether a rollout is paused, or has rolled back only some of its groups.
func hasTwoCommits(record swarm.StackRecord) bool {
	return record.Rollout.Phase == swarm.PhasePaused || record.Rollout.Groups != nil
}

// deployVariables renders the commit that a stack runs with its stored variables, and admits the
// result. It reports whether they make a difference.
func (a *accepter) deployVariables(ctx context.Context, view *store.View, source swarm.Source, record swarm.StackRecord, absent bool) (used bool, err error) {
	base := revisions.Base(record)
	c, p, err := a.renderEarlier(ctx, view, source, record, base.Revision, func(*candidate) {})
	switch {
	case err != nil:
		return false, err
	case c.problem != nil && c.problem.Kind == swarm.ProblemApproval:
		return false, errors.New("they change where it keeps its data, which needs a commit")
	case c.problem != nil && c.problem.Kind == swarm.ProblemQuarantine:
		return false, errors.New("it has failed with these values before; to try them again, set them once more")
	case c.problem != nil:
		return false, errors.New(c.problem.Text)
	case c.head.Unbuilt:
		return false, errors.New("they change an image, which is built only for the newest commit")
	case c.head.Content == base.Content && !absent:
		return false, nil
	}
	next := swarm.Rendered{
		Revision: base.Revision, Content: c.head.Content, Variables: c.head.Variables, Uses: c.head.Uses, Override: c.head.Override,
		Author: c.variables.By, Subject: c.variables.Summary, Committed: c.variables.At,
	}
	accept := &store.AcceptStacks{Stacks: revisions.Instead(record, next, record.Accepted)}
	accept.Stacks[0].Retry = c.retriesVariables()
	if len(c.generation.added) > 0 { // otherwise the declarations of the newest commit stand
		accept.Stacks[0].Generated = c.generation.update
	}
	if absent { // no commit follows that would mark the variables as rendered, so this speaks for the source
		accept.Source, accept.Status, accept.Stacks[0].Released = source.ID, source.Status, true
		accept.Stacks[1].Head.Variables = next.Variables
		if accept.Stacks[1].Problem == nil {
			accept.Stacks = accept.Stacks[:1]
		}
	}
	return true, a.write(ctx, p, store.Command{AcceptStacks: accept})
}

// renderEarlier renders and judges a stack from a commit that it has had before. Prepare may change the candidate.
func (r *renderer) renderEarlier(
	ctx context.Context, view *store.View, source swarm.Source, record swarm.StackRecord, revision swarm.Revision, prepare func(*candidate),
) (*candidate, *proposal, error) {
	if revision.Branch() == manual.AppliedRef && record.Head.Revision.Branch() != manual.AppliedRef { // a git branch may have that name
		return nil, nil, errors.New("the cluster does not keep applied files; run `gitswarm stack apply` again, or push a fix")
	}
	from, err := r.earlierCommit(ctx, source, revision)
	if err != nil {
		return nil, nil, err
	}
	discovered, err := discoverEarlier(from.Tree, search(view, source))
	if err != nil {
		return nil, nil, err
	}
	at := slices.IndexFunc(discovered.Stacks, func(f gitsync.Found) bool { return f.Name == record.Name })
	if at < 0 {
		return nil, nil, errors.New("that commit does not have the stack")
	}
	c, err := r.candidate(ctx, from, discovered.Stacks[at], record)
	if err != nil {
		return nil, nil, err
	}
	c.origin.Source = source.ID
	prepare(c)
	p := &proposal{view: view, candidates: []*candidate{c}, rerenders: true}
	repository, err := r.baseRules(source)
	if err == nil {
		p.rules, err = r.customRules(view, repository)
	}
	if err == nil {
		err = r.render(ctx, r.decryptingTree(ctx, keyringOf(r.store.View(), source.ID, ""), from.Tree), p.candidates)
	}
	if err == nil {
		err = r.judge(ctx, p)
	}
	c.redact()
	return c, p, err
}

// discoverEarlier finds the stacks of a deployed commit, which may be from before the source had an environment.
func discoverEarlier(tree *gitsync.Tree, search gitsync.Search) (gitsync.Discovered, error) {
	discovered, err := gitsync.Discover(tree, search)
	if err != nil && search.Environment != "" {
		search.Environment = ""
		if plain, plainErr := gitsync.Discover(tree, search); plainErr == nil && plain.Environment == "" {
			return plain, nil
		}
	}
	return discovered, err
}

// earlierCommit returns a commit of a source, and fetches it if it is no longer cached.
func (r *renderer) earlierCommit(ctx context.Context, source swarm.Source, revision swarm.Revision) (*gitsync.Commit, error) {
	if commit, err := r.config.Syncer.Commit(source, revision); err == nil {
		return commit, nil
	}
	credential, err := sources.Credential(ctx, r.blobs, source.Credential)
	if err != nil {
		return nil, err
	}
	source.ID += "-running" // so that the commit is not taken for the source's newest
	return r.config.Syncer.FetchRevision(ctx, source, credential, revision)
}
