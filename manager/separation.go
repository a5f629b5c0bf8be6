package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// scopeOf returns the environment of a source, and whether its stacks are confined to it. inferred is set while the
// source reads a commit of its own branch that names one. The environment of a request or a pull request never counts.
func scopeOf(view *store.View, id swarm.SourceID, inferred string) (scope swarm.Scope, confined bool) {
	sources := view.Sources()
	at := slices.IndexFunc(sources, func(s swarm.Source) bool { return s.ID == id })
	if at < 0 {
		return view.ScopeOf(id), true
	}
	sources[at].Status.Environment = cmp.Or(inferred, sources[at].Status.Environment)
	cluster, _ := view.Cluster()
	return cluster.Settings.HomeAmong(sources).ScopeOf(sources[at]), sources[at].Separated != ""
}

// resolver returns the resolver for an environment, which sees the stacks as they would be with the candidates.
// It returns nil if the cluster has no other environment.
func (r *renderer) resolver(ctx context.Context, view *store.View, scope swarm.Scope, candidates []*candidate) (*separation.Resolver, error) {
	home := view.Home()
	cluster, _ := view.Cluster()
	isOther := func(s swarm.Source) bool { return s.Status.Head != "" && !home.ScopeOf(s).Home }
	if scope.Home && len(cluster.Settings.Detached) == 0 && !slices.ContainsFunc(view.Sources(), isOther) {
		return nil, nil
	}
	resolver := &separation.Resolver{Scope: scope, Home: home.Name, Grants: view.Grants(), HasNetwork: func(name string) bool {
		_, exists := view.Network(swarm.NetworkID(name))
		return exists
	}}
	for _, c := range candidates {
		source, _ := view.Source(c.origin.Source)
		peer := separation.Peer{Name: c.found.Name, Scope: scope, Repository: source.URL, Dir: c.found.Dir, Content: c.accepted}
		if c.stack != nil {
			peer.Content = c.stack
		}
		resolver.Peers = append(resolver.Peers, peer)
	}
	for record := range view.EachStack() {
		replaced := func(c *candidate) bool { return c.found.Name == record.Name || c.former == record.Name }
		if record.Preview != nil || record.Removing || slices.ContainsFunc(candidates, replaced) {
			continue
		}
		content, err := r.deployed(ctx, view, *record)
		if err != nil {
			return nil, err
		}
		source, _ := view.Source(record.Source)
		resolver.Peers = append(resolver.Peers, separation.Peer{
			Name: record.Name, Scope: view.ScopeOf(record.Source), Repository: source.URL, Dir: record.Path, Content: content,
		})
	}
	return resolver, nil
}

// resolveNames makes the external names of the loaded stacks refer to their environment's own resources.
func (r *renderer) resolveNames(ctx context.Context, p *proposal) (err error) {
	loaded := slices.DeleteFunc(slices.Clone(p.candidates), func(c *candidate) bool { return c.stored })
	if len(loaded) == 0 {
		return nil
	}
	scope, confined := scopeOf(p.view, loaded[0].origin.Source, p.inferred)
	if !confined {
		return nil
	}
	if p.resolver, err = r.resolver(ctx, p.view, scope, loaded); p.resolver == nil {
		return err
	}
	exists := p.resolver.HasNetwork
	p.resolver.HasNetwork = func(name string) bool {
		return exists(name) || declaresNetwork(p.source, loaded[0].origin.Commit, name)
	}
	for _, c := range loaded {
		if c.stack == nil {
			continue
		}
		if c.preview { // it has its own networks and volumes
			p.resolver.ResolveFiles(c.stack)
			continue
		}
		refusals := p.resolver.Resolve(c.stack)
		if c.accepted == nil || c.touch != touchNo || c.regranted() || hasServiceNames(c.accepted) { // an upgrade alone adds none
			p.resolver.AddServiceNames(c.stack)
		}
		dropForeignAddresses(p.view, c.stack)
		c.refuseForeign(refusals)
	}
	return nil
}

// resolvePreviewNetworks gives a preview's stack the networks of its source's environment, of which it then gets copies.
func (r *renderer) resolvePreviewNetworks(ctx context.Context, view *store.View, c *candidate) error {
	scope, confined := scopeOf(view, c.origin.Source, "")
	if c.stack == nil || !confined || scope.Home {
		return nil
	}
	resolver, err := r.resolver(ctx, view, scope, nil)
	if err == nil {
		resolver.ResolveNetworks(c.stack) // a copy of any network is harmless, so nothing is refused
	}
	return err
}

func hasServiceNames(stack *swarm.Stack) bool {
	return slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Names, func(name string) bool { return strings.HasPrefix(name, s.Name+".") })
	})
}

func declaresNetwork(source swarm.Source, commit *gitsync.Commit, name string) bool {
	declared, _ := gitsync.DeclaredNetworks(commit.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery}) // declare reports the error
	return slices.ContainsFunc(declared, func(d gitsync.Declared) bool { return d.Name == name })
}

