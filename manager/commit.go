package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// A commit is what one commit of a source gives: its stacks, as far as they
// must be looked at.
type commit struct {
	proposal // stacks that the commit did not touch are no candidates

	parents    []string            // commits that it followed
	notes      []store.StackInputs // of stacks that it did not touch, but that were read again
	passedOver []swarm.Finding     // files of the commit that look like stacks and are none
	problem    string              // what of the commit can't be read; the rest is accepted
	conflicts  []changelog.Part    // its stacks whose names other sources have
	cache      *sourceCache        // what to remember once the commit is accepted

	namesRemovals bool // all managers can store swarm.Removal.Service
}

// A candidate is one stack of a commit on its way to being accepted.
type candidate struct {
	found    gitsync.Found
	origin   builds.Origin
	record   swarm.StackRecord // as it is now; zero for a new stack
	before   *swarm.Stack      // what the change builds on, see revisions.Base; nil for a new stack
	accepted *swarm.Stack      // what is accepted now, even if it was rolled back
	healthy  *swarm.Stack      // what was healthy last; nil if nothing was
	pending  *swarm.Stack      // an earlier commit that waits to be accepted; nil if there is none
	pins     []*swarm.Stack    // what its images may have been resolved to before, the newest first
	loaded   compose.Loaded
	reads    []string     // paths that decide what it renders to
	inputs   swarm.Inputs // the same, for the state
	touch    touch        // whether the commit changed them
	built    bool         // the builds that it waited for have succeeded
	newcomer bool         // it needs an approval for where it lies
	stack    *swarm.Stack // what the commit wants; nil if it can't be rendered
	head     swarm.Rendered
	problem  *swarm.Problem
	all      contents // of the stacks beside it, and of itself

	former   swarm.StackName // the stack that a new one continues
	transfer *swarm.Transfer // what it takes over; nil if nothing

	variables  variables.Set // the stored ones that it is rendered with
	generation generation    // the generated ones
	planned    bool          // it is rendered for a plan
	unmerged   bool          // the plan's files are not those of the source's branch
	fork       bool          // they are from a fork
	workTree   *workTree     // set if `gitswarm up` runs it in place
	fromDocker bool          // it is being migrated from Docker
	preview    bool          // it is a preview, whose data is disposable
	fresh      []string      // images whose tags must be resolved again

	futureRules []*rulefile.Set // of a plan: the rules that count once it is merged
	future      []swarm.Finding // its violations of them

	fromSibling bool // it moves here from another source, with its stored variables

	approved bool // its risks were judged before

	keepsBuildFailure bool // only its variables changed, and it still needs a build that has failed

	// These describe a revision that was rendered before and is deployed by a command.
	stored  bool
	changes bool     // the command brings the revision; otherwise the stack has it already
	starts  []string // services that get new containers even if they are unchanged
}

// onlyInPlan reports whether the push would not load a planned stack. Checks then use its stored record.
func (c *candidate) onlyInPlan() bool {
	return c.planned && c.touch == touchNo && c.problem == nil && c.record.Problem == nil
}

