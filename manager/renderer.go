package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A renderer turns the files of a commit into stacks: it loads the Compose files, resolves images,
// evaluates policy and stores the content. Commits and plans share this pipeline. It keeps no
// per-source state.
type renderer struct {
	*clusterState
	rules  *policy.Rules
	loader compose.Loader
}

// candidate creates the candidate (the proposed new revision) for one stack of a commit. If the
// stack cannot be loaded, the candidate records the problem. An error means that data stored in the
// cluster could not be read.
func (r *renderer) candidate(ctx context.Context, from *gitsync.Commit, found gitsync.Found, record swarm.StackRecord) (*candidate, error) {
	c := &candidate{found: found, record: record, head: swarm.Rendered{
		Revision: from.Revision, Author: from.Author, Subject: from.Subject, Committed: from.Committed,
	}}
	c.origin.Commit = from
	c.all = r.contentsWith(ctx, []*candidate{c})
	if err := r.loadRevisions(ctx, c); err != nil {
		return nil, err
	}
	if len(found.Findings) > 0 {
		c.reads = append([]string{found.Dir + "/"}, found.Files...)
		c.refuse(swarm.ProblemLoad, found.Findings[0].Text, found.Findings...)
	}
	return c, nil
}

// loadRevisions reads the revisions that a candidate is compared with.
func (r *renderer) loadRevisions(ctx context.Context, c *candidate) error {
	var errs [3]error
	c.before, errs[0] = r.content(ctx, revisions.Base(c.record).Content)
	c.accepted, errs[1] = r.content(ctx, c.record.Accepted.Content)
	c.healthy, errs[2] = r.content(ctx, c.record.Healthy.Content)
	if c.record.Problem != nil {
		c.pending, _ = r.content(ctx, c.record.Head.Content) // a new commit must be able to replace one that is lost
	}
	c.pins = []*swarm.Stack{c.before, c.accepted, c.healthy}
	return errors.Join(errs[:]...)
}

// render loads the candidates from the commit's files, skipping those that already have a problem.
// An error means that the commit as a whole could not be read.
func (r *renderer) render(ctx context.Context, from compose.Tree, candidates []*candidate) error {
	var loadable []*candidate
	var projects []compose.Project
	for _, c := range candidates {
		project, err := r.project(ctx, c)
		if err != nil {
			return err
		}
		if c.workTree != nil {
			c.workTree.adapt(&project, c)
		}
		if c.problem == nil {
			loadable = append(loadable, c)
			projects = append(projects, project)
		}
	}
	for i, result := range r.loader.LoadAll(ctx, from, projects) {
		loadable[i].noteLoaded(result)
		if r.store.Speaks(swarm.ChangeLevel) {
			loadable[i].head.Uses = result.Loaded.VariableUse()
		}
	}
	if err := r.completeGenerated(ctx, from, loadable, projects, sharedValues{}); err != nil {
		return err
	}
	all := r.contentsWith(ctx, candidates)
	for _, c := range candidates {
		c.all = all
	}
	return ctx.Err()
}

func projectOf(f gitsync.Found) compose.Project {
	return compose.Project{
		Name: string(f.Name), Dir: f.Dir, Files: f.Files, Override: f.Override, EnvFiles: f.EnvFiles, Variables: f.Variables, Profiles: f.Profiles,
	}
}

// recordOrigin caches the paths of the files that a candidate was loaded from, and the stack's
// former name if it was renamed.
func (r *renderer) recordOrigin(ctx context.Context, view *store.View, source swarm.SourceID, c *candidate, cache *sourceCache) error {
	cache.reads[c.found.Name] = c.reads
	if c.record.Accepted.Content != "" {
		return nil
	}
	if c.stack == nil {
		cache.unread[c.found.Name], cache.was[c.found.Name] = true, c.former // a typo in a rename removes nothing
		return nil
	}
	former, _ := view.Stack(c.former)
	reverted := wasCalled(former, c.accepted, c.found.Name) // see findFormerNames
	if !reverted || leavesTree(view, cache, c.stack.Was) {
		c.former = cmp.Or(c.stack.Was, c.former)
	}
	if cache.was[c.found.Name] = c.former; c.former == "" {
		return nil
	}
	_, inCommit := cache.found[c.former]
	return r.continueFormer(ctx, view, source, c, inCommit)
}

// checkPolicy evaluates the built-in and custom policy rules, and checks for name and port
// conflicts.
func (r *renderer) checkPolicy(ctx context.Context, p *proposal, c *candidate) {
	if c.stack == nil {
		return
	}
	view := p.view
	c.future = r.ruleViolations(c, c.futureRules)
	r.checkNames(view, c)
	r.resolveExternalVolumes(ctx, view, c)
	if c.stack == nil {
		return
	}
	c.stopFirst()
	c.applyDockerGrants(view.Grants())
	verdict, err := r.rules.Judge(*c.stack, view.Grants(), c.place)
	switch {
	case err != nil:
		c.refuse(swarm.ProblemPolicy, err.Error())
	case verdict.Answer == swarm.Deny:
		c.refuse(swarm.ProblemPolicy, verdict.Violations[0].Text, verdict.Violations...)
	default:
		cluster, _ := view.Cluster()
		listening := claims.Cluster{Settings: cluster.Settings, Nodes: view.Nodes(), APIListen: r.config.APIListen}
		if taken := claims.APIDomain(c.stack, cluster.Settings, c.place); len(taken) > 0 {
			c.refuse(swarm.ProblemLoad, taken[0].Text, taken...)
		} else if taken := claims.ClusterPorts(c.stack, c.pins, listening, c.place); len(taken) > 0 {
			c.refuse(swarm.ProblemLoad, taken[0].Text, taken...)
		} else if taken := claims.Ports(c.stack, c.pins, listening.Nodes, c.place); len(taken) > 0 {
			c.refuse(swarm.ProblemWaiting, taken[0].Text, taken...)
		}
	}
	r.checkCustomRules(c, p.rules)
}