// dropForeignAddresses removes the static addresses that only the home's network of the same name can have.
func dropForeignAddresses(view *store.View, stack *swarm.Stack) {
	for _, service := range stack.Services {
		for i, a := range service.Task.Networks {
			name, environment := swarm.SplitEnvironment(strings.TrimPrefix(a.Network, "/"))
			own, _ := view.Network(swarm.NetworkID(swarm.InEnvironment(name, environment)))
			if environment != "" && a.Address != "" && !own.Contains(a.Address) {
				service.Task.Networks[i].Address, service.Task.Networks[i].Address6 = "", ""
			}
		}
	}
}

// resolvePaths gives a stack its environment's own host directories. It needs the facts of the images.
func (*renderer) resolvePaths(_ context.Context, p *proposal, c *candidate) {
	if p.resolver == nil || c.stack == nil || c.preview {
		return
	}
	own, _ := p.view.Source(c.origin.Source)
	homeToo := slices.ContainsFunc(p.view.Sources(), func(s swarm.Source) bool { return s.URL == own.URL && p.view.ScopeOf(s.ID).Home })
	resolver := *p.resolver
	resolver.Peers = slices.Clone(resolver.Peers)
	for i, peer := range resolver.Peers { // the paths of a loaded stack may not have been resolved yet
		if other := p.candidate(peer.Name); other != nil {
			resolver.Peers[i].Content = other.before
		}
	}
	moved, refusals := resolver.ResolvePaths(c.stack, c.before, homeToo)
	for _, m := range slices.Compact(moved) {
		service, _ := c.before.Service(m.Service)
		isApplied := func(mount swarm.Mount) bool { return mount.Source == m.To && (m.To != m.From || mount.ReadOnly) }
		if slices.ContainsFunc(service.Task.Mounts, isApplied) {
			continue // it was announced with the revision that moved it
		}
		grant := swarm.Grant{Stack: swarm.StackName(resolver.Scope.Name), Rule: swarm.SharePath, Value: m.From}
		f := swarm.Finding{Rule: "services." + m.Service + ".volumes", Class: swarm.Warned, Service: m.Service, Text: fmt.Sprintf(
			"%s gets its own directory %s in place of %s; to use that one, have an admin run `%s`", resolver.Scope.Name, m.To, m.From, grant.Command())}
		if m.To == m.From {
			f.Text = fmt.Sprintf("%s can only read %s, which belongs to another environment; to write it, have an admin run `%s`",
				resolver.Scope.Name, m.From, grant.Command())
		}
		f.File, f.Line = c.place(m.Service, "volumes")
		c.loaded.Findings = append(c.loaded.Findings, f)
	}
	c.refuseForeign(refusals)
}

func (p *proposal) candidate(name swarm.StackName) *candidate {
	if at := slices.IndexFunc(p.candidates, func(c *candidate) bool { return c.found.Name == name }); at >= 0 {
		return p.candidates[at]
	}
	return nil
}

func (c *candidate) refuseForeign(refusals []separation.Refusal) {
	var findings []swarm.Finding
	for _, refusal := range refusals {
		f := swarm.Finding{Rule: refusal.Key, Class: swarm.Refused, Text: refusal.Text}
		f.File, f.Line = c.loaded.KeyPlace(refusal.Key)
		findings = append(findings, f)
	}
	switch {
	case len(refusals) == 0:
	case refusals[0].Waits:
		c.refuse(swarm.ProblemWaiting, findings[0].Text, findings...)
	default:
		c.refuse(swarm.ProblemPolicy, findings[0].Text, findings...)
	}
}

// revokedSharing returns what a stored revision uses of another environment without a grant.
func (r *renderer) revokedSharing(ctx context.Context, view *store.View, c *candidate) (found []swarm.Finding, _ error) {
	scope, confined := scopeOf(view, c.record.Source, "")
	if _, watched := view.Source(c.record.Source); !confined || !watched || c.preview || c.record.Preview != nil {
		return nil, nil
	}
	resolver, err := r.resolver(ctx, view, scope, nil)
	if resolver == nil {
		return nil, err
	}
	for _, needed := range resolver.Ungranted(c.stack) {
		g := needed.Grant
		if g.Rule == swarm.ShareNetwork && !needed.Undecided && !resolver.HasNetwork(g.Value) {
			continue // it does not exist yet, as during a rename; placement checks its owner later
		}
		found = append(found, swarm.Finding{Rule: g.Rule, Class: swarm.Refused, Text: fmt.Sprintf(
			"this version uses %s %s, which is not shared with %s; change the stack with a commit, or have an admin run `%s`",
			separation.Noun(g.Rule), g.Value, scope.Name, g.Command())})
	}
	return found, nil
}

// leavesToOwner reports whether a risk only says that a stack stops using data which another environment goes on
// using. The admin who revoked the grant has decided that.
func (p *proposal) leavesToOwner(c *candidate, risk swarm.Risk) bool {
	if p.resolver == nil || risk.Code != swarm.RiskHiddenData {
		return false
	}
	name := strings.Replace(p.view.VolumeName(swarm.VolumeID(risk.Data)).Shown(), "/", "_", 1)
	return slices.ContainsFunc(p.resolver.Ungranted(c.before), func(needed swarm.ClusterGrant) bool {
		g := needed.Grant
		return needed.Undecided && (g.Rule == swarm.ShareVolume && g.Value == name || g.Rule == swarm.SharePath && hostdir.Overlap(g.Value, risk.Data))
	})
}

