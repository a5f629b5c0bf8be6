package previews

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Topology is what the conversion of one stack needs to know about the rest of the preview and the
// cluster. The zero value describes a preview with a single stack.
type Topology struct {
	Stacks   []swarm.Stack            // all stacks of the preview, in the form of Request.Stack
	Kept     []swarm.StackName        // those of Stacks that already run and are not being updated
	Networks []swarm.AllocatedNetwork // all networks in the cluster

	// After lists, for each of Stacks, the stacks that are deployed before it, directly or indirectly.
	After map[swarm.StackName][]swarm.StackName

	// Elsewhere has the domains of the source's stacks that are not in the preview, each with any other name.
	Elsewhere swarm.PreviewHosts

	// Absent lists, for each production network, the source's stacks on it that are not in the
	// preview.
	Absent map[swarm.NetworkID][]string

	// Taken has the service that holds each host name outside the preview. Names are in lowercase.
	Taken map[string]swarm.ServiceID

	OldManagers bool // a manager is below swarm.IngressLevel and cannot store PreviewHosts
}

// members returns the stacks of the preview, sorted by name.
func members(req Request) []swarm.Stack {
	others := slices.DeleteFunc(slices.Clone(req.Topology.Stacks), func(s swarm.Stack) bool { return s.Name == req.Stack.Name })
	return slices.SortedFunc(slices.Values(append(others, req.Stack)), func(a, b swarm.Stack) int {
		return cmp.Compare(a.Name, b.Name)
	})
}

// productionName returns the name that one of the preview's stacks has in production.
func (b *builder) productionName(stack swarm.StackName) swarm.StackName {
	return swarm.StackName(strings.TrimPrefix(string(stack), b.Name+"-"))
}

// keepServiceNames makes references that include a stack's name work although the stacks are
// renamed: the DNS names shop_db and db.shop, and shop/web in an allow list.
func (b *builder) keepServiceNames(service *swarm.Service) {
	stack := string(b.productionName(b.Stack.Name))
	for i := range service.Task.Networks {
		aliases := &service.Task.Networks[i].Aliases
		*aliases = sortedSet(*aliases, stack+"_"+service.Name, service.Name+"."+stack)
	}
	var callers []swarm.ServiceID
	for _, caller := range service.Callers.Services {
		if !strings.HasPrefix(string(caller), b.Name+"-") {
			caller = swarm.ServiceID(b.Name+"-") + caller
		}
		callers = append(callers, caller)
	}
	service.Callers.Services = sortedSet(callers)
}

func sortedSet[T cmp.Ordered](list []T, more ...T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(list, more))))
}
