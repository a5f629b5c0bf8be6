package dockerapi

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) swarmRoutes() {
	s.getFromManager("/swarm", minVersion, s.inspectSwarm)
	s.getFromManager("/swarm/unlockkey", minVersion, func(*request) (any, error) {
		return nil, httpErrorf(http.StatusForbidden, "the unlock key is not available through the Docker API; run: gitswarm cluster unlock-key")
	})
	s.getFromManager("/nodes", minVersion, s.listNodes)
	s.getFromManager("/nodes/{id}", minVersion, s.inspectNode)
	s.getFromManager("/services", minVersion, s.listServices)
	s.getFromManager("/services/{id}", minVersion, s.inspectService)
	s.getFromManager("/tasks", minVersion, s.listTasks)
	s.getFromManager("/tasks/{id}", minVersion, s.inspectTask)
	s.getFromManager("/secrets", 25, s.listFiles(swarm.FileSecret))
	s.getFromManager("/secrets/{id}", 25, s.inspectFile(swarm.FileSecret))
	s.getFromManager("/configs", 30, s.listFiles(swarm.FileConfig))
	s.getFromManager("/configs/{id}", 30, s.inspectFile(swarm.FileConfig))
	s.getFromManager("/events", minVersion, s.events)
	s.networkRoutes()
}

func (s *Server) stacks(r *request) []*cachedStack {
	all := s.cache.get(r.Context(), r.manager)
	if r.confined() {
		return only(r.callerStack(), all)
	}
	return redactFor(r.callerStack(), all)
}

// collect concatenates one kind of entry from all stacks.
func collect[T any](stacks []*cachedStack, entriesOf func(*cachedStack) []*entry[T]) []*entry[T] {
	var list []*entry[T]
	for _, stack := range stacks {
		list = append(list, entriesOf(stack)...)
	}
	return list
}

func services(p *cachedStack) []*entry[docker.Service] { return p.services }
func tasks(p *cachedStack) []*entry[translate.TaskRow] { return p.tasks }

// boolParam parses a boolean query parameter, which defaults to false.
func (r *request) boolParam(name string) (bool, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	value, err := strconv.ParseBool(text)
	if err != nil {
		return false, httpErrorf(http.StatusBadRequest, "invalid value for %s: %s", name, text)
	}
	return value, nil
}

func modeOf(service docker.Service) string {
	switch mode := service.Spec.Mode; {
	case mode.Global != nil:
		return string(swarm.Global)
	case mode.ReplicatedJob != nil:
		return string(swarm.ReplicatedJob)
	case mode.GlobalJob != nil:
		return string(swarm.GlobalJob)
	}
	return string(swarm.Replicated)
}

func (s *Server) listServices(r *request) (any, error) {
	if err := r.filters.validateKeys("id", "name", "label", "mode", "runtime"); err != nil {
		return nil, err
	}
	status := false
	if r.version >= 41 {
		var err error
		if status, err = r.boolParam("status"); err != nil {
			return nil, err
		}
	}
	list := rawList{}
	for _, service := range collect(s.stacks(r), services) {
		spec := service.value.Spec
		if r.filters.prefix("id", service.value.ID) && r.filters.prefix("name", spec.Name) && r.filters.labels("label", spec.Labels) &&
			r.filters.exact("mode", modeOf(service.value)) && r.filters.exact("runtime", string(docker.RuntimeContainer)) {
			list = append(list, serviceJSON(service, r.version, status))
		}
	}
	return list, nil
}

// serviceJSON returns the JSON encoding of a service for the given API version.
func serviceJSON(service *entry[docker.Service], version int, status bool) []byte {
	text := service.json
	if version < 25 {
		text = encode(legacyService{Service: withoutStatus(service.value), Spec: legacySpec{service.value.Spec, service.value.Spec.TaskTemplate.Networks}})
	}
	if status {
		text = slices.Concat(text[:len(text)-1], []byte(`,"ServiceStatus":`), encode(service.value.ServiceStatus), []byte("}"))
	}
	return text
}

func withoutStatus(service docker.Service) docker.Service {
	service.ServiceStatus = nil
	return service
}

// legacyService is a service in the format of API 1.24, which also lists the networks at the top
// level of the spec.
type legacyService struct {
	docker.Service
	Spec legacySpec
}

type legacySpec struct {
	docker.ServiceSpec
	Networks []docker.NetworkAttachmentConfig `json:",omitempty"`
}

func (s *Server) findService(r *request, ref string) (*entry[docker.Service], error) {
	return find("service", ref, collect(s.stacks(r), services),
		func(e *entry[docker.Service]) string { return e.value.ID }, func(e *entry[docker.Service]) string { return e.value.Spec.Name })
}

// inspectService ignores insertDefaults, because defaults are always filled in.
func (s *Server) inspectService(r *request) (any, error) {
	if _, err := r.boolParam("insertDefaults"); err != nil {
		return nil, err
	}
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return json.RawMessage(serviceJSON(service, r.version, false)), nil
}

func (s *Server) listTasks(r *request) (any, error) {
	if err := r.filters.validateKeys("id", "name", "label", "service", "node", "desired-state", "_up-to-date", "runtime"); err != nil {
		return nil, err
	}
	if err := r.filters.validateValues("desired-state", "new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running",
		"complete", "shutdown", "failed", "rejected", "remove", "orphaned"); err != nil {
		return nil, err
	}
	if err := s.resolveFilters(r); err != nil {
		return nil, err
	}
	stacks := s.stacks(r)
	if ids := r.filters["service"]; len(ids) > 0 { // fast path: Traefik lists the tasks of each service separately
		stacks = slices.DeleteFunc(slices.Clone(stacks), func(p *cachedStack) bool {
			return !slices.ContainsFunc(p.services, func(e *entry[docker.Service]) bool { return slices.Contains(ids, e.value.ID) })
		})
	}
	list := rawList{}
	for _, task := range collect(stacks, tasks) {
		if matchTask(r.filters, task.value) {
			list = append(list, task.json)
		}
	}
	return list, nil
}

// matchTask reports whether a task is a replica and passes the filters. One-off and cron tasks
// never match, because Docker tools would count them as replicas and route requests to them. They
// can still be inspected by ID, because `docker service logs` looks up the task of each log line.
func matchTask(f filters, task translate.TaskRow) bool {
	return !task.Run && f.exact("service", task.ServiceID) && f.exact("node", task.NodeID) && f.exact("desired-state", string(task.DesiredState)) &&
		f.prefix("id", task.ID) && f.prefix("name", task.Name) && f.labels("label", task.Labels) &&
		(len(f["_up-to-date"]) == 0 || task.Current) && f.exact("runtime", string(docker.RuntimeContainer))
}

// resolveFilters replaces service and node names in the filters with IDs.
func (s *Server) resolveFilters(r *request) error {
	for i, ref := range r.filters["service"] {
		service, err := s.findService(r, ref)
		if err != nil {
			return err
		}
		r.filters["service"][i] = service.value.ID
	}
	for i, ref := range r.filters["node"] {
		node, err := findNode(r, ref)
		if err != nil {
			return err
		}
		r.filters["node"][i] = translate.NodeID(node.ID)
	}
	return nil
}

func (s *Server) findTask(r *request, ref string) (*entry[translate.TaskRow], error) {
	return find("task", ref, collect(s.stacks(r), tasks),
		func(e *entry[translate.TaskRow]) string { return e.value.ID }, func(e *entry[translate.TaskRow]) string { return e.value.Name })
}

func (s *Server) inspectTask(r *request) (any, error) {
	task, err := s.findTask(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return json.RawMessage(task.json), nil
}