// separate confines a source's stacks to their environment, if that is new or has been renamed. What they already
// use beyond it gets a grant, so nothing that runs changes. It returns the source as it is afterwards.
func (a *accepter) separate(ctx context.Context, source swarm.Source, inferred string) (swarm.Source, error) {
	view, named := a.store.View(), source
	named.Status.Environment = inferred
	cluster, known := view.Cluster()
	sources := view.Sources()
	for i := range sources {
		if sources[i].ID == source.ID {
			sources[i] = named
		}
	}
	home := cluster.Settings.HomeAmong(sources)
	hasSecond := slices.ContainsFunc(sources, func(s swarm.Source) bool { return !home.ScopeOf(s).Home })
	pinsHome := known && hasSecond && cluster.Settings.Home != home
	if !a.store.Speaks(swarm.DefaultsLevel) || source.Separated == named.ScopeName() && !pinsHome {
		return source, nil
	}
	command := store.Separate{Source: source.ID, Scope: named.ScopeName()}
	if hasSecond || cluster.Settings.Home.Name != "" {
		command.Home = home
	}
	if source.Separated != named.ScopeName() {
		var err error
		if command.Grants, err = a.inheritedGrants(ctx, view, source, home.ScopeOf(named)); err != nil {
			return source, err
		}
	}
	source.Separated = command.Scope
	return source, a.propose(ctx, store.Command{Separate: &command})
}

// rebindRunning renders the commit that a stack runs again if that is not its newest, and its environment's grants have
// changed. A revocation would otherwise wait for the next commit that works.
func (a *accepter) rebindRunning(ctx context.Context, source swarm.Source) error {
	view := a.store.View()
	for record := range view.EachStack() {
		if record.Source != source.ID || !runsEarlierCommit(*record, false) || record.Inputs.Grants == grantsDigest(view, source.ID, record.Name) {
			continue
		}
		base := revisions.Base(*record)
		c, p, err := a.renderEarlier(ctx, view, source, *record, base.Revision, func(c *candidate) { c.head.Variables = base.Variables })
		if err != nil || c.problem != nil || c.head.Unbuilt || !separation.Rebinds(c.before, c.stack) {
			continue // its newest commit is judged next, and reports what is missing
		}
		accept := &store.AcceptStacks{Stacks: revisions.Instead(*record, withContent(base, c.head), record.Accepted)}
		if err := a.write(ctx, p, store.Command{AcceptStacks: accept}); err != nil {
			return err
		}
	}
	return nil
}

// keepFailure keeps a commit that has failed or was rolled back from being deployed only because a grant changes what
// its names mean.
func (c *candidate) keepFailure() {
	failure := revisions.Failure(c.record)
	if failure != nil && c.touch == touchNo && c.regranted() && c.stack != nil && runsEarlierCommit(c.record, false) &&
		separation.Rebinds(cmp.Or(c.pending, c.accepted), c.stack) {
		c.touch, c.problem, c.head = touchYes, failure, withContent(c.record.Head, c.head)
	}
}

// inheritedGrants returns the grants that the deployed and pending revisions of a source need in an environment.
func (a *accepter) inheritedGrants(ctx context.Context, view *store.View, source swarm.Source, scope swarm.Scope) (grants []swarm.ClusterGrant, _ error) {
	records := slices.DeleteFunc(view.Stacks(), func(r swarm.StackRecord) bool { return r.Source != source.ID || r.Preview != nil || r.Removing })
	resolver, err := a.resolver(ctx, view, scope, nil)
	if resolver == nil || len(records) == 0 {
		return nil, err
	}
	for i, peer := range resolver.Peers {
		if slices.ContainsFunc(records, func(r swarm.StackRecord) bool { return r.Name == peer.Name }) {
			resolver.Peers[i].Scope = scope
		}
	}
	var inputs []string
	for _, record := range records {
		inputs = append(inputs, record.Inputs.Paths...)
		for _, revision := range []swarm.Rendered{record.Healthy, record.Accepted, record.Head} {
			stack, err := a.content(ctx, revision.Content)
			if err != nil {
				return nil, err
			}
			grants = append(grants, resolver.Ungranted(stack)...)
		}
	}
	hadClusterKey := source.Separated == "" || hasClusterKey(view, view.ScopeOf(source.ID))
	if !scope.Home && hadClusterKey && a.config.Secrets != nil && a.config.Secrets.NeedsClusterKey(source, inputs) {
		grants = append(grants, swarm.ClusterGrant{Grant: swarm.Grant{Stack: swarm.StackName(scope.Name), Rule: swarm.ShareKey}, Undecided: true})
	}
	return grants, nil
}

// hasClusterKey reports whether an environment can decrypt the files that are encrypted for the cluster's key.
func hasClusterKey(view *store.View, scope swarm.Scope) bool {
	_, shared := scope.Shared(view.Grants(), swarm.ShareKey, "")
	return scope.Home || shared
}
