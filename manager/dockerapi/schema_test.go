package dockerapi

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// answered are requests that succeed with JSON.
var answered = []string{
	"/version", "/info", "/swarm", "/system/df", "/nodes", "/nodes/host-n1",
	"/services", "/services?status=true", "/services/shop_web", "/services/shop_agent", "/services/shop_full", "/tasks", "/tasks/b1smqjurmycw",
	"/networks", "/networks/proxy", "/secrets", "/secrets/shop_key", "/configs", "/configs/site",
	"/containers/json", "/images/json", "/images/search?term=nginx", "/volumes", "/plugins",
}

// neverAnswered are requests to the routes that only refuse.
var neverAnswered = map[string]int{
	"GET /swarm/unlockkey":       http.StatusForbidden,
	"DELETE /services/shop_web":  http.StatusForbidden,
	"GET /containers/a/json":     http.StatusNotFound,
	"GET /images/library/a/json": http.StatusNotFound,
	"GET /volumes/a":             http.StatusNotFound,
	"GET /plugins/a/json":        http.StatusNotFound,
}

// heldElsewhere are the routes that answer with no JSON, or with more than one piece of it.
var heldElsewhere = []string{
	"GET /_ping", "GET /services/{id}/logs", "GET /tasks/{id}/logs", "POST /nodes/{id}/update",
	"GET /events",                // TestEveryKindOfEventIsAsDockerDescribesIt
	"POST /services/{id}/update", // TestTheAnswerToScalingIsAsDockerDescribesIt
}

func TestEveryRouteIsHeldAgainstDockersDescription(t *testing.T) {
	server, _ := operated(t)
	held := slices.Clone(heldElsewhere)
	for _, path := range answered {
		held = append(held, patternOf(server, http.MethodGet, path))
	}
	for asked := range neverAnswered {
		method, path, _ := strings.Cut(asked, " ")
		held = append(held, patternOf(server, method, path))
	}
	for _, pattern := range server.patterns {
		if !slices.Contains(held, pattern) {
			t.Errorf("nothing holds %s against swagger.yaml: add a request to `answered` or `neverAnswered`", pattern)
		}
	}
	for _, pattern := range held {
		if !slices.Contains(server.patterns, pattern) {
			t.Errorf("there is no route %q", pattern)
		}
	}
}

func patternOf(server *Server, method, path string) string {
	_, pattern := server.mux.Handler(httptest.NewRequest(method, path, nil))
	return pattern
}

func TestAnswersAreAsDockerDescribesThem(t *testing.T) {
	server, docker := variedShop(t), described(t)
	for who, reader := range map[string]http.Handler{"an operator": server, "a container": server.ForStack("traefik")} {
		for _, path := range answered {
			answer := ask(reader, http.MethodGet, path, nil)
			if answer.Code != http.StatusOK || answer.Header().Get("Content-Type") != "application/json" {
				t.Errorf("%s for %s: %d %v %s", path, who, answer.Code, answer.Header(), answer.Body)
				continue
			}
			docker.holds(path+" for "+who, answerOf(patternOf(server, http.MethodGet, path)), answer.Body.Bytes())
		}
	}
}

func TestAMachineWithoutAManagerAnswersAsDockerDescribesIt(t *testing.T) {
	docker := described(t)
	for _, membership := range []api.Membership{api.InNone, api.IsWorker, api.IsLocked, api.IsRemoved} {
		server := New(Config{Manager: func() *LocalManager { return nil }, Standing: func() api.Standing { return api.Standing{Membership: membership} }})
		for _, path := range answered {
			what, answer := string(membership)+": "+path, ask(server, http.MethodGet, path, nil)
			switch {
			case answer.Code == http.StatusOK:
				docker.holds(what, answerOf(patternOf(server, http.MethodGet, path)), answer.Body.Bytes())
			case path == "/networks/proxy":
				docker.refuses(what, answer, http.StatusNotFound)
			default:
				docker.refuses(what, answer, http.StatusServiceUnavailable)
			}
		}
	}
}

func TestTheAnswerToScalingIsAsDockerDescribesIt(t *testing.T) {
	server, _ := operated(t)
	wanted, version := spec(t, server, "/services/shop_web")
	wanted["Mode"] = map[string]any{"Replicated": map[string]any{"Replicas": 5}}
	answer := ask(server, http.MethodPost, "/services/shop_web/update"+version, wanted)
	described(t).holds("the answer", answerOf("POST /services/{id}/update"), answer.Body.Bytes())
}

func TestRefusalsAreAsDockerDescribesThem(t *testing.T) {
	server, docker := variedShop(t), described(t)
	check := func(to http.Handler, asked string, status int) {
		method, path, _ := strings.Cut(asked, " ")
		docker.refuses(asked, ask(to, method, path, nil), status)
	}
	for asked, status := range neverAnswered {
		check(server, asked, status)
	}
	for _, pattern := range server.patterns {
		asked := strings.NewReplacer("{id}", "none", "{", "", "...}", "", "}", "").Replace(pattern)
		check(server, asked+"?filters=%5B", http.StatusBadRequest)
		check(server, strings.Replace(asked, " ", " /v1.23", 1), http.StatusBadRequest)
		if strings.Contains(pattern, "{id}") {
			check(server, asked, http.StatusNotFound)
		}
	}
	for _, each := range refusals() {
		check(server, "DELETE /"+each.path, http.StatusForbidden)
	}
	check(server, "GET /nothing", http.StatusNotFound)
	check(server, "POST /services/shop_web/update?version=1", http.StatusConflict)
	check(server.ForStack("traefik"), "POST /services/shop_web/update", http.StatusForbidden)
	check(server.ForStack("traefik"), "GET /services/shop_web/logs?stdout=1", http.StatusForbidden)
}

