package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Plan says what a commit or a folder would change, by the same steps that
// would change it: load, resolve, judge, diff, place. It proposes nothing.
func (m *Manager) Plan(ctx context.Context, request control.PlanRequest) (control.PlanResult, error) {
	p := &planner{renderer: m.renderer, request: request, view: m.store.View(), dryRun: true}
	result, err := p.plan(ctx)
	if err != nil {
		return result, fmt.Errorf("plan: %w", err)
	}
	return result, nil
}

// A planner answers one request.
type planner struct {
	*renderer
	workTree *workTree // set only by Up
	request  control.PlanRequest
	view     *store.View
	source   swarm.Source
	dryRun   bool // false for an apply

	siblings siblings     // none for an apply
	standing []*candidate // stacks that keep waiting for their pending plan
	planned  map[swarm.StackName]*swarm.Stack
}

func (p *planner) plan(ctx context.Context) (result control.PlanResult, err error) {
	if p.source, err = planSource(p.view, p.request.Source); err != nil {
		return result, err
	}
	commit, err := p.commit(ctx, &result)
	if err != nil {
		return result, err
	}
	if result.Revision = commit.Revision; result.Merge != nil && result.Merge.Known {
		return result, nil
	}
	p.source.Environment = cmp.Or(p.request.Environment, p.source.Environment)
	discovered, err := gitsync.Discover(commit.Tree, search(p.view, p.source))
	if err != nil {
		return result, fmt.Errorf("find stacks: %w", err)
	}
	result.Environment, result.Refresh = discovered.Environment, refreshChange(p.source.Status.Refresh, discovered.Refresh)

	declared, err := p.networks(ctx, commit, &result)
	if err != nil {
		return result, err
	}
	base, err := p.baseRules(p.source)
	if err != nil {
		return result, err
	}
	result.Rules = base.Changes(discovered.Rules)
	change, err := p.judgeCommit(ctx, func(superseded planSet) (*proposal, error) {
		result.Stacks, p.standing = nil, nil
		return p.proposal(ctx, commit, discovered, base, superseded, &result)
	})
	if err != nil {
		return result, err
	}
	change.candidates = append(change.candidates, p.standing...)
	p.recordMergeInputs(&result, change.candidates)
	planResumptions(change)
	p.planned = plannedContents(change)
	if result.PreviewData, err = p.previewDataChange(ctx, commit); err != nil {
		return result, fmt.Errorf("plan the data of previews: %w", err)
	}
	for _, c := range change.candidates {
		c.addFindings(policy.AsWarnings(c.future, c.problem))
		result.Stacks = append(result.Stacks, p.stack(ctx, c, declared))
	}
	result.Stacks = append(result.Stacks, p.removals(ctx, discovered, change)...)
	result.Stacks = slices.DeleteFunc(result.Stacks, func(s control.StackPlan) bool { return p.request.Stack != "" && s.Name != p.request.Stack })
	p.planJoint(ctx, change, result.Stacks)
	p.planBlockedRenames(change, result.Stacks)
	p.planHolds(discovered.Deploy, result.Stacks)
	slices.SortFunc(result.Stacks, func(a, b control.StackPlan) int { return cmp.Compare(a.Name, b.Name) })
	return result, nil
}

// refreshChange describes a change of the environment's data key, or returns "".
func refreshChange(old, next swarm.Refresh) string {
	switch {
	case next == old:
		return ""
	case next.From == "":
		return "the environment's data is no longer replaced with that of " + old.From
	}
	return fmt.Sprintf("the environment's data is REPLACED with the backups of %s on the schedule %q (%s), as far as grants allow",
		next.From, next.Schedule, cmp.Or(next.TimeZone, "UTC"))
}

