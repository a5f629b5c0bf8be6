package dockerapi

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxBody bounds what a client sends.
const maxBody = 4 << 20

// writeRoutes are the writes that operators may make: those that gitswarm has a command
// for that means the same. Those of a service that it refuses name the service's folder.
func (s *Server) writeRoutes() {
	s.add("POST /nodes/{id}/update", oldest, s.onManager(s.updateNode))
	s.add("POST /services/{id}/update", oldest, s.onManager(s.updateService))
	s.add("DELETE /services/{id}", oldest, s.onManager(s.removeService))
}

// readBody reads the JSON of a write, and checks that the client has seen the newest
// version of what it changes.
func (r *request) readBody(to any, version uint64) error {
	data, err := io.ReadAll(http.MaxBytesReader(r.w, r.Body, maxBody))
	if err == nil {
		err = json.Unmarshal(data, to)
	}
	if err != nil {
		return fail(http.StatusBadRequest, "invalid JSON: %v", err)
	}
	asked, err := strconv.ParseUint(r.URL.Query().Get("version"), 10, 64)
	switch {
	case err != nil:
		return fail(http.StatusBadRequest, "invalid version '%s'", r.URL.Query().Get("version"))
	case asked != version:
		return fail(http.StatusConflict, "update out of sequence")
	}
	return nil
}

// act carries out an operation of the control API.
func (r *request) act(path string, body any) error {
	answer, err := r.control(r.Context(), http.MethodPost, path, url.Values{}, body)
	if err != nil {
		return err
	}
	defer answer.Close()
	_, _ = io.Copy(io.Discard, answer) // what was done; the client says it in its own words
	return nil
}

func (s *Server) updateNode(r *request) (any, error) {
	node, err := findNode(r.manager, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	var wanted docker.NodeSpec
	have := translate.Node(node, nil, docker.TLSInfo{})
	if err := r.readBody(&wanted, have.Version.Index); err != nil {
		return nil, err
	}
	path := "/v1/nodes/" + url.PathEscape(string(node.ID))
	if wanted.Availability != have.Spec.Availability {
		if err := r.act(path+"/availability", map[string]any{"availability": translate.FromAvailability(wanted.Availability)}); err != nil {
			return nil, err
		}
	}
	if wanted.Role != have.Spec.Role {
		if err := r.act(path+"/role", map[string]any{"role": wanted.Role}); err != nil {
			return nil, err
		}
	}
	if set, gone := labelChanges(node.Labels, wanted.Labels); len(set)+len(gone) > 0 {
		if err := r.act(path+"/labels", map[string]any{"set": set, "remove": gone}); err != nil {
			return nil, err
		}
	}
	r.manager.caughtUp(r.Context())
	r.w.WriteHeader(http.StatusOK)
	return written{}, nil
}

func labelChanges(have, wanted map[string]string) (set map[string]string, gone []string) {
	set = map[string]string{}
	for name, value := range wanted {
		if old, there := have[name]; !there || old != value {
			set[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if _, stays := wanted[name]; !stays {
			gone = append(gone, name)
		}
	}
	return set, gone
}

// updateService scales. All else of a service is in git.
func (s *Server) updateService(r *request) (any, error) {
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	id := translate.OriginOf(service.value)
	if r.URL.Query().Get("rollback") != "" {
		return nil, fail(http.StatusForbidden, "gitswarm rolls stacks back as a whole: gitswarm rollback %s", id.Stack())
	}
	var wanted map[string]any
	if err := r.readBody(&wanted, service.value.Version.Index); err != nil {
		return nil, err
	}
	count, is := scaled(service, wanted, r.version)
	if !is {
		return nil, fail(http.StatusForbidden, "%s is in git: change it in %s and push, or restart it as it is: gitswarm restart %s", service.value.Spec.Name, s.place(r, id.Stack()), id)
	}
	if count != nil {
		if err := r.act("/v1/stacks/"+url.PathEscape(string(id.Stack()))+"/scale", map[string]any{"replicas": map[string]int{id.Name(): *count}}); err != nil {
			return nil, err
		}
		r.manager.caughtUp(r.Context())
	}
	return map[string]any{"Warnings": nil}, nil
}

// removeService refuses, with the place in git.
func (s *Server) removeService(r *request) (any, error) {
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return nil, fail(http.StatusForbidden, "%s is in git: remove it from %s and push", service.value.Spec.Name, s.place(r, translate.OriginOf(service.value).Stack()))
}

// place is where a stack's Compose file is.
func (s *Server) place(r *request, stack swarm.StackName) string {
	record, _ := r.manager.View().Stack(stack)
	if record.Path == "" || record.Path == "." {
		return "the Compose file of its repository"
	}
	return "the Compose file in folder " + record.Path + " of its repository"
}

// refusal names what does the job of a write that is not answered.
func refusal(r *http.Request) error {
	path := strings.TrimPrefix(r.URL.Path, "/")
	for _, each := range refusals() {
		if each.method != "" && each.method != r.Method || !strings.HasPrefix(path, each.path) {
			continue
		}
		return fail(http.StatusForbidden, "%s", each.says)
	}
	return fail(http.StatusForbidden, "the cluster runs what its repositories say: commit the change there (%s /%s is not answered)", r.Method, path)
}

type refused struct{ method, path, says string }

// refusals are looked through in this order.
func refusals() []refused {
	command := func(method, path, what, command string) refused {
		return refused{method, path, fmt.Sprintf("gitswarm %s by a command of its own: %s", what, command)}
	}
	return []refused{
		{"", "services", "services are in git: change the stack's Compose file and push"},
		{"", "secrets", "secrets are in git, encrypted, or set by a command: gitswarm secret set"},
		{"", "configs", "configs are in git, or set by a command: gitswarm secret set --config"},
		command(http.MethodDelete, "networks", "removes networks that stacks share", "gitswarm network rm"),
		{"", "networks", "networks are in git: write them into the stack's Compose file, or make one that stacks share: gitswarm network create"},
		command(http.MethodDelete, "nodes", "removes machines", "gitswarm node rm"),
		command("", "swarm/init", "begins a cluster", "gitswarm init"),
		command("", "swarm/join", "joins a cluster", "gitswarm join"),
		command("", "swarm/leave", "leaves a cluster", "gitswarm leave"),
		command("", "swarm/unlock", "unlocks managers", "gitswarm unlock"),
		command("", "swarm", "changes the cluster's settings", "gitswarm cluster set"),
		command(http.MethodDelete, "volumes", "removes volumes", "gitswarm volume rm"),
		command("", "volumes", "makes volumes", "gitswarm volume create"),
		command("", "containers/create", "starts single containers", "gitswarm run STACK/SERVICE COMMAND"),
		command("", "containers", "reaches into containers", "gitswarm exec STACK/SERVICE COMMAND"),
		command("", "auth", "keeps passwords of registries", "gitswarm registry login"),
		{"", "images", "gitswarm pulls the images that services need, and removes them by itself"},
		{"", "build", "gitswarm builds no images: have CI push them to a registry"},
	}
}
