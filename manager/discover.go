package manager

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// search says how the stacks of a source are found.
func search(view *store.View, source swarm.Source) gitsync.Search {
	known := make(map[swarm.StackName]string)
	for record := range view.EachStack() {
		if record.Source == source.ID && record.Accepted.Content != "" && !record.Removing {
			known[record.Name] = record.Path
		}
	}
	return gitsync.Search{
		Path: source.Path, Environment: source.Environment, Rule: source.Discovery, Repository: repositoryName(source.URL), Known: known,
		Infer: true, Previous: source.Status.Environment,
	}
}

// ChangedAgain returns the stacks whose version in a skipped commit was replaced before it could be deployed.
func (m *Manager) ChangedAgain(ctx context.Context, id swarm.SourceID, skipped swarm.Revision, named swarm.StackName) ([]swarm.StackName, error) {
	source, _ := m.store.View().Source(id)
	return m.repositories.ChangedAgain(ctx, source, m.SearchOf(source), skipped, named)
}

// repositoryName is the last part of a repository's URL: "shop" of
// git@example.org:team/shop.git.
func repositoryName(address string) string {
	if parsed, err := url.Parse(address); err == nil && parsed.Path != "" {
		address = parsed.Path
	}
	name := path.Base(strings.TrimSuffix(strings.TrimRight(address, "/"), "/.git"))
	return strings.ToLower(strings.TrimSuffix(name[strings.LastIndexByte(name, ':')+1:], ".git"))
}

// maxPassedOver is how many files the state keeps that a source passes over.
const maxPassedOver = 50

// fewFindings shortens a list, and says by how much.
func fewFindings(all []swarm.Finding) []swarm.Finding {
	if len(all) <= maxPassedOver {
		return all
	}
	few := slices.Clone(all[:maxPassedOver])
	return append(few, swarm.Finding{Rule: all[0].Rule, Class: swarm.Warned, Text: fmt.Sprintf("and %d more", len(all)-maxPassedOver)})
}

// noteNewcomers marks new stacks that lie deeper in the tree than the stacks of
// a source usually do, and need an approval: a Compose file that was committed
// for something else must not run for that. What came with the source's first
// commit needs none, whenever it can run.
func (p *proposal) noteNewcomers(listed bool) {
	view, source := p.view, p.source
	approved := make(map[string]bool) // folders in which an accepted stack lies
	for record := range view.EachStack() {
		if record.Source == source.ID && record.Accepted.Content != "" {
			approved[path.Dir(record.Path)] = true
		}
	}
	expected := listed || source.Discovery == swarm.DiscoverFirstLevel
	for _, candidate := range p.candidates {
		if candidate.record.Accepted.Content != "" {
			continue
		}
		first := source.Status.Head == "" || candidate.record.Inputs.First
		candidate.inputs.First = first
		candidate.newcomer = !expected && !first && candidate.found.Depth > 1 && !approved[path.Dir(candidate.found.Dir)]
	}
}

// askForNewcomer lets a newcomer wait, once it could run.
func (c *candidate) askForNewcomer() {
	if admitted := c.approved || c.approvedBeforeBuild(); c.newcomer && c.problem == nil && !admitted {
		text := fmt.Sprintf("new stack needs approval because no stack next to %s has been approved before", c.found.Dir)
		c.ask("", swarm.Risk{Code: swarm.RiskNewLocation, Text: text})
	}
}

// refusedForItsEnvironments reports whether an earlier release, which could not infer the
// environment, may have refused the commit for that. An upgrade alone must not deploy it.
func refusedForItsEnvironments(source swarm.Source, commit *gitsync.Commit) bool {
	return source.EnvironmentName() == "" && slices.Contains(source.Status.Refused, commit.Revision) &&
		len(gitsync.Environments(commit.Tree, source.Path)) > 1
}

// lacksEnvironment reports whether a tree is readable but no longer defines the source's environment.
func lacksEnvironment(source swarm.Source, tree *gitsync.Tree) bool {
	defined := gitsync.Environments(tree, source.Path)
	if source.Environment == "" || len(defined) > 0 {
		return source.Environment != "" && !slices.Contains(defined, source.Environment)
	}
	_, err := gitsync.Discover(tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	return err == nil
}