// proposal returns what the planned commit would propose. The base rules are those that count now.
func (p *planner) proposal(ctx context.Context, commit *gitsync.Commit, discovered gitsync.Discovered, base *rulefile.Set, superseded planSet, result *control.PlanResult) (_ *proposal, err error) {
	change := &proposal{view: p.view, source: p.source, revision: p.onSourceBranch(commit), kept: len(discovered.Stacks), deploy: discovered.Deploy}
	if p.dryRun {
		p.siblings = p.siblingsOf(p.view, p.source.ID, change.revision, commit.Tree)
	}
	change.superseded, change.siblings = superseded, p.siblings
	cache := newSourceCache(commit.Tree)
	if change.candidates, err = p.candidates(ctx, commit, discovered.Stacks, cache, result); err != nil {
		return nil, err
	}
	if err := change.noteDepartures(cache); err != nil {
		return nil, err
	}
	if change.rules, err = p.customRules(p.view, base); err != nil {
		return nil, err
	}
	change.noteNewcomers(discovered.Listed)
	future := append(slices.Clone(change.rules[:len(change.rules)-1]), discovered.Rules)
	for _, c := range change.candidates {
		if c.futureRules = future; c.loaded.Secret || c.loaded.HidesStored() {
			c.futureRules = change.rules // a rule that the request brings could spell out a secret, letter by letter
		}
		if p.request.Dir != "" {
			c.rejectSecretImages()
		}
		if p.request.Foreign {
			p.keepFromRegistries(c)
		}
	}
	change.setAside = func(context.Context) error {
		var judged []*candidate
		for _, c := range change.candidates {
			if !superseded[admissionOf(c.record)] {
				c.planUntouched(commit.Tree, p.request.Ref == "" && p.request.Dir == "", change.stands(c.record))
			}
			c.askForNewcomer()
			c.refuseConflicts(result.Merge)
			if change.stands(c.record) && sameInputs(commit.Tree, c.found, c.record) { // the push would not judge it either
				p.standing = append(p.standing, c)
			} else {
				judged = append(judged, c)
			}
		}
		change.candidates = judged
		return nil
	}
	return change, nil
}

// onSourceBranch returns the revision that a commit would have on the source's branch. Under its own
// branch, it would look like a switch of the source to that one.
func (p *planner) onSourceBranch(commit *gitsync.Commit) swarm.Revision {
	return swarm.NewRevision(p.source.Status.Head.Branch(), commit.Revision.Commit())
}

// keepFromRegistries refuses a stranger's stack with an image from a registry of their choice.
func (p *planner) keepFromRegistries(c *candidate) {
	if c.stack == nil {
		return
	}
	if service, image := pullrequests.Elsewhere(c.stack, p.view.Registries(), p.acceptedStacks(p.view)); service != "" {
		c.refuse(swarm.ProblemLoad, fmt.Sprintf("image %s of service %s is from a registry that no stack uses, which is not allowed in a pull request from a fork; review the commit, then run `gitswarm plan`", image, service))
	}
}

// candidates renders the stacks that the plan is for. Those that belong to another
// source are in the result at once.
func (p *planner) candidates(ctx context.Context, commit *gitsync.Commit, found []gitsync.Found, cache *sourceCache, result *control.PlanResult) ([]*candidate, error) {
	var candidates []*candidate
	skip := p.skippable(commit.Tree, found, result)
	for _, f := range found {
		record, _ := p.view.Stack(f.Name)
		if p.request.Stack != "" && f.Name != p.request.Stack && (!p.dryRun || untouched(commit.Tree, f, record)) {
			cache.found[f.Name] = f // other stacks matter to a plan only if they change too
			continue
		}
		// Uploaded files need no access to the repository, so they must not reveal another source's stack.
		owner, foreign := owner(p.view, record, p.source.ID)
		if foreign && (p.request.Dir != "" || !p.siblings.release(record)) {
			result.Stacks = append(result.Stacks, control.StackPlan{Name: f.Name, Problem: &swarm.Problem{Kind: swarm.ProblemLoad, Text: ownedText(f.Name, owner)}})
			continue
		}
		if len(p.request.Profiles) > 0 {
			f.Profiles = p.request.Profiles
		}
		if cache.found[f.Name] = f; skip[f.Name] {
			result.Stacks = append(result.Stacks, control.StackPlan{Name: f.Name})
			continue
		}
		c, err := p.candidate(ctx, commit, f, record)
		if err != nil {
			return nil, err
		}
		c.origin.Source, c.workTree, c.fromSibling = p.source.ID, p.workTree, foreign
		c.planned, c.unmerged, c.fork = p.dryRun, p.dryRun && p.request.Ref+p.request.Dir != "", p.request.Foreign
		candidates = append(candidates, c)
	}
	tree := p.decryptingTree(ctx, keyringOf(p.view, p.source.ID, ""), commit.Tree)
	if p.request.Foreign {
		tree = pullrequests.UntrustedTree{Tree: commitfiles.Of(commit.Tree)}
	}
	if err := p.findFormerNames(ctx, p.view, candidates, cache, p.dryRun); err != nil {
		return nil, err
	}
	if err := p.render(ctx, tree, candidates); err != nil {
		return nil, err
	}
	for _, c := range candidates {
		if err := p.recordOrigin(ctx, p.view, p.source.ID, c, cache); err != nil {
			return nil, err
		}
	}
	return candidates, nil
}

