package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxCatalogQueries = 10_000

	// catalogDebounce is the minimum time between two reads of one blocking query. During a rollout,
	// the cluster's state changes much more often.
	catalogDebounce = 250 * time.Millisecond
)

// catalog lists the running replicas on a container's networks, which are those that its DNS
// resolves. The cluster's state has no index per result, so the catalog remembers recent results.
type catalog struct {
	mu      sync.Mutex
	results *simplelru.LRU[catalogQuery, catalogResult]
}

type catalogQuery struct {
	caller  swarm.TaskID
	service string
}

type catalogResult struct {
	digest [sha256.Size]byte
	index  uint64 // at which the result was first seen
}

func newCatalog() *catalog {
	results, _ := simplelru.NewLRU[catalogQuery, catalogResult](maxCatalogQueries, nil) // fails only for a size below 1
	return &catalog{results: results}
}

func (cat *catalog) read(c *call) kv.Response {
	if c.Method == kv.Self {
		return kv.Response{Index: 1, Instances: []kv.Instance{describe(c.view, c.task, c.task)}}
	}
	instances := visibleInstances(c.view, c.task, c.Key)
	query, digest := catalogQuery{c.task.ID, c.Key}, sha256.Sum256(fmt.Append(nil, instances))
	cat.mu.Lock()
	defer cat.mu.Unlock()
	result, _ := cat.results.Get(query)
	if result.digest != digest {
		result = catalogResult{digest, max(result.index+1, c.view.Index())}
		cat.results.Add(query, result)
	}
	return kv.Response{Index: result.index, Instances: instances}
}

// visibleInstances returns the replicas that share a network with the caller, sorted by service. An
// empty name selects all services. As in Consul, names are case-insensitive.
func visibleInstances(view *store.View, caller swarm.Task, name string) (instances []kv.Instance) {
	for _, stack := range candidateStacks(view, caller, name) {
		for task := range view.EachTask(stack) {
			if task.Run == nil && task.Status.State.Running() && sharedAddress(caller, task.Addresses) != "" &&
				(name == "" || strings.EqualFold(name, serviceName(caller, task.Service)) || strings.EqualFold(name, qualifiedName(task.Service))) {
				instances = append(instances, describe(view, caller, *task))
			}
		}
	}
	slices.SortStableFunc(instances, func(a, b kv.Instance) int { return cmp.Compare(a.Service, b.Service) })
	return instances
}

// candidateStacks returns the stacks that may have a matching service, to avoid visiting all tasks.
func candidateStacks(view *store.View, caller swarm.Task, name string) []swarm.StackName {
	stacks := []swarm.StackName{caller.Service.Stack()}
	for i := range name {
		if name[i] == '_' && i > 0 {
			stacks = append(stacks, swarm.StackName(strings.ToLower(name[:i])))
		}
	}
	if name == "" {
		for _, endpoint := range view.Endpoints() {
			if len(endpoint.VIPs) == 0 || sharedAddress(caller, endpoint.VIPs) != "" {
				stacks = append(stacks, endpoint.Service.Stack())
			}
		}
	}
	slices.Sort(stacks)
	return slices.Compact(stacks)
}

func sharedAddress(caller swarm.Task, addresses []swarm.Address) string {
	for _, address := range addresses {
		if slices.ContainsFunc(caller.Addresses, func(own swarm.Address) bool { return own.Network == address.Network }) {
			return address.IP
		}
	}
	return ""
}

func serviceName(caller swarm.Task, service swarm.ServiceID) string {
	if service.Stack() == caller.Service.Stack() {
		return service.Name()
	}
	return qualifiedName(service)
}

// qualifiedName avoids the form SERVICE.STACK, which consul-template reads as TAG.SERVICE.
func qualifiedName(service swarm.ServiceID) string {
	return string(service.Stack()) + "_" + service.Name()
}

func describe(view *store.View, caller, task swarm.Task) kv.Instance {
	node, _ := view.Node(task.Node)
	nodeAddress, _, _ := net.SplitHostPort(node.Description.Address)
	endpoint, _ := view.Endpoint(task.Service)
	return kv.Instance{
		Service: serviceName(caller, task.Service), Task: task.ID, Address: sharedAddress(caller, task.Addresses), Port: mainPort(endpoint),
		Healthy: task.Status.State == swarm.TaskHealthy && !task.Status.Unready && task.Desired == swarm.DesiredRun && nodeIsUp(view, task.Node),
		NodeID:  task.Node, Node: nodeName(view, task.Node), NodeAddress: nodeAddress,
	}
}

// mainPort returns the container port that clients most likely want, or 0 if none is declared.
func mainPort(endpoint swarm.Endpoint) uint16 {
	var ports []uint16
	for _, route := range endpoint.Routes {
		ports = append(ports, route.Port)
	}
	for _, port := range endpoint.Ports {
		ports = append(ports, port.Target)
	}
	for _, named := range endpoint.PortNames {
		ports = append(ports, named.Port)
	}
	return cmp.Or(ports...)
}

func nodeName(view *store.View, id swarm.NodeID) string {
	node, _ := view.Node(id)
	return cmp.Or(node.Description.Hostname, string(id))
}

// watchCatalog returns a channel that receives a value after tasks or nodes have changed.
func watchCatalog(ctx context.Context, st *store.Store) (_ <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	changed, subscription := make(chan struct{}), st.Subscribe()
	_, more := subscription.Take()
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-more:
			case <-ctx.Done():
			}
			_, more = subscription.Take()
			select {
			case changed <- struct{}{}:
			case <-ctx.Done():
			}
			_ = sleep.For(ctx, catalogDebounce) // the loop checks ctx
		}
	})
	return changed, func() {
		cancel()
		wg.Wait()
		subscription.Close()
	}
}
