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

// maxBodySize limits the size of request bodies.
const maxBodySize = 4 << 20

// writeRoutes registers the writes that have an equivalent gitswarm command: updating a node and
// scaling a service. Any other change to a service is rejected with an error that points to the
// service's Compose file.
func (s *Server) writeRoutes() {
	s.add("POST /nodes/{id}/update", minVersion, s.onManager(s.updateNode))
	s.add("POST /services/{id}/update", minVersion, s.onManager(s.updateService))
	s.add("DELETE /services/{id}", minVersion, s.onManager(s.removeService))
}

// readBody decodes the JSON body into dst and checks that the client's version of the object is
// current (optimistic locking).
func (r *request) readBody(dst any, version uint64) error {
	data, err := io.ReadAll(http.MaxBytesReader(r.w, r.Body, maxBodySize))
	if err == nil {
		err = json.Unmarshal(data, dst)
	}
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "invalid JSON: %v", err)
	}
	clientVersion, err := strconv.ParseUint(r.URL.Query().Get("version"), 10, 64)
	switch {
	case err != nil:
		return httpErrorf(http.StatusBadRequest, "invalid version '%s'", r.URL.Query().Get("version"))
	case clientVersion != version:
		return httpErrorf(http.StatusConflict, "update out of sequence")
	}
	return nil
}

// postControlAPI sends a POST request to the control API and discards the response.
func (r *request) postControlAPI(path string, body any) error {
	resp, err := r.callControlAPI(r.Context(), http.MethodPost, path, url.Values{}, body)
	if err != nil {
		return err
	}
	defer resp.Close()
	_, _ = io.Copy(io.Discard, resp) // the Docker client prints its own confirmation
	return nil
}

func (s *Server) updateNode(r *request) (any, error) {
	node, err := findNode(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	var wanted docker.NodeSpec
	current := translate.Node(node, nil, docker.TLSInfo{})
	if err := r.readBody(&wanted, current.Version.Index); err != nil {
		return nil, err
	}
	path := "/v1/nodes/" + url.PathEscape(string(node.ID))
	if wanted.Availability != current.Spec.Availability {
		if err := r.postControlAPI(path+"/availability", map[string]any{"availability": translate.FromAvailability(wanted.Availability)}); err != nil {
			return nil, err
		}
	}
	if wanted.Role != current.Spec.Role {
		if err := r.postControlAPI(path+"/role", map[string]any{"role": wanted.Role}); err != nil {
			return nil, err
		}
	}
	if set, removed := labelChanges(node.Labels, wanted.Labels); len(set)+len(removed) > 0 {
		if err := r.postControlAPI(path+"/labels", map[string]any{"set": set, "remove": removed}); err != nil {
			return nil, err
		}
	}
	r.manager.waitForCatchUp(r.Context())
	r.w.WriteHeader(http.StatusOK)
	return responseWritten{}, nil
}

func labelChanges(current, wanted map[string]string) (set map[string]string, removed []string) {
	set = map[string]string{}
	for name, value := range wanted {
		if old, ok := current[name]; !ok || old != value {
			set[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if _, ok := wanted[name]; !ok {
			removed = append(removed, name)
		}
	}
	return set, removed
}

// updateService scales a service. All other changes must be made in git.
func (s *Server) updateService(r *request) (any, error) {
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	id := translate.OriginOf(service.value)
	if r.URL.Query().Get("rollback") != "" {
		return nil, httpErrorf(http.StatusForbidden, "gitswarm rolls back whole stacks, not single services; run: gitswarm rollback %s", id.Stack())
	}
	var wanted map[string]any
	if err := r.readBody(&wanted, service.value.Version.Index); err != nil {
		return nil, err
	}
	count, ok := replicasOnlyChange(service, wanted, r.version)
	if !ok {
		return nil, httpErrorf(http.StatusForbidden, "%s is managed in git: change it in %s and push, or restart it unchanged: gitswarm restart %s", service.value.Spec.Name, s.composeLocation(r, id.Stack()), id)
	}
	if count != nil {
		if err := r.postControlAPI("/v1/stacks/"+url.PathEscape(string(id.Stack()))+"/scale", map[string]any{"replicas": map[string]int{id.Name(): *count}}); err != nil {
			return nil, err
		}
		r.manager.waitForCatchUp(r.Context())
	}
	return map[string]any{"Warnings": nil}, nil
}

// removeService always fails, with an error that points to the service's Compose file.
func (s *Server) removeService(r *request) (any, error) {
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return nil, httpErrorf(http.StatusForbidden, "%s is managed in git: remove it from %s and push", service.value.Spec.Name, s.composeLocation(r, translate.OriginOf(service.value).Stack()))
}

// composeLocation describes the location of a stack's Compose file for error messages.
func (s *Server) composeLocation(r *request, stack swarm.StackName) string {
	record, _ := r.manager.View().Stack(stack)
	if record.Path == "" || record.Path == "." {
		return "the Compose file of its repository"
	}
	return "the Compose file in directory " + record.Path + " of its repository"
}

// unsupportedWriteError returns the error for an unsupported write. The error explains what
// to do instead.
func unsupportedWriteError(r *http.Request) error {
	path := strings.TrimPrefix(r.URL.Path, "/")
	for _, hint := range writeHints() {
		if hint.method != "" && hint.method != r.Method || !strings.HasPrefix(path, hint.path) {
			continue
		}
		return httpErrorf(http.StatusForbidden, "%s", hint.message)
	}
	return httpErrorf(http.StatusForbidden, "the cluster is managed in git: commit the change to its repository (%s /%s is not supported)", r.Method, path)
}

type writeHint struct{ method, path, message string }

// writeHints returns the error messages for unsupported writes. The first match wins.
func writeHints() []writeHint {
	command := func(method, path, action, command string) writeHint {
		return writeHint{method, path, fmt.Sprintf("not supported through the Docker API; to %s, run: %s", action, command)}
	}
	return []writeHint{
		{"", "services", "services are managed in git: change the stack's Compose file and push"},
		{"", "secrets", "secrets are managed in git as encrypted files, or set with: gitswarm secret set"},
		{"", "configs", "configs are managed in git, or set with: gitswarm secret set --config"},
		command(http.MethodDelete, "networks", "remove a shared network", "gitswarm network rm"),
		{"", "networks", "networks are managed in git: add them to the stack's Compose file, or create a shared network with: gitswarm network create"},
		command(http.MethodDelete, "nodes", "remove a node", "gitswarm node rm"),
		command("", "swarm/init", "create a cluster", "gitswarm init"),
		command("", "swarm/join", "join a cluster", "gitswarm join"),
		command("", "swarm/leave", "leave the cluster", "gitswarm leave"),
		command("", "swarm/unlock", "unlock a manager", "gitswarm cluster unlock"),
		command("", "swarm", "change cluster settings", "gitswarm cluster set"),
		command(http.MethodDelete, "volumes", "remove a volume", "gitswarm volume rm"),
		command("", "volumes", "create a volume", "gitswarm volume create"),
		command("", "containers/create", "start a one-off container", "gitswarm run STACK/SERVICE COMMAND"),
		command("", "containers", "run a command in a container", "gitswarm exec STACK/SERVICE COMMAND"),
		command("", "auth", "log in to a registry", "gitswarm registry login"),
		{"", "images", "gitswarm pulls and removes images automatically as services need them"},
		{"", "build", "gitswarm builds images from git: add build: to the service and push a commit"},
	}
}