// load renders the stacks of a commit whose files differ from what was last
// read, those that wait for something outside of the cluster, and those that
// another build of gitswarm has read last.
func (a *accepter) load(ctx context.Context, view *store.View, source swarm.Source, from *gitsync.Commit, discovered gitsync.Discovered, superseded planSet) (*commit, error) {
	found := discovered.Stacks
	c := &commit{
		proposal: proposal{view: view, source: source, revision: from.Revision, kept: len(found), deploy: discovered.Deploy, refresh: discovered.Refresh},
		parents:  from.Parents, cache: newSourceCache(from.Tree),
	}
	if source.Environment == "" && a.store.Speaks(swarm.VariablesLevel) {
		c.inferred = discovered.Environment
	}
	c.namesRemovals = a.store.Speaks(swarm.ChangeLevel)
	c.siblings = a.siblingsOf(view, source.ID, from.Revision, from.Tree)
	old := a.caches[source.ID]
	progress := a.progress(view, source, from, old)
	c.cache.compared = a.compares()
	var err error
	if c.cache.rules, err = a.customRules(view, discovered.Rules); err != nil {
		return nil, err
	}
	c.rules, c.superseded = c.cache.rules, superseded
	compare, reruled := c.cache.compared && (old == nil || !old.compared), old != nil && old.rulesChanged(c.cache.rules)
	for _, f := range found {
		record, _ := view.Stack(f.Name)
		owner, foreign := owner(view, record, source.ID)
		if foreign && !c.adopts(record) {
			c.refuseName(f.Name, owner)
			continue
		}
		c.cache.found[f.Name] = f
		touch := progress.touch(f, record)
		isFormer := func(other gitsync.Found) bool { return other.Name == record.Transfer.From }
		formerReturns := record.Transfer != nil && slices.ContainsFunc(found, isFormer) // before its rename was deployed
		if record.Source != source.ID || formerReturns || superseded[admissionOf(record)] && !record.VariablesPending {
			touch = touchYes
		}
		switch waits := record.Problem != nil && (record.Problem.Kind == swarm.ProblemWaiting || reruled && record.Problem.Kind == swarm.ProblemPolicy); {
		case touch != touchNo, record.VariablesPending, waits, buildsDone(view, record), record.Applied != nil, compare && a.outdated(record):
		case record.Inputs.Grants != grantsDigest(view, source.ID, f.Name), old.lacksSubmodule(record):
		case old != nil && old.was[f.Name] != "" && record.Problem != nil &&
			(record.Problem.Kind == swarm.ProblemLoad || record.Problem.Kind == swarm.ProblemPolicy): // a rename depends on its former stack
		case old == nil && settled(record) && !a.regranted:
			if err := a.restoreCache(ctx, c.cache, record); err != nil {
				return nil, err
			}
			continue
		case old != nil:
			c.cache.carry(old, f.Name, record.Accepted.Content != "")
			continue
		}
		candidate, err := a.candidate(ctx, from, f, record)
		if err != nil {
			return nil, err
		}
		candidate.origin.Source, candidate.built = source.ID, buildsDone(view, record)
		candidate.touch, candidate.fromSibling = touch, foreign
		c.candidates = append(c.candidates, candidate)
	}
	if err := a.findFormerNames(ctx, view, c.candidates, c.cache, true); err != nil {
		return nil, err
	}
	if err := a.render(ctx, a.decryptingTree(ctx, keyringOf(view, source.ID, c.inferred), from.Tree), c.candidates); err != nil {
		return nil, err
	}
	for _, candidate := range c.candidates {
		if err := progress.noteInputs(candidate); err != nil {
			return nil, err
		}
		candidate.inputs.Grants = grantsDigest(view, source.ID, candidate.found.Name)
		if candidate.touch == touchNo && !candidate.record.VariablesPending && candidate.record.Problem == nil {
			candidate.pins = slices.Insert(candidate.pins, 0, candidate.accepted) // it is compared with what was accepted
		}
		if err := a.recordOrigin(ctx, view, source.ID, candidate, c.cache); err != nil {
			return nil, err
		}
	}
	c.passedOver = storableFindings(fewFindings(discovered.Unused(func(f gitsync.Found) []string { return c.cache.reads[f.Name] })))
	c.noteNewcomers(discovered.Listed)
	if err := c.noteDepartures(c.cache); err != nil {
		return nil, err
	}
	return c, nil
}

// refuseName refuses a stack that has no record of its own to hold the problem.
func (c *commit) refuseName(name swarm.StackName, owner swarm.SourceID) {
	c.problem = ownedText(name, owner)
	c.conflicts = append(c.conflicts, changelog.Part{
		Stack: name, To: swarm.Rendered{Revision: c.revision}, NameTaken: true,
		State: changelog.State{Outcome: changelog.Failed, Cause: changelog.Refused, Reason: c.problem},
	})
}

func ownedText(name swarm.StackName, owner swarm.SourceID) string {
	return fmt.Sprintf("stack %q already belongs to source %s; rename one of them with `name:` in gitswarm.yaml or its Compose file", name, owner)
}

