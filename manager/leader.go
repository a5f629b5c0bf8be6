package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The route of a commit begins in gitsync/watch.go, which fetches it. It comes to accept by
// way of package sources and accepter.go.

// A leader leads the cluster for one term. All that it knows comes from the store
// and all that it wants is proposed to it, so whoever leads next goes on where it
// stopped.
type leader struct {
	*clusterState
	watches *sources.Watches
	siteControl
	commits *accepter // the first half of the route
	stacks  *advancer // the second half
}

// lead carries every commit and every status along the route, until ctx ends
// or leadership is lost.
func (m *Manager) lead(ctx context.Context) error {
	l := &leader{
		clusterState: m.clusterState, watches: m.watches, siteControl: m.siteControl,
		commits: newAccepter(m.renderer, m.watches), stacks: newAdvancer(m.renderer),
	}
	return l.lead(ctx)
}

func (l *leader) lead(ctx context.Context) error {
	if err := l.propose(ctx, store.Command{Lead: &store.Lead{Node: l.config.Node, Cluster: l.clusterID()}}); err != nil {
		return err
	}
	if err := l.foundCluster(ctx); err != nil {
		return err
	}
	if err := l.commits.applyGrants(ctx); err != nil {
		return err
	}
	l.registry.ForgetAll() // tags may have moved since this manager led before
	return controller.Run(ctx, l.log, append(l.controllers(), l.optionalControllers()...)...)
}

// controllers returns the controllers that every leader runs. The first three are the path of a
// commit.
func (l *leader) controllers() []controller.Controller {
	return []controller.Controller{
		controller.Wrap("sources", l.watches.Lead),   // fetches commits
		controller.Wrap("commits", l.commits.follow), // calls accept
		controller.Wrap("stacks", l.stacks.follow),   // calls advance
		controller.Wrap("builds", l.runBuilds),       // builds the images that accepted commits lack
		controller.Wrap("pre-pulls", l.prePullImages),
		controller.Wrap("traffic", l.collectTraffic),
		controller.Wrap("holds", l.commits.releaseHolds),
		l.commits.handoversController(),
		l.commits.failedAppliesController(),
		l.commits.followedVariablesController(),
		controller.Wrap("volume-moves", l.moveVolumes),
		controller.Wrap("standby", l.keepStandbyCopies),
		controller.Wrap("images", l.images.Run),
		controller.Wrap("site", l.site.Lead),        // backs up the state, and recovers a lost site
		controller.Wrap("site-fence", l.fence.Lead), // notices that the cluster was restored elsewhere
		l.runsController(),
		controller.Poll("cleanup", cleanupInterval, l.cleanUp),
		controller.PollLater("moved-copies", makeRoomInterval, l.volumes.MakeRoom),
		history.Archiver{Store: l.store, Blobs: l.blobs}.Controller(),
		controller.Wrap("managers", l.voters().Lead),
		controller.Wrap("floating-ip", func(ctx context.Context) error { return cluster.ReconcileFloatingIP(ctx, l.store, l.log) }),
		controller.PollLater("clock", clockEvery, l.keepTime),
	}
}

// accept is the first half of the route: from what a repository answered to
// stacks that the cluster has agreed to run. It touches no task. An answer
// whose At is zero is an earlier one that is looked at again.
func (a *accepter) accept(ctx context.Context, answer gitsync.Report) error {
	source, watched := a.store.View().Source(answer.Source)
	switch {
	case !watched || source.Suspended != "": // its watch is ending
		return nil
	case answer.Problem != nil:
		return a.recordProblem(ctx, source, answer.Problem.Error())
	case answer.Commit == nil:
		return a.recordUnchanged(ctx, source, answer)
	}

	began, reading := a.now(), describeReading(ctx, source, answer.Commit)
	found, err := a.find(source, answer.Commit)
	if _, ok := errors.AsType[*gitsync.ListingError](err); ok {
		return a.recordRefusal(ctx, source, answer.Commit, err.Error())
	}
	if err != nil {
		return a.recordProblem(ctx, source, err.Error())
	}
	if source, err = a.separate(ctx, source, found.Environment); err != nil { // once for each name of its environment
		return fmt.Errorf("separate the environment of %s: %w", source.ID, err)
	}
	if err := a.rebindRunning(ctx, source); err != nil { // changed grants, for stacks that run an earlier commit
		return fmt.Errorf("apply the grants of %s: %w", source.ID, err)
	}
	before := a.store.View()
	running, err := a.updateRunning(ctx, before, source, found.Stacks) // new variables, for stacks that run an earlier commit
	if err != nil {
		return fmt.Errorf("deploy the variables of %s: %w", source.ID, err)
	}
	var commit *commit
	load := func(superseded planSet) (_ *proposal, err error) { // the stacks that the commit touched, rendered
		if commit, err = a.load(ctx, a.store.View(), source, answer.Commit, found, superseded); err != nil {
			return nil, err
		}
		commit.setAside = func(ctx context.Context) error { return a.keepUntouched(ctx, commit, running) }
		commit.reading, commit.directories = reading, a.directories
		return &commit.proposal, nil
	}
	if _, err := a.judgeCommit(ctx, load); err != nil { // admission
		return fmt.Errorf("check %s: %w", answer.Commit.Revision, err)
	}
	if err := a.declare(ctx, source, answer.Commit, commit); err != nil { // networks that stacks share
		return fmt.Errorf("declare networks of %s: %w", answer.Commit.Revision, err)
	}

	postponed := commit.postponeVariables(before)
	if accept, changed := commit.acceptance(source, answer.At, began); changed {
		if err := a.takeBackRefusedVariables(ctx, commit.view, accept); err != nil {
			return fmt.Errorf("accept %s: %w", answer.Commit.Revision, err)
		}
		request := describeCommit(answer.Commit)
		request.Parts = append(a.inheritedParts(ctx, commit, accept.Stacks), commit.conflicts...)
		if err := a.write(ctx, &commit.proposal, store.Command{AcceptStacks: accept, Change: request}); err != nil {
			return fmt.Errorf("accept %s: %w", answer.Commit.Revision, err)
		}
		a.log.Info("commit accepted", "source", source.ID, "revision", commit.revision, "stacks", len(commit.candidates), "took", a.now().Sub(began))
	}
	if err := a.noteInputs(ctx, commit); err != nil {
		return fmt.Errorf("record stack inputs of %s: %w", answer.Commit.Revision, err)
	}
	a.remember(source.ID, commit)
	if slices.ContainsFunc(postponed, func(name swarm.StackName) bool { return needsRunningUpdate(a.store.View(), name) }) {
		return a.accept(ctx, gitsync.Report{Source: source.ID, Commit: answer.Commit})
	}
	return nil
}

