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
	s.getFromManager("/swarm", oldest, s.inspectSwarm)
	s.getFromManager("/swarm/unlockkey", oldest, func(*request) (any, error) {
		return nil, fail(http.StatusForbidden, "gitswarm shows that key by a command of its own: gitswarm unlock-key")
	})
	s.getFromManager("/nodes", oldest, s.listNodes)
	s.getFromManager("/nodes/{id}", oldest, s.inspectNode)
	s.getFromManager("/services", oldest, s.listServices)
	s.getFromManager("/services/{id}", oldest, s.inspectService)
	s.getFromManager("/tasks", oldest, s.listTasks)
	s.getFromManager("/tasks/{id}", oldest, s.inspectTask)
	s.getFromManager("/secrets", 25, s.listFiles(swarm.FileSecret))
	s.getFromManager("/secrets/{id}", 25, s.inspectFile(swarm.FileSecret))
	s.getFromManager("/configs", 30, s.listFiles(swarm.FileConfig))
	s.getFromManager("/configs/{id}", 30, s.inspectFile(swarm.FileConfig))
	s.getFromManager("/events", oldest, s.events)
	s.networkRoutes()
}

func (s *Server) read(r *request) []*page {
	return shownTo(r.reader(), s.pages.read(r.Context(), r.manager))
}

// all is one kind of entries of all pages.
func all[T any](pages []*page, of func(*page) []*entry[T]) []*entry[T] {
	var list []*entry[T]
	for _, page := range pages {
		list = append(list, of(page)...)
	}
	return list
}

func services(p *page) []*entry[docker.Service] { return p.services }
func tasks(p *page) []*entry[translate.TaskRow] { return p.tasks }

// query reads a parameter that is yes or no.
func (r *request) query(name string) (bool, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	yes, err := strconv.ParseBool(text)
	if err != nil {
		return false, fail(http.StatusBadRequest, "invalid value for %s: %s", name, text)
	}
	return yes, nil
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
	if err := r.filters.accept("id", "name", "label", "mode", "runtime"); err != nil {
		return nil, err
	}
	status := false
	if r.version >= 41 {
		var err error
		if status, err = r.query("status"); err != nil {
			return nil, err
		}
	}
	list := rawList{}
	for _, service := range all(s.read(r), services) {
		spec := service.value.Spec
		if r.filters.prefix("id", service.value.ID) && r.filters.prefix("name", spec.Name) && r.filters.labels("label", spec.Labels) &&
			r.filters.exact("mode", modeOf(service.value)) && r.filters.exact("runtime", string(docker.RuntimeContainer)) {
			list = append(list, serviceText(service, r.version, status))
		}
	}
	return list, nil
}

// serviceText is a service as a version of the API has it.
func serviceText(service *entry[docker.Service], version int, status bool) []byte {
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

// legacyService has its networks also where API 1.24 looks for them.
type legacyService struct {
	docker.Service
	Spec legacySpec
}

type legacySpec struct {
	docker.ServiceSpec
	Networks []docker.NetworkAttachmentConfig `json:",omitempty"`
}

func (s *Server) findService(r *request, asked string) (*entry[docker.Service], error) {
	return find("service", asked, all(s.read(r), services),
		func(e *entry[docker.Service]) string { return e.value.ID }, func(e *entry[docker.Service]) string { return e.value.Spec.Name })
}

// inspectService ignores insertDefaults: whatever has a default is filled in.
func (s *Server) inspectService(r *request) (any, error) {
	if _, err := r.query("insertDefaults"); err != nil {
		return nil, err
	}
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return json.RawMessage(serviceText(service, r.version, false)), nil
}

func (s *Server) listTasks(r *request) (any, error) {
	if err := r.filters.accept("id", "name", "label", "service", "node", "desired-state", "_up-to-date", "runtime"); err != nil {
		return nil, err
	}
	if err := r.filters.oneOf("desired-state", "new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running",
		"complete", "shutdown", "failed", "rejected", "remove", "orphaned"); err != nil {
		return nil, err
	}
	if err := s.resolveFilters(r); err != nil {
		return nil, err
	}
	pages := s.read(r)
	if asked := r.filters["service"]; len(asked) > 0 { // Traefik asks for the tasks of each service, one after the other
		pages = slices.DeleteFunc(slices.Clone(pages), func(p *page) bool {
			return !slices.ContainsFunc(p.services, func(e *entry[docker.Service]) bool { return slices.Contains(asked, e.value.ID) })
		})
	}
	list := rawList{}
	for _, task := range all(pages, tasks) {
		if wants(r.filters, task.value) {
			list = append(list, task.json)
		}
	}
	return list, nil
}

// wants lists replicas alone: Docker's tools would count other tasks as such, and send them
// requests. They find them by id, for `docker service logs` asks for the task of each line.
func wants(f filters, task translate.TaskRow) bool {
	return !task.Run && f.exact("service", task.ServiceID) && f.exact("node", task.NodeID) && f.exact("desired-state", string(task.DesiredState)) &&
		f.prefix("id", task.ID) && f.prefix("name", task.Name) && f.labels("label", task.Labels) &&
		(len(f["_up-to-date"]) == 0 || task.Current) && f.exact("runtime", string(docker.RuntimeContainer))
}

// resolveFilters puts ids in the place of the names of services and nodes.
func (s *Server) resolveFilters(r *request) error {
	for i, asked := range r.filters["service"] {
		service, err := s.findService(r, asked)
		if err != nil {
			return err
		}
		r.filters["service"][i] = service.value.ID
	}
	for i, asked := range r.filters["node"] {
		node, err := findNode(r.manager, asked)
		if err != nil {
			return err
		}
		r.filters["node"][i] = translate.NodeID(node.ID)
	}
	return nil
}

func (s *Server) findTask(r *request, asked string) (*entry[translate.TaskRow], error) {
	return find("task", asked, all(s.read(r), tasks),
		func(e *entry[translate.TaskRow]) string { return e.value.ID }, func(e *entry[translate.TaskRow]) string { return e.value.Name })
}

func (s *Server) inspectTask(r *request) (any, error) {
	task, err := s.findTask(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return json.RawMessage(task.json), nil
}