// find lists the stacks that a commit has. What keeps it from being read stays
// the source's problem until another commit comes.
func (a *accepter) find(source swarm.Source, from *gitsync.Commit) (gitsync.Discovered, error) {
	cluster, _ := a.store.View().Cluster()
	found, err := gitsync.Discovered{}, error(nil)
	if from.Revision != source.Status.Head { // else it was taken before
		err = signature.CheckRef(cluster.Settings.CommitSigners, from.Raw, from.Tag, a.now())
	}
	if err == nil {
		found, err = gitsync.Discover(from.Tree, search(a.store.View(), source))
	}
	if err != nil && lacksEnvironment(source, from.Tree) {
		err = fmt.Errorf("%w; to remove the environment and its stacks, run `gitswarm source rm --env %s --purge`", err, source.Environment)
	}
	if err == nil && refusedForItsEnvironments(source, from) {
		_, err = gitsync.Discover(from.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	}
	if found.Deploy != nil && !a.store.Speaks(swarm.BuildLevel) {
		err = errors.New("a manager runs an older version that does not support windows: and after:; run `gitswarm cluster upgrade`")
	}
	if found.Refresh.From != "" && !a.store.Speaks(seeding.Level) {
		err = errors.New("a manager runs an older version that does not support data:; run `gitswarm cluster upgrade`")
	}
	if err != nil {
		err = fmt.Errorf("find stacks in %s: %w", from.Revision.Short(), err)
		a.unreadable[source.ID] = storableText(err.Error())
	}
	return found, err
}

// remember keeps what the next commit is compared with.
func (a *accepter) remember(source swarm.SourceID, c *commit) {
	a.caches[source] = c.cache
	a.unreadable[source] = c.problem
}

// owner tells which other source a stack belongs to, if any. The stacks of a
// source that is no longer watched are free to be taken over, those of previews are not.
func owner(view *store.View, record swarm.StackRecord, source swarm.SourceID) (swarm.SourceID, bool) {
	if record.Preview != nil {
		return record.Preview.Source + ", as a preview,", true
	}
	if record.Source == source || record.Source == "" {
		return record.Source, false
	}
	_, watched := view.Source(record.Source)
	return record.Source, watched
}

// noteLoaded makes the candidate what loading it gave.
func (c *candidate) noteLoaded(result compose.Result) {
	c.loaded, c.reads = result.Loaded, result.Loaded.Reads
	var refused *compose.Error
	switch err := result.Err; {
	case errors.As(err, &refused):
		c.reads = slices.Concat(refused.Reads, c.presumedReads())
		c.refuse(loadProblem(refused), err.Error(), refusals(refused.Findings)...)
	case err != nil: // the tree or the child failed, not what is written there
		c.refuse(swarm.ProblemWaiting, err.Error())
	default:
		c.stack = &c.loaded.Stack
	}
}

// presumedReads returns the paths that a refused load may not have reached. A commit to one of them belongs
// to the stack, and must not succeed as if it changed nothing.
func (c *candidate) presumedReads() []string {
	if c.found.Dir != "" {
		return append(slices.Clip(c.record.Inputs.Paths), c.found.Dir+"/")
	}
	return c.record.Inputs.Paths
}

// loadProblem sorts what a load refused: a file that a secret or config names
// may be on its way, anything else is for a commit to solve.
func loadProblem(refused *compose.Error) swarm.ProblemKind {
	for _, f := range refusals(refused.Findings) {
		if f.Code != swarm.FindingMissingFile {
			return swarm.ProblemLoad
		}
	}
	return swarm.ProblemWaiting
}

func (c *candidate) refuse(kind swarm.ProblemKind, text string, findings ...swarm.Finding) {
	c.problem = &swarm.Problem{Kind: kind, Text: text, Refuse: findings, Volumes: c.referencedVolumes()}
	c.redact()
	c.stack, c.head.Content, c.head.Unbuilt = nil, "", false
}

// refusals leaves the warnings out.
func refusals(findings []swarm.Finding) []swarm.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f swarm.Finding) bool { return f.Class != swarm.Refused })
}