// advance is the second half: one step of one stack, from what the cluster
// agreed to run to tasks that run it. The dispatcher carries the tasks to
// their nodes, the agents' statuses come back through the log, and the change
// they make brings the stack here again. It returns when time alone may ask
// for the next step. The caller has held allocating since before it took the view.
func (a *advancer) advance(ctx context.Context, view *store.View, name swarm.StackName) (askAt time.Time, err error) {
	now := a.store.Now()
	stack, found, err := a.viewStack(ctx, view, name)
	if err != nil || !found {
		a.responses.Watch(ctx, name, nil)
		return time.Time{}, err
	}
	stack = withJoint(a.withoutRetiredWriters(ctx, view, stack))
	stack.Obstacles = a.placer.Obstacles(view, stack, nil)            // would it fit, were it begun now?
	stack.Lent = stack.Record.Removing && a.networksInUse(view, name) // by other stacks
	stack.Crowded = a.placer.NoRoomBeside(view, stack)                // what must stop first, whatever its order
	stack.Traffic, stack.Unreachable = a.traffic.Totals(name)         // how its new replicas answer requests
	a.trackSharing(&stack)                                            // replicas that may separate when a node returns
	stack.OlderManagers = !a.store.Speaks(swarm.IngressLevel)
	if a.store.Speaks(swarm.ChangeLevel) {
		stack.Responses = a.responses.Results(name) // how its routes respond
	}
	if err := a.addObstacles(ctx, view, &stack); err != nil {
		return time.Time{}, fmt.Errorf("advance %s: %w", name, err)
	}
	if stack.Handovers, err = a.placer.Handovers(view, stack); err != nil { // domains, aliases and ports that move
		return time.Time{}, fmt.Errorf("advance %s: %w", name, err)
	}
	if stack, err = a.placer.WithLingering(view, stack); err != nil { // removed services that still serve them
		return time.Time{}, fmt.Errorf("advance %s: %w", name, err)
	}
	upgrades := a.holdForVersions(ctx, view, &stack)    // images that cannot read their data
	readAt := a.awaitBuckets(ctx, view, &stack, now)    // before a volume starts empty
	backingUp := a.awaitBackups(ctx, view, &stack, now) // before a migration or a new major version
	a.requestUpgrades(ctx, &stack, upgrades)

	decision, seeded, err := a.decide(ctx, view, stack, now) // reconciler.Advance
	if err != nil {
		return time.Time{}, fmt.Errorf("advance %s: %w", name, err)
	}
	defer func() {
		if err == nil { // nodes are asked about the routes that the decision has stored
			a.responses.Watch(ctx, name, decision.Watch)
		}
	}()
	if len(decision.Watch) > 0 && decision.Watch[0].Baseline { // the routes must not change yet
		return decision.AskAt, nil
	}
	decide, err := a.assignResources(ctx, view, stack, decision) // networks, addresses, ports, nodes
	if err != nil {
		return time.Time{}, fmt.Errorf("advance %s: %w", name, err)
	}
	decide.Volumes = append(decide.Volumes, seeded...)
	disruption.Guard(quorum.Stack{Record: stack.Record, Accepted: stack.Accepted, Healthy: stack.Healthy, Tasks: stack.Tasks}, &decide)
	askAt = pollVersions(stack, decision.AskAt, now)
	if !readAt.IsZero() && (askAt.IsZero() || readAt.Before(askAt)) {
		askAt = readAt
	}
	if backingUp {
		askAt = pollBackups(askAt, now)
	}
	if isNoop(decide) {
		decide.Decision, askAt = a.runtimeEvent(ctx, stack, now, askAt) // that it went down, or came back
	}
	if isNoop(decide) {
		return a.settleChanges(ctx, view, stack, askAt)
	}
	decide.Variables = a.variablesOfDecision(ctx, view, stack.Record, decide.Decision)
	return askAt, a.propose(ctx, store.Command{At: now, Decide: &decide})
}
