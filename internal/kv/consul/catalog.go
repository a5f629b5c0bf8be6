package consul

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/kv"
)

type node struct {
	ID              string
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
}

type service struct {
	ID      string
	Service string
	Tags    []string
	Address string
	Port    uint16
	Meta    map[string]string
	Weights weights
}

type weights struct{ Passing, Warning int }

type check struct {
	Node        string
	CheckID     string
	Name        string
	Status      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
}

func toNode(i kv.Instance) node {
	return node{string(i.NodeID), i.Node, i.NodeAddress, ownDatacenter, map[string]string{"lan": i.NodeAddress}, map[string]string{}}
}

func toService(i kv.Instance) service {
	id := strings.ReplaceAll(string(i.Task), "/", "_") // templates use it as a name, in HAProxy for example
	return service{id, i.Service, []string{}, i.Address, i.Port, map[string]string{}, weights{1, 1}}
}

// instances returns the replicas of a service, or of all services if name is empty.
func (x *exchange) instances(name string) ([]kv.Instance, error) {
	response, err := x.read(kv.Request{Method: kv.Catalog, Key: name})
	if x.query.Get("tag") != "" { // services have no tags
		return nil, err
	}
	return response.Instances, err
}

func (x *exchange) serviceInstances() ([]kv.Instance, error) {
	if x.argument == "" {
		return nil, kv.Errorf(kv.Invalid, "Missing service name")
	}
	return x.instances(x.argument)
}

func (x *exchange) datacenters() error { return x.json(http.StatusOK, []string{ownDatacenter}) }

func (x *exchange) services() error {
	instances, err := x.instances("")
	if err != nil {
		return err
	}
	tags := map[string][]string{}
	for _, i := range instances {
		tags[i.Service] = []string{}
	}
	return x.json(http.StatusOK, tags)
}

func (x *exchange) catalogService() error {
	instances, err := x.serviceInstances()
	if err != nil {
		return err
	}
	return x.json(http.StatusOK, mapSlice(instances, func(i kv.Instance) map[string]any {
		n, s := toNode(i), toService(i)
		return map[string]any{
			"ID": n.ID, "Node": n.Node, "Address": n.Address, "Datacenter": n.Datacenter, "TaggedAddresses": n.TaggedAddresses, "NodeMeta": n.Meta,
			"ServiceID": s.ID, "ServiceName": s.Service, "ServiceTags": s.Tags, "ServiceAddress": s.Address, "ServicePort": s.Port,
			"ServiceMeta": s.Meta, "ServiceWeights": s.Weights,
		}
	}))
}

func (x *exchange) healthService() error {
	instances, err := x.serviceInstances()
	if err != nil {
		return err
	}
	if value := strings.ToLower(x.query.Get("passing")); x.query.Has("passing") && value != "false" && value != "0" {
		instances = slices.DeleteFunc(instances, func(i kv.Instance) bool { return !i.Healthy })
	}
	return x.json(http.StatusOK, mapSlice(instances, func(i kv.Instance) map[string]any {
		s, status := toService(i), "critical"
		if i.Healthy {
			status = "passing"
		}
		return map[string]any{"Node": toNode(i), "Service": s, "Checks": []check{{i.Node, "service:" + s.ID, "Container health", status, s.ID, s.Service, s.Tags}}}
	}))
}

// nodes lists only the nodes that run a visible replica.
func (x *exchange) nodes() error {
	instances, err := x.instances("")
	if err != nil {
		return err
	}
	nodes := mapSlice(instances, toNode)
	slices.SortFunc(nodes, func(a, b node) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID)) })
	return x.json(http.StatusOK, slices.CompactFunc(nodes, func(a, b node) bool { return a.ID == b.ID }))
}

// respondWithNode responds with the node in the path and its services, or with null if it is unknown.
func (x *exchange) respondWithNode(services func([]service) any) error {
	instances, err := x.instances("")
	if err != nil {
		return err
	}
	instances = slices.DeleteFunc(instances, func(i kv.Instance) bool { return i.Node != x.argument && string(i.NodeID) != x.argument })
	if len(instances) == 0 {
		return x.json(http.StatusOK, nil)
	}
	return x.json(http.StatusOK, map[string]any{"Node": toNode(instances[0]), "Services": services(mapSlice(instances, toService))})
}

func (x *exchange) nodeServices() error {
	return x.respondWithNode(func(services []service) any { return services })
}

func (x *exchange) catalogNode() error {
	return x.respondWithNode(func(services []service) any {
		byID := map[string]service{}
		for _, s := range services {
			byID[s.ID] = s
		}
		return byID
	})
}

// agentSelf returns what clients ask their agent: consul-template the node's name, Patroni the shortest TTL.
func (x *exchange) agentSelf() error {
	response, err := x.do(kv.Request{Method: kv.Self, Consistency: kv.Stale})
	if err != nil {
		return err
	}
	n := toNode(response.Instances[0])
	return x.json(http.StatusOK, map[string]any{
		"Config": map[string]any{"Datacenter": n.Datacenter, "NodeName": n.Node, "NodeID": n.ID, "Server": false, "SessionTTLMin": kv.MinTTL},
		"Member": map[string]any{"Name": n.Node, "Addr": n.Address},
	})
}

func (x *exchange) leader() error {
	response, err := x.do(kv.Request{Method: kv.Status})
	if err != nil {
		return err
	}
	return x.json(http.StatusOK, response.Cluster.Leader)
}

func (x *exchange) peers() error {
	response, err := x.do(kv.Request{Method: kv.Status})
	if err != nil {
		return err
	}
	return x.json(http.StatusOK, append([]string{}, response.Cluster.Peers...))
}