// networks says what a commit changes of the networks that stacks share, and
// returns them as they would be.
func (p *planner) networks(ctx context.Context, from *gitsync.Commit, result *control.PlanResult) (declared []swarm.AllocatedNetwork, err error) {
	wanted, err := gitsync.DeclaredNetworks(from.Tree, gitsync.Search{Path: p.source.Path, Rule: p.source.Discovery})
	if err != nil {
		return nil, err
	}
	declarations, err := p.declarations(ctx, p.view, p.source.ID, "", wanted)
	for _, d := range declarations {
		result.Networks = append(result.Networks, d.NetworkPlan)
		if d.put != nil {
			declared = append(declared, *d.put)
		}
	}
	return declared, err
}

// planSource returns the source that was named, or the only one.
func planSource(view *store.View, id swarm.SourceID) (swarm.Source, error) {
	watched := view.Sources()
	if id != "" {
		source, found := view.Source(id)
		if !found {
			return source, sources.ErrNotWatched
		}
		return source, nil
	}
	switch len(watched) {
	case 0:
		return swarm.Source{}, errors.New("no source is configured; run `gitswarm init --repo URL`")
	case 1:
		return watched[0], nil
	}
	return swarm.Source{}, fmt.Errorf("%d sources are configured; select one with %s", len(watched), status.SourceChoices(watched))
}

// commit reads what the plan is for: a folder, a branch, or what was accepted last.
func (p *planner) commit(ctx context.Context, result *control.PlanResult) (commit *gitsync.Commit, err error) {
	if p.request.Dir != "" {
		return p.uploaded(p.request.Dir)
	}
	if p.request.Ref == "" {
		return p.config.Syncer.Commit(p.source, p.source.Status.Head)
	}
	credential, err := sources.Credential(ctx, p.blobs, p.source.Credential)
	if err != nil {
		return nil, err
	}
	if p.request.Against != "" {
		result.Merge, commit, err = p.merge(ctx, credential)
		return commit, err
	}
	return p.fetchBranch(ctx, credential, p.request.Ref)
}

// uploaded reads an uploaded directory, which may refer to directories of the source's latest commit.
func (p *planner) uploaded(dir string) (*gitsync.Commit, error) {
	return gitsync.FromUpload(dir, func() (*gitsync.Commit, error) { return p.config.Syncer.Commit(p.source, p.source.Status.Head) })
}

// fetchBranch reads the newest commit of another branch of the source.
func (p *planner) fetchBranch(ctx context.Context, credential swarm.Credential, branch string) (*gitsync.Commit, error) {
	source := p.source
	source.ID += swarm.SourceID("-plan-" + branch) // so that the source itself does not hold the commit
	source.Branch = branch
	commit, err := p.config.Syncer.Fetch(ctx, source, credential)
	if err != nil {
		return nil, fmt.Errorf("read branch %s: %w", branch, err)
	}
	return commit, nil
}

