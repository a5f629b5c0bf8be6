package pullrequests

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/internal/holds"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxUnnamedPeers is the number of other stacks up to which all of those on a network count as dependencies.
// A network with more usually connects unrelated applications to one reverse proxy.
const maxUnnamedPeers = 5

// addDependencies adds the unchanged stacks that the members need, directly or indirectly.
func (a *applier) addDependencies(ctx context.Context) error {
	for queue := slices.Clone(a.members); len(queue) > 0; queue = queue[1:] {
		for _, name := range a.dependencies(queue[0]) {
			found, exists := find(a.discovered, name)
			if !exists || a.member(name) != nil {
				continue
			}
			m, err := a.add(ctx, found)
			if err != nil {
				return err
			}
			m.neededBy, queue = queue[0].Stack, append(queue, m)
		}
	}
	return nil
}

// dependencies returns the stacks that a member deploys after, shares a domain with, or reaches by their
// URL or over a network.
func (a *applier) dependencies(m *member) []swarm.StackName {
	needed := a.deploysAfter(m)
	if m.loaded == nil {
		return needed
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(a.deployed)), func(name swarm.StackName) bool { return name == m.Stack })
	hosts, words := hostsOf(&m.loaded.Stack), settingWords(m)
	for _, name := range others {
		usesDomain := slices.ContainsFunc(hostsOf(a.deployed[name]), func(host string) bool { return slices.Contains(hosts, host) || words[host] })
		if usesDomain || slices.ContainsFunc(a.deployed[name].Services, m.usesAddressOf) {
			needed = append(needed, name)
		}
	}
	for network := range a.servicesByNetwork(m.Stack, &m.loaded.Stack) {
		var peers, named []swarm.StackName
		for _, name := range others {
			stack := a.deployed[name]
			services := a.servicesByNetwork(stack.Name, stack)[network]
			if len(services) == 0 {
				continue
			}
			isNamed := func(s swarm.Service) bool { return isMentioned(stack.Name, s, words) }
			if peers = append(peers, name); slices.ContainsFunc(services, isNamed) {
				named = append(named, name)
			}
			if strings.HasPrefix(string(network), string(stack.Name)+"/") { // it provides the network
				needed = append(needed, name)
			}
		}
		servesIt := slices.Contains(peers, m.neededBy) // so the other stacks on it are just further clients
		if needed = append(needed, named...); len(named) == 0 && len(peers) <= maxUnnamedPeers && !servesIt {
			needed = append(needed, peers...) // the names may be in the image
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(needed)))
}

func hostsOf(stack *swarm.Stack) (hosts []string) {
	for _, service := range stack.Services {
		for _, route := range service.Routes {
			hosts = append(hosts, route.Rule.Hosts()...)
		}
	}
	return hosts
}

// servicesByNetwork groups the services of a stack by the production networks that they would be on.
func (a *applier) servicesByNetwork(name swarm.StackName, stack *swarm.Stack) map[swarm.NetworkID][]swarm.Service {
	exists := func(id swarm.NetworkID) bool { _, ok := a.view.Network(id); return ok }
	knownAs := func(name string) swarm.NetworkID { return swarm.NetworkKnownAs(slices.Values(a.view.Networks()), name) }
	services := map[swarm.NetworkID][]swarm.Service{}
	for _, service := range stack.Services {
		for _, attachment := range service.Task.Networks {
			id := swarm.FindNamedNetwork(name, attachment.Network, exists, knownAs)
			services[id] = append(services[id], service)
		}
	}
	return services
}

// settingWords returns the possible host names in a member's variables, commands and configs.
func settingWords(m *member) map[string]bool {
	var texts []string
	for _, service := range m.loaded.Stack.Services {
		texts = slices.Concat(texts, slices.Collect(maps.Values(service.Task.Env)), service.Task.Entrypoint, service.Task.Command)
		if service.Build != nil {
			texts = slices.AppendSeq(texts, maps.Values(service.Build.Args))
		}
	}
	for _, content := range m.loaded.Contents {
		texts = append(texts, string(content))
	}
	words := map[string]bool{}
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(strings.ToLower(text), isHostDelimiter) {
			words[word] = true
		}
	}
	for _, service := range m.loaded.Stack.Services {
		delete(words, strings.ToLower(service.Name)) // its own service has precedence
	}
	return words
}

func isHostDelimiter(r rune) bool {
	return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789.-_", r)
}

// isMentioned reports whether words has one of the DNS names of a service.
func isMentioned(stack swarm.StackName, service swarm.Service, words map[string]bool) bool {
	names := append([]string{service.Name, string(stack) + "_" + service.Name, service.Name + "." + string(stack)}, service.Names...)
	for _, attachment := range service.Task.Networks {
		names = append(names, attachment.Aliases...)
	}
	return slices.ContainsFunc(names, func(name string) bool { return words[strings.ToLower(name)] })
}

// leaveOut drops a dependency that cannot run in a preview, and the dependencies that only it has brought in.
func (a *applier) leaveOut(m *member, reason string) {
	a.members = slices.DeleteFunc(a.members, func(other *member) bool { return other == m })
	if reason != "" {
		a.warnings = append(a.warnings, "stack "+string(m.Stack)+", which "+string(m.neededBy)+" may need, is left out: "+reason)
	}
	for _, other := range slices.Clone(a.members) {
		if other.neededBy != m.Stack {
			continue
		}
		needs := func(user *member) bool {
			return user.neededBy == "" && slices.Contains(a.dependencies(user), other.Stack)
		}
		if !slices.ContainsFunc(a.members, needs) {
			a.leaveOut(other, "")
		}
	}
}

// deploysAfter returns the stacks that a member's after: lists, directly or indirectly. The pull request may
// be older than the tracked branch's.
func (a *applier) deploysAfter(m *member) []swarm.StackName {
	return holds.Dependencies(cmp.Or(a.discovered.Deploy, a.tracked.Deploy), m.Stack)
}

// predecessors returns the members that must be deployed before m. There are none if one of them takes over a
// volume that m runs with, because it cannot start before m has stopped using that volume.
func (a *applier) predecessors(ctx context.Context, m *member) ([]swarm.StackName, error) {
	after := slices.DeleteFunc(a.deploysAfter(m), func(name swarm.StackName) bool { return a.member(name) == nil })
	record, _ := a.view.Stack(cmp.Or(a.former(m.found), previewenv.StackName(a.order.Name, m.Stack)))
	content := cmp.Or(record.Healthy.Content, record.Accepted.Content)
	if len(after) == 0 || content == "" {
		return after, nil
	}
	running, err := a.content(ctx, content)
	if err != nil {
		return nil, fmt.Errorf("read stack %s: %w", record.Name, err)
	}
	takesOver := func(taken swarm.Volume) bool {
		return slices.ContainsFunc(running.Volumes, func(v swarm.Volume) bool {
			return !v.External && v.Name == swarm.ServiceID(taken.Was).Name() && !m.declares(v.Name)
		})
	}
	for _, name := range after {
		if first := a.member(name).loaded; first != nil && slices.ContainsFunc(first.Stack.Volumes, takesOver) {
			return nil, nil
		}
	}
	return after, nil
}

// declares reports whether the commit's version of the stack has a volume of its own with this name.
func (m *member) declares(volume string) bool {
	return m.loaded != nil && slices.ContainsFunc(m.loaded.Stack.Volumes, func(v swarm.Volume) bool { return v.Name == volume && !v.External })
}
