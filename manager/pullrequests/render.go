package pullrequests

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// rendering returns the request to load a member with its override files and the given variables.
func (a *applier) rendering(m *member, addresses map[string]string) (Rendering, *overlay, error) {
	if m.commit != nil && m.commit != a.commit {
		other := *a
		other.commit = m.commit
		return other.rendering(m, addresses)
	}
	found := m.found
	found.Name, found.Variables = previewenv.StackName(a.order.Name, m.Stack), map[string]string{}
	for _, variables := range []map[string]string{m.found.Variables, addresses} {
		maps.Copy(found.Variables, variables)
	}
	for name := range m.variables {
		delete(found.Variables, name)
	}
	found.Variables[nameVariable], found.Variables[commitVariable] = a.order.Name, a.commit.Revision.Commit()
	rendering := Rendering{Source: a.source, Preview: a.order.Name, From: a.commit, Found: found, Former: a.former(m.found), Shared: a.shared}
	rendering.Variables = m.variables
	files, err := a.addOverrides(&rendering, m)
	rendering.Tree = func(tree compose.Tree) compose.Tree {
		files.Tree = tree
		return files
	}
	return rendering, files, err
}

// inspect loads a member without converting it. The preview's addresses follow from the result, so a stack
// that cannot be loaded without them gets placeholders.
func (a *applier) inspect(ctx context.Context, m *member) error {
	m.addresses = map[string]string{}
	for range maxInspections {
		rendering, files, err := a.rendering(m, m.addresses)
		if err != nil {
			return err
		}
		rendering.Inspect = func(loaded compose.Loaded) { m.loaded = &loaded }
		if _, err := a.Stacks.Render(ctx, rendering); err != nil {
			return err
		}
		known := len(m.addresses)
		if maps.Copy(m.addresses, files.placeholders); m.loaded != nil || len(m.addresses) == known {
			break
		}
	}
	return nil
}

// maxInspections bounds the attempts to load a member. Each may reach files with further variables.
const maxInspections = 4

// render converts and judges the members. It leaves out the dependencies that are refused.
func (a *applier) render(ctx context.Context, preview *swarm.Preview) ([]store.AcceptStack, error) {
	topology := a.topology()
	var stacks []store.AcceptStack
	var rejections []string
	for _, m := range a.members {
		rendered, err := a.renderMember(ctx, m, topology)
		if err != nil {
			return nil, err
		}
		if problem := rendered.Problem; problem != nil {
			lines := problemLines(m.Stack, problem)
			if m.neededBy != "" {
				a.leaveOut(m, lines[0])
				return a.render(ctx, preview)
			}
			rejections = append(rejections, lines...)
		}
		if m.After, err = a.predecessors(ctx, m); err != nil {
			return nil, err
		}
		rendered.Preview, rendered.Gated = preview, len(m.After) > 0
		stacks = append(stacks, rendered)
	}
	return stacks, rejectionError(rejections)
}

func (a *applier) renderMember(ctx context.Context, m *member, topology previews.Topology) (store.AcceptStack, error) {
	record, _ := a.view.Stack(previewenv.StackName(a.order.Name, m.Stack))
	if _, err := previews.StackName(a.order.Name, a.source.ID, m.Stack, record, a.view.Grants()); err != nil {
		return store.AcceptStack{}, failure.Conflict(err.Error(), "")
	}
	addresses := a.addresses(m)
	rendering, _, err := a.rendering(m, addressVariables(addresses))
	if err != nil {
		return store.AcceptStack{}, err
	}
	if rendering.Pinned = m.pinned; m.pinned == nil {
		rendering.Fresh = a.freshImages(m)
	}
	rendering.Stacks = map[swarm.StackName]*swarm.Stack{}
	for i, stack := range topology.Stacks {
		rendering.Stacks[stack.Name] = &topology.Stacks[i]
	}
	rendering.Make = func(loaded compose.Loaded) previews.Result {
		stack, warnings := m.withProductionHosts(loaded, addresses)
		result := previews.Render(previews.Request{
			Name: a.order.Name, Stack: stack, Rules: a.rules, Images: m.Images,
			Login: htpasswdEntry(a.password), Place: loaded.Place, Topology: topology,
		})
		result.Warned = append(result.Warned, warnings...)
		return result
	}
	return a.Stacks.Render(ctx, rendering)
}

// freshImages returns the images whose tags are resolved again. CI moves a tag such as web:pr-42 with every
// commit. The tags that production runs keep their digests, so that a push restarts no database.
func (a *applier) freshImages(m *member) []string {
	fresh := slices.Collect(maps.Values(a.order.Images))
	if m.loaded != nil {
		for _, service := range m.loaded.Stack.Services {
			deployed, _ := a.deployed[m.Stack].Service(service.Name)
			if image := service.Task.Image; service.Build == nil && image != "" && image != deployed.Task.Image {
				fresh = append(fresh, image)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(fresh)))
}

// topology describes the members and their surroundings, so that each can be connected to the others.
func (a *applier) topology() previews.Topology {
	t := previews.Topology{
		Networks: a.view.Networks(), Absent: map[swarm.NetworkID][]string{}, OldManagers: !a.Store.Speaks(swarm.IngressLevel),
		Taken: a.takenHosts(), After: map[swarm.StackName][]swarm.StackName{},
	}
	for _, m := range a.members {
		if m.loaded != nil {
			t.Stacks = append(t.Stacks, m.loaded.Stack)
		}
		own := previewenv.StackName(a.order.Name, m.Stack)
		for _, first := range a.deploysAfter(m) {
			t.After[own] = append(t.After[own], previewenv.StackName(a.order.Name, first))
		}
		former := a.former(m.found)
		for i, network := range t.Networks { // a renamed stack takes its networks along
			if name, owns := strings.CutPrefix(string(network.ID), string(former)+"/"); owns && former != "" {
				t.Networks[i].ID = swarm.NewNetworkID(own, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.deployed)) {
		if stack := a.deployed[name]; a.member(name) == nil {
			for _, host := range hostsOf(stack) {
				t.Elsewhere = append(t.Elsewhere, swarm.PreviewHost{Production: host, Preview: "invalid"})
			}
			for id := range a.servicesByNetwork(stack.Name, stack) {
				t.Absent[id] = append(t.Absent[id], string(name))
			}
		}
	}
	return t
}

// takenHosts returns the host names of production and of other previews. A grant to share one does not
// extend to previews. Those of a stack that is being removed are free soon, so the preview waits for them.
func (a *applier) takenHosts() map[string]swarm.ServiceID {
	taken := map[string]swarm.ServiceID{}
	for _, record := range a.view.Stacks() {
		if own := record.Preview != nil && record.Preview.Name == a.order.Name && record.Preview.Source == a.source.ID; own || record.Removing {
			continue
		}
		for _, endpoint := range a.view.EndpointsOf(record.Name) {
			for _, route := range endpoint.Routes {
				for _, host := range route.Rule.Hosts() {
					taken[strings.ToLower(host)] = endpoint.Service
				}
			}
		}
	}
	return taken
}

// findingLine formats a finding, with its location if it has one.
func findingLine(f swarm.Finding) string {
	if f.File == "" {
		return f.Text
	}
	return compose.FindingText(f)
}

// problemLines returns one line per finding, with its file and line number.
func problemLines(stack swarm.StackName, problem *swarm.Problem) (lines []string) {
	for _, f := range problem.Refuse {
		lines = append(lines, findingLine(f))
	}
	if len(lines) == 0 {
		lines = append(lines, string(stack)+": "+problem.Text)
	}
	return lines
}
