package manager

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

// grantsDigest identifies the grants of a stack and of its environment in the cluster's settings; it is empty if
// there are none. It is stored with the stack's inputs, so that a new leader also notices a change.
func grantsDigest(view *store.View, source swarm.SourceID, stack swarm.StackName) swarm.Digest {
	cluster, _ := view.Cluster()
	var text []byte
	for _, g := range cluster.Settings.Grants {
		if shares := g.Grant.Shares(); !shares && g.Grant.Stack == stack || shares && string(g.Grant.Stack) == view.ScopeOf(source).Name {
			text = fmt.Appendln(text, g.Grant.Arguments())
		}
	}
	if text == nil {
		return ""
	}
	return swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256(text)))
}

const regrantPatience = 5 * time.Second

// awaitRegrant gives a stack that policy has refused a moment to be judged with its new grants. Otherwise a
// `status --wait` right after `policy grant` would report the refusal that the grant has lifted.
func (m *Manager) awaitRegrant(ctx context.Context, name swarm.StackName) {
	ctx, cancel := context.WithTimeout(ctx, regrantPatience)
	defer cancel()
	_ = m.awaitView(ctx, func(view *store.View) bool { // the grant is stored either way
		record, _ := view.Stack(name)
		refused := record.Problem != nil && record.Problem.Kind == swarm.ProblemPolicy && record.Applied == nil
		return !refused || record.Inputs.Grants == grantsDigest(view, record.Source, name)
	})
}

// reshare has an environment's stacks rendered with its changed grants, and gives them a moment for that.
func (m *Manager) reshare(ctx context.Context, environment string) (err error) {
	var sources []swarm.SourceID
	for _, source := range m.store.View().Sources() {
		if m.store.View().ScopeOf(source.ID).Name == environment {
			sources, err = append(sources, source.ID), errors.Join(err, m.watches.Retry(ctx, source.ID))
		}
	}
	waiting, cancel := context.WithTimeout(ctx, regrantPatience)
	defer cancel()
	_ = m.awaitView(waiting, func(view *store.View) bool { // the grant is stored either way
		return !slices.ContainsFunc(view.Stacks(), func(r swarm.StackRecord) bool {
			follows := slices.Contains(sources, r.Source) && r.Applied == nil && r.Preview == nil && !r.Removing
			return follows && r.Inputs.Grants != grantsDigest(view, r.Source, r.Name)
		})
	})
	for _, source := range m.store.View().Sources() { // another one may declare a network that these have given up
		if !slices.Contains(sources, source.ID) {
			err = errors.Join(err, m.watches.Retry(ctx, source.ID))
		}
	}
	return err
}

// regranted reports whether an admin has changed the stack's grants since it was last checked.
func (c *candidate) regranted() bool { return c.inputs.Grants != c.record.Inputs.Grants }

// applyDockerGrants decides what the services that mount Docker's socket get there.
func (c *candidate) applyDockerGrants(grants []swarm.Grant) {
	policy.ServeDockerAPI(c.stack, grants)
	if !c.fromDocker { // such a stack has the node's socket now, so an admin has to choose
		c.addFindings(policy.OfferDockerAPI(c.stack, c.accepted, grants, c.place))
	}
}

// acceptsRegrant reports whether changed grants have an effect that needs no commit: a name means another resource,
// a service gets another socket, the warning about its scope comes or goes, or failed content becomes different.
func (c *candidate) acceptsRegrant() bool {
	if c.regranted() && c.record.Applied == nil && c.record.Inputs.Build == c.inputs.Build && c.record.Problem == nil &&
		(c.stack == nil || separation.Rebinds(c.accepted, c.stack)) {
		return true
	}
	if !c.regranted() || c.stack == nil || c.problem != nil || c.record.Applied != nil {
		return false
	}
	if old := c.record.Problem; old != nil {
		return old.Kind == swarm.ProblemQuarantine && c.record.Inputs.Build == c.inputs.Build
	}
	isAPI := func(m swarm.Mount) bool { return m.Source == swarm.DockerAPI }
	return slices.ContainsFunc(c.stack.Services, func(service swarm.Service) bool {
		old, _ := c.before.Service(service.Name)
		had, has := slices.ContainsFunc(old.Task.Mounts, isAPI), slices.ContainsFunc(service.Task.Mounts, isAPI)
		return had != has || has && c.head.Content == c.record.Accepted.Content
	})
}

// restoreGrantCommand undoes the redaction of the stack's and service's names in a suggested grant.
// They are public, but often equal a stored variable, such as POSTGRES_USER.
func (c *candidate) restoreGrantCommand(text string, findings []swarm.Finding) string {
	if !strings.Contains(text, "`") {
		return text
	}
	seen := map[string]bool{}
	for _, f := range findings {
		if seen[f.Service] {
			continue
		}
		seen[f.Service] = true
		grant := swarm.Grant{Stack: c.found.Name, Service: swarm.DeclaredService(f.Service)}
		for _, start := range []string{"`" + grant.Command(), " + " + grant.Arguments()} { // both end with a space
			text = strings.ReplaceAll(text, c.loaded.Hide(start), start)
		}
	}
	return text
}

func (c *candidate) restoreGrantCommands(findings []swarm.Finding) {
	for i, f := range findings {
		concerned := findings[i : i+1]
		if i == 0 { // its command also has the grants for the others
			concerned = findings
		}
		findings[i].Text = c.restoreGrantCommand(f.Text, concerned)
	}
}