// stack compares what a candidate wants with what runs, and places what would
// start.
func (p *planner) stack(ctx context.Context, c *candidate, declared []swarm.AllocatedNetwork) control.StackPlan {
	c.redact()
	plan := control.StackPlan{Name: c.found.Name, Problem: c.problem, Findings: c.loaded.Findings, Files: c.loaded.Files}
	if c.stack == nil {
		return plan
	}
	for _, f := range (status.Snapshot{Nodes: p.view.Nodes(), BackupTargets: p.view.BackupTargets()}).ProtectionWarnings(c.stack.WithoutPreStart()) {
		f.File, f.Line = c.place(f.Service, "x-gitswarm")
		plan.Findings = append(slices.Clip(plan.Findings), f)
	}
	stackView, found, err := p.viewBefore(ctx, c)
	if err != nil {
		plan.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: err.Error()}
		return plan
	}
	if !found {
		stackView = reconciler.View{Record: swarm.StackRecord{Name: c.found.Name}, Nodes: p.view.Nodes()}
	}
	stackView.Previous, stackView.Accepted, stackView.Record.Accepted = c.before, c.assumingSameMetadata(), c.head
	stackView.LockHolders = lockHolders(p.view.Keyspace(c.found.Name), stackView.Accepted)
	stackView.Record.Removing, stackView.Record.ScaleEnds = false, c.plannedScaleEnds(stackView)
	plan.Plan, plan.Interrupted = reconciler.Diff(stackView), reconciler.Interrupted(stackView)
	plan.Findings = slices.Concat(plan.Findings, c.backupStops(), c.newImplicitVolumes(), c.excludedDirectories(p.view))
	for _, f := range lowMemoryLimits(ctx, p.agents.history, stackView) {
		f.File, f.Line = c.placeMemoryLimit(f)
		plan.Findings = append(slices.Clip(plan.Findings), f)
	}

	stackView = p.asPlaced(c, stackView)
	stackView.Planned = p.planned
	for _, line := range p.placer.PlanHandovers(p.view, stackView) {
		plan.Waits = append(plan.Waits, c.loaded.Hide(line))
	}
	refusal := p.placer.PlacePlan(p.view, stackView, &plan.Plan)
	obstacles, wait := p.placer.PlanObstacles(p.view, stackView, declared)
	if refusal != "" {
		obstacles = append([]string{refusal}, obstacles...)
	}
	if plan.Problem == nil && len(obstacles) == 0 {
		obstacles = p.bucketObstacles(ctx, stackView, declared)
	}
	if plan.Problem == nil && len(obstacles) > 0 {
		plan.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: obstacles[0]}
	}
	p.planUpgrades(ctx, c, &plan)
	if !c.preview {
		p.planRecoveryPoints(ctx, stackView, &plan)
	}
	c.planImageUpdates(&plan)
	if len(plan.Plan.Steps) > 0 {
		plan.Ports = c.plannedPorts()
		if wait != "" {
			plan.Waits = append(plan.Waits, "would wait: "+wait)
		}
	}
	plan.Plan.Steps = slices.Concat(c.buildSteps(p.view), c.transferSteps(p.view), c.generationSteps(), plan.Plan.Steps)
	if stackView.Record.IsStopped() && len(plan.Plan.Steps) > 0 {
		plan.Interrupted = nil
		f := swarm.Finding{Rule: "services", Class: swarm.Warned, Text: "the stack is stopped: changes wait for `gitswarm start " + string(plan.Name) + "`"}
		f.File, f.Line = c.place(plan.Plan.Steps[0].Service, "image")
		plan.Findings = append(slices.Clip(plan.Findings), f)
	}
	c.redactPlan(&plan)
	return plan
}

// removals are the plans of stacks that the commit no longer has.
func (p *planner) removals(ctx context.Context, discovered gitsync.Discovered, change *proposal) []control.StackPlan {
	var plans []control.StackPlan
	there := make(map[swarm.StackName]bool, len(discovered.Stacks))
	for _, f := range discovered.Stacks {
		there[f.Name] = true
	}
	for record := range p.view.EachStack() {
		if there[record.Name] {
			continue
		}
		renamed := slices.ContainsFunc(change.candidates, func(c *candidate) bool { return c.former == record.Name })
		followsGit := record.Source == p.source.ID && !record.Removing && record.Applied == nil
		if renamed || !followsGit || p.siblings.receive(*record) {
			continue
		}
		stackView, _, err := p.viewStack(ctx, p.view, record.Name)
		if err != nil {
			continue
		}
		stackView.Record.Removing, stackView.Accepted = true, nil
		plan := control.StackPlan{Name: record.Name, Plan: reconciler.Diff(stackView), Ports: status.PortChanges(stackView.Healthy, nil)}
		plan.Findings = removalReasons(discovered, record.Path)
		if p.view.Keyspace(record.Name).KeyCount() > 0 {
			plan.Plan.Steps[0].Why += "; its keys in the key-value store are kept for 7 days"
		}
		plan.Problem = change.asked[record.Name]
		for _, kept := range change.keptStacks {
			if kept.record.Name == record.Name {
				plan.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: kept.reason}
			}
		}
		plans = append(plans, plan)
	}
	return plans
}
