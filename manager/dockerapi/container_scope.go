package dockerapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

type serviceKey struct{}

// ForService returns the read-only handler for a service's containers. While the service has the
// docker-api grant, it is that of ForStack. Otherwise it shows only the service's own stack,
// redacted and without logs.
func (s *Server) ForService(service swarm.ServiceID) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ForStack(service.Stack()).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), serviceKey{}, service)))
	})
}

// confined reports whether the request is from a container without the docker-api grant.
func (r *request) confined() bool {
	service, fromContainer := r.Context().Value(serviceKey{}).(swarm.ServiceID)
	return fromContainer && (r.manager.Granted == nil || !r.manager.Granted(service))
}

// view returns the cluster's state with the nodes, networks and secrets that the caller may list.
func (r *request) view() View {
	if r.confined() {
		return stackView{r.manager.View(), r.callerStack()}
	}
	return r.manager.View()
}

// stackView lists only the nodes and networks that one stack's tasks are on.
type stackView struct {
	View
	stack swarm.StackName
}

func (stackView) Secrets() []store.ExternalSecret { return nil }

func (v stackView) Nodes() []swarm.Node {
	used := map[swarm.NodeID]bool{}
	for task := range v.EachTask(v.stack) {
		used[task.Node] = true
	}
	return slices.DeleteFunc(slices.Clone(v.View.Nodes()), func(n swarm.Node) bool { return !used[n.ID] })
}

func (v stackView) Networks() []swarm.AllocatedNetwork {
	used := map[swarm.NetworkID]bool{}
	for task := range v.EachTask(v.stack) {
		for _, address := range task.Addresses {
			used[address.Network] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(v.View.Networks()), func(n swarm.AllocatedNetwork) bool { return !used[n.ID] })
}

// only returns the redacted copy of one of the stacks.
func only(name swarm.StackName, stacks []*cachedStack) []*cachedStack {
	for _, stack := range stacks {
		if stack.name == name {
			return []*cachedStack{stack.redacted()}
		}
	}
	return nil
}