// acceptance is the command that the commit comes down to, and whether it
// says anything new.
func (c *commit) acceptance(source swarm.Source, seen, now time.Time) (*store.AcceptStacks, bool) {
	accept := &store.AcceptStacks{Source: source.ID, Status: c.status(source, seen, now)}
	for _, candidate := range c.candidates {
		if candidate.problem != nil {
			c.keepTakeovers(candidate)
		}
		if stack, changed := candidate.acceptance(now); changed {
			accept.Stacks = append(accept.Stacks, stack)
		}
	}
	for _, record := range c.removed {
		if stack, changed := removal(record, c, now); changed {
			accept.Stacks = append(accept.Stacks, stack)
		}
	}
	for _, kept := range c.keptStacks {
		if stack, changed := kept.acceptance(c, now); changed {
			accept.Stacks = append(accept.Stacks, stack)
		}
	}
	withdrawn := c.withdrawals()
	accept.Stacks = append(accept.Stacks, c.newlyGated(source, slices.Concat(withdrawn, accept.Stacks))...)
	slices.SortFunc(accept.Stacks, func(a, b store.AcceptStack) int { return cmp.Compare(a.Name, b.Name) })
	accept.Stacks = append(withdrawn, accept.Stacks...) // before a rename takes their records

	old := source.Status
	changed := len(accept.Stacks) > 0 || old.Head != c.revision || old.Problem != accept.Status.Problem ||
		old.Environment != accept.Status.Environment ||
		old.Scope != accept.Status.Scope || !slices.Equal(old.PassedOver, accept.Status.PassedOver) || accept.Status.Seen.Sub(old.Seen) >= seenInterval
	return accept, changed
}

func (c *candidate) acceptance(now time.Time) (store.AcceptStack, bool) {
	c.redact()
	accept := store.AcceptStack{
		Name: c.found.Name, Path: storableText(c.found.Dir), Head: c.head, Problem: c.problem, Warnings: storableFindings(c.loaded.Findings),
		Version: c.record.Version, Inputs: c.inputs,
	}
	if c.problem != nil {
		c.problem.Text, c.problem.Refuse = storableText(c.problem.Text), storableFindings(c.problem.Refuse)
		c.problem.Since = now
		if old := c.record.Problem; old != nil && old.Kind == c.problem.Kind {
			c.problem.Since = old.Since
		}
	}
	if c.stack != nil {
		accept.Transfer, accept.Retry = c.transfer, c.retriesVariables()
		accept.Generated = c.generation.update
		accept.KeepsBuildFailure = c.keepsBuildFailure && c.problem == nil
	}
	if c.stack != nil && !c.head.Unbuilt {
		accept.Was = c.stack.Was
	}
	adopted := c.record.Source != c.origin.Source
	return accept, adopted || c.regranted() || accept.Generated != nil || !sameAnswer(c.record, accept)
}

// sameAnswer reports whether the record says already what accept would say.
func sameAnswer(record swarm.StackRecord, accept store.AcceptStack) bool {
	if record.Name == "" || record.Head != accept.Head || record.Removing || record.Path != accept.Path {
		return false
	}
	if accept.Problem == nil || record.Problem == nil {
		return accept.Problem == nil && record.Problem == nil
	}
	if accept.Problem.Plan != "" {
		renamed := func(t *swarm.Transfer) map[swarm.Digest]swarm.Digest { return cmp.Or(t, &swarm.Transfer{}).Revisions }
		return record.Problem.Plan == accept.Problem.Plan && maps.Equal(renamed(record.Transfer), renamed(accept.Transfer))
	}
	return record.Problem.Kind == accept.Problem.Kind && record.Problem.Text == accept.Problem.Text
}

func removal(record swarm.StackRecord, c *commit, now time.Time) (store.AcceptStack, bool) {
	accept := store.AcceptStack{Name: record.Name, Path: record.Path, Head: swarm.Rendered{Revision: c.revision}, Removed: true, Version: record.Version}
	if asked := c.asked[record.Name]; asked != nil {
		problem := *asked
		problem.Since = now
		accept.Problem = &problem
		return accept, pendingPlan(record) != problem.Plan
	}
	return accept, true
}