// refuses fails the test unless the answer is an error with that status.
func (d description) refuses(what string, answer *httptest.ResponseRecorder, status int) {
	d.t.Helper()
	if answer.Code != status || answer.Header().Get("Content-Type") != "application/json" {
		d.t.Errorf("%s: %d %v %s; want %d and JSON", what, answer.Code, answer.Header(), answer.Body, status)
	}
	d.holds(what, "#/definitions/ErrorResponse", answer.Body.Bytes())
}

// variedShop has services of all modes, tasks in all states and nodes in all of theirs, so
// that the description is asked about each field and word that is translated.
func variedShop(t *testing.T) *Server {
	t.Helper()
	server, _ := operated(t)
	manager := server.Manager()
	view, blobs := manager.View().(fakeView), manager.Blobs.(contentOf)
	shop, _ := (&contents{ctx: t.Context(), blobs: blobs}).read("now")
	blobs.put(t, "now", append(shop.Services, fullService(),
		swarm.Service{Name: "job", Mode: swarm.ReplicatedJob, Replicas: 1, Restart: swarm.RestartPolicy{Condition: swarm.RestartNone}},
		swarm.Service{Name: "jobs", Mode: swarm.GlobalJob, Task: swarm.TaskSpec{Logging: swarm.Logging{Off: true}}},
	)...)
	for state := swarm.TaskNew; state <= swarm.TaskLost; state += swarm.TaskAssigned - swarm.TaskNew {
		view.tasks = append(view.tasks, &swarm.Task{
			ID: swarm.TaskID("shop/full.1." + state.String()), Service: "shop/full", Slot: 1, Node: "n1", Desired: swarm.DesiredRun, Job: state == swarm.TaskComplete,
			Claims: &swarm.Claims{Resources: fullService().Reservations, Ports: fullService().Task.HostPorts}, Status: swarm.TaskStatus{State: state, Exit: new(1)},
		})
	}
	view.nodes = append(view.nodes,
		swarm.Node{ID: "n3", Role: swarm.RoleWorker, State: swarm.NodeDown, Availability: swarm.NodePaused, Description: swarm.NodeDescription{Resources: fullService().Reservations}},
		swarm.Node{ID: "n4", Role: swarm.RoleManager, State: swarm.NodeUnknown},
	)
	view.given = given()
	manager.View = func() View { return view }
	return server
}

// fullService has each field that Docker has a word for.
func fullService() swarm.Service {
	some, policy := map[string]string{"a": "b"}, swarm.RolloutPolicy{
		Parallelism: 2, Delay: time.Second, Monitor: time.Second, MaxFailureRatio: 0.5, OnFailure: swarm.FailureContinue, Order: swarm.StartFirst,
	}
	update := policy
	update.OnFailure = swarm.FailureRollback
	return swarm.Service{
		Name: "full", Mode: swarm.Replicated, Replicas: 1, Endpoint: swarm.DNSRR, Ports: []swarm.Port{{Target: 53, Published: 53, Protocol: swarm.UDP}},
		Reservations: swarm.Resources{NanoCPUs: 1e9, Memory: 1 << 20, Generic: []swarm.GenericResource{{Kind: "gpu", Names: []string{"a"}}, {Kind: "ssd", Count: 2}}},
		Restart:      swarm.RestartPolicy{Condition: swarm.RestartOnFailure, Delay: time.Second, MaxAttempts: 3, Window: time.Minute},
		Update:       update, Rollback: policy, Spread: []string{"node.labels.zone"}, MaxPerNode: 1, Image: swarm.ImageFacts{Platforms: []string{"linux/amd64"}},
		Task: swarm.TaskSpec{
			Image: "full", Entrypoint: []string{"sh"}, Command: []string{"-c"}, Env: some, Labels: some, User: "1", Groups: []string{"2"}, WorkingDir: "/", Hostname: "full",
			ExtraHosts: []swarm.Host{{Name: "db", Address: "192.0.2.9"}}, StopSignal: "SIGINT", Init: true, ReadOnly: true, TTY: true, StdinOpen: true,
			Health:  &swarm.Healthcheck{Test: []string{"true"}, Interval: time.Second, Timeout: time.Second, StartPeriod: time.Second, StartInterval: time.Second, Retries: 3},
			Ulimits: []swarm.Ulimit{{Name: "nofile", Soft: 1, Hard: -1}}, Sysctls: some, CapAdd: []string{"NET_ADMIN"}, CapDrop: []string{"ALL"}, OOMScoreAdj: 5,
			Limits: swarm.Resources{NanoCPUs: 1e9, Memory: 1 << 20, Pids: 9}, HostPorts: []swarm.Port{{Target: 9, Published: 9, Protocol: swarm.SCTP, Host: true}},
			Logging: swarm.Logging{Receiver: &swarm.LogReceiver{Driver: swarm.LogSyslog}}, Networks: []swarm.Attachment{{Network: "default"}},
			Files: []swarm.File{{Kind: swarm.FileSecret, Name: "key", Target: "/run/secrets/key"}, {Kind: swarm.FileConfig, Name: "external:site", Target: "/site"}},
			Mounts: []swarm.Mount{
				{Kind: swarm.MountVolume, Source: "data", Target: "/a", NoCopy: true, Subpath: "a"}, {Kind: swarm.MountBind, Source: "/b", Target: "/b", Propagation: "rslave", ReadOnly: true},
				{Kind: swarm.MountTmpfs, Target: "/c", Size: 1 << 20, Mode: 0o700}, {Kind: swarm.MountFilesystem, Volume: "share", Target: "/d"},
			},
		},
	}
}