// storeContent stores the blobs that tasks and future leaders read by digest: file contents, task
// specs and the rendered stack.
func (r *renderer) storeContent(ctx context.Context, p *proposal, c *candidate) {
	if c.stack == nil {
		return
	}
	if r.storeDirectories(ctx, p, c); c.stack == nil {
		return
	}
	for i := 0; !r.store.Speaks(swarm.DefaultsLevel) && i < len(c.stack.Networks); i++ {
		c.stack.Networks[i].Plaintext = false // nothing is encrypted by default yet
	}
	for _, service := range reconciler.Ordered(c.stack) {
		if err := r.storeService(ctx, c, service); err != nil {
			c.refuse(swarm.ProblemWaiting, err.Error())
			return
		}
	}
	content, err := r.put(ctx, c.stack)
	if err != nil {
		c.refuse(swarm.ProblemWaiting, err.Error())
		return
	}
	c.head.Content, c.head.Unbuilt = content, len(c.stack.Builds) > 0
}

func (r *renderer) storeService(ctx context.Context, c *candidate, service *swarm.Service) error {
	for i := range service.Task.Files {
		file := &service.Task.Files[i]
		if file.Kind == swarm.FileDirectory {
			continue
		}
		digest, err := r.storeFile(ctx, c, *file)
		if err != nil {
			return fmt.Errorf("provide %s %s to service %s: %w", file.Kind, strings.TrimPrefix(file.Name, swarm.ExternalContent), service.Name, err)
		}
		file.Content = digest
	}
	if err := r.storePages(ctx, c, service); err != nil {
		return err
	}
	if err := r.sealSpec(ctx, c, service); err != nil {
		return err
	}
	r.dropIdleOptOut(c, service)
	r.applyReleaseDefaults(service)
	service.NeverRebalance = service.NeverRebalance && r.keepsSpread(c)
	c.setHostAccess(service, r.store.View().Grants())
	guardForwardAuth(service, c.pins)
	return r.assignSpec(ctx, c.stack, service, c.pins...)
}

// applyReleaseDefaults keeps the former defaults for order and ports until all managers know the new ones. An older
// leader would otherwise ask to approve its own reading of the files.
func (r *renderer) applyReleaseDefaults(service *swarm.Service) {
	if r.store.Speaks(swarm.DefaultsLevel) {
		service.AwaitsPorts = len(service.Ports) > 0 || len(service.Task.HostPorts) > 0 || len(service.Routes) > 0
		return
	}
	service.Exposed = ""
	for _, policy := range []*swarm.RolloutPolicy{&service.Update, &service.Rollback} {
		if policy.Order == swarm.AutoOrder {
			policy.Order = swarm.StopFirst
		}
	}
}

// dropIdleOptOut removes verify: false from a stack that has no automatic drills anyway. Earlier
// releases did not store the key, and such a stack must keep its digest.
func (r *renderer) dropIdleOptOut(c *candidate, service *swarm.Service) {
	automatic := c.record.AutomaticDrills || c.record.Name == "" && r.store.Speaks(swarm.EpochLevel)
	if b := service.Backup; b != nil && b.Verify.Automatic != nil && !*b.Verify.Automatic && !automatic {
		b.Verify.Automatic = nil
	}
}

// assignSpec sets the digest of the service's task spec, reusing the previous spec if it yields
// identical containers. The service's dependencies must already have their specs.
func (r *renderer) assignSpec(ctx context.Context, stack *swarm.Stack, service *swarm.Service, before ...*swarm.Stack) (err error) {
	service.Task.Follows = keepFollowed(stack, service, before)
	if kept, err := keepSpec(service, before); kept || err != nil {
		return err
	}
	service.Spec, err = r.put(ctx, service.Task)
	return err
}

// checkHolds rejects a stack whose definition is quarantined because it failed before.
func (r *renderer) checkHolds(ctx context.Context, p *proposal, c *candidate) {
	if c.preview {
		return
	}
	view := p.view
	if c.stack == nil {
		return
	}
	r.matchRebuilt(ctx, c)
	for _, q := range c.record.Quarantine {
		if q.Content == c.head.Content && !c.retriesVariables() {
			c.problem = &swarm.Problem{Kind: swarm.ProblemQuarantine, Text: fmt.Sprintf(
				"%s has the same content that failed in %s: %s; change it, or run `gitswarm retry %s`", c.head.Revision.Short(), q.Revision.Short(), q.Why, c.found.Name)}
		}
	}
	c.warnOfSplitData(view)
	c.holdForApplied()
	c.checkImplicitVolumes()
}

// place returns the position of a service's key in the Compose file.
func (c *candidate) place(service, key string) (file string, line int) {
	return c.loaded.Place(service, key)
}
