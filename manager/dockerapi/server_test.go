package dockerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var update = flag.Bool("update", false, "update the expected responses in testdata")

// Each file in the archive is named after a request and holds the expected response.
func TestGoldenResponses(t *testing.T) {
	server := New(Config{Manager: shopManager(t), Standing: managerStanding, Version: api.Version{Version: "v1.2.3", Go: "go1.26"}})
	name := filepath.Join("testdata", "answers.txtar")
	archive, err := txtar.ParseFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for i, tc := range archive.Files {
		method, path, _ := strings.Cut(tc.Name, " ")
		rec := httptest.NewRecorder()
		server.ServeHTTP(rec, httptest.NewRequest(method, path, nil))
		var text bytes.Buffer
		fmt.Fprintln(&text, rec.Code)
		if json.Indent(&text, rec.Body.Bytes(), "", " ") != nil {
			text.Write(rec.Body.Bytes())
		}
		got := append(bytes.TrimSpace(text.Bytes()), '\n')
		if !bytes.Equal(got, tc.Data) && !*update {
			t.Errorf("%s: got\n%s\nwant\n%s", tc.Name, got, tc.Data)
		}
		archive.Files[i].Data = got
	}
	if *update {
		if err := os.WriteFile(name, txtar.Format(archive), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func managerStanding() api.Standing { return api.Standing{Membership: api.IsManager, Node: "n1"} }

// shopManager returns a manager with a shared network and one stack of two services, in the middle
// of a rollout.
func shopManager(t *testing.T) func() *LocalManager {
	t.Helper()
	at := func(second int) time.Time { return time.Date(2026, 12, 1, 10, 0, second, 5, time.UTC) }
	web := swarm.Service{
		Name: "web", Spec: "sha256:web2", Mode: swarm.Replicated, Replicas: 2, Labels: map[string]string{"traefik.enable": "true"},
		Endpoint: swarm.VIP, Ports: []swarm.Port{{Target: 80, Protocol: swarm.TCP}}, Constraints: []string{"node.role==worker"},
		Update: swarm.RolloutPolicy{Parallelism: 1, Monitor: 5 * time.Second},
		Task: swarm.TaskSpec{
			Image: "nginx:1.29", Manifest: "sha256:2", Command: []string{"nginx", "-g", "<x>"}, Env: map[string]string{"B": "2", "A": "1"},
			Networks: []swarm.Attachment{{Network: "default"}, {Network: "/proxy", Aliases: []string{"www"}}},
			Mounts:   []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}},
			Files: []swarm.File{
				{Kind: swarm.FileSecret, Name: "key", Target: "/run/secrets/key"}, {Kind: swarm.FileConfig, Name: "external:site", Target: "/site"},
				{Kind: swarm.FileRepo, Name: "nginx.conf", Target: "/etc/nginx/nginx.conf"},
			},
			Health: &swarm.Healthcheck{Test: []string{"curl -f localhost"}, Shell: true},
		},
	}
	old := web
	old.Spec, old.Task.Image, old.Task.Manifest = "sha256:web1", "nginx:1.28", "sha256:1"
	agent := swarm.Service{Name: "agent", Spec: "sha256:agent", Mode: swarm.Global, Task: swarm.TaskSpec{Image: "agent"}}
	blobs := fakeBlobs{}
	record := swarm.StackRecord{
		Name: "shop", Version: 7, Accepted: blobs.put(t, "now", agent, web), Healthy: blobs.put(t, "before", agent, old),
		Rollout: swarm.Rollout{ID: 2, Phase: swarm.PhaseProgressing, Began: at(30)}, History: []swarm.Ended{{ID: 1, Began: at(0)}},
	}
	record.Rollout.To, record.Rollout.From = record.Accepted, record.Healthy
	task := func(id swarm.TaskID, service string, slot int, node swarm.NodeID, spec swarm.Digest, state swarm.TaskState, desired swarm.Desired) *swarm.Task {
		return &swarm.Task{
			ID: id, Service: swarm.NewServiceID("shop", service), Slot: slot, Node: node, Spec: spec, Desired: desired, Created: at(1),
			Addresses: []swarm.Address{{Network: "proxy", IP: "10.0.0.9"}}, Status: swarm.TaskStatus{State: state, Since: at(2)},
		}
	}
	next := task("shop/web.1.b", "web", 1, "n2", "sha256:web2", swarm.TaskPreparing, swarm.DesiredRun)
	next.Rollout, next.Replaces = 2, "shop/web.1.a"
	node := func(id swarm.NodeID, role string, availability swarm.Availability) swarm.Node {
		return swarm.Node{
			ID: id, Role: role, State: swarm.NodeReady, Availability: availability, Joined: at(0), Since: at(3), Labels: map[string]string{"zone": "eu"},
			Description: swarm.NodeDescription{Hostname: "host-" + string(id), OS: "linux", Arch: "amd64", Address: "192.0.2.1:2377", Resources: swarm.Resources{NanoCPUs: 2e9, Memory: 1 << 30}},
		}
	}
	view := fakeView{
		stacks: []swarm.StackRecord{record}, nodes: []swarm.Node{node("n1", swarm.RoleManager, swarm.NodeActive), node("n2", swarm.RoleWorker, swarm.NodeDrained)},
		tasks: []*swarm.Task{
			task("shop/agent.x", "agent", 0, "n1", "sha256:agent", swarm.TaskHealthy, swarm.DesiredRun),
			task("shop/web.1.a", "web", 1, "n2", "sha256:web1", swarm.TaskStopped, swarm.DesiredStop), next,
			task("shop/web.2.a", "web", 2, "n2", "sha256:web1", swarm.TaskHealthy, swarm.DesiredRun),
		},
		endpoints: []swarm.Endpoint{{Service: "shop/web", VIPs: []swarm.Address{{Network: "proxy", IP: "10.0.0.2"}}, Ports: []swarm.Port{{Target: 80, Published: 30000}}}},
		networks: []swarm.AllocatedNetwork{
			{ID: "proxy", VNI: 4096, Subnet: "10.0.0.0/24", Gateway: "10.0.0.1", Shared: &swarm.SharedNetwork{Created: at(0)}},
			{ID: "shop/default", VNI: 4097, Subnet: "10.0.1.0/24", Gateway: "10.0.1.1", Encrypted: true},
		},
	}
	manager := &LocalManager{Node: "n1", View: func() View { return view }, Changes: func() Changes { return new(fakeChanges) }, Blobs: blobs, Managers: singleManager{}}
	return func() *LocalManager { return manager }
}

type fakeView struct {
	stacks    []swarm.StackRecord
	nodes     []swarm.Node
	tasks     []*swarm.Task
	endpoints []swarm.Endpoint
	networks  []swarm.AllocatedNetwork
	events    []swarm.Event
	external  []store.ExternalSecret
}

func (v fakeView) Now() time.Time { return time.Time{} }
func (v fakeView) Cluster() (swarm.Cluster, bool) {
	return swarm.Cluster{ID: "c", Version: 3, Tokens: swarm.JoinTokens{Worker: "secret-token"}}, true
}
func (v fakeView) Stacks() []swarm.StackRecord { return v.stacks }
func (v fakeView) EachTask(stack swarm.StackName) iter.Seq[*swarm.Task] {
	return slices.Values(slices.DeleteFunc(slices.Clone(v.tasks), func(t *swarm.Task) bool { return t.Service.Stack() != stack }))
}

func (v fakeView) EndpointsOf(swarm.StackName) []swarm.Endpoint { return v.endpoints }
func (v fakeView) Networks() []swarm.AllocatedNetwork           { return v.networks }
func (v fakeView) Events(uint64, int) []swarm.Event             { return v.events }
func (v fakeView) Nodes() []swarm.Node                          { return v.nodes }
func (v fakeView) Secrets() []store.ExternalSecret              { return v.external }

func (v fakeView) Stack(name swarm.StackName) (swarm.StackRecord, bool) {
	for _, record := range v.stacks {
		if record.Name == name {
			return record, true
		}
	}
	return swarm.StackRecord{}, false
}

// fakeChanges reports that everything changed on the first call, and no changes after that.
type fakeChanges struct{ taken bool }

func (o *fakeChanges) Take() ([]swarm.StackName, bool, <-chan struct{}) {
	taken := o.taken
	o.taken = true
	return nil, !taken, nil
}
func (*fakeChanges) Close() {}

// fakeBlobs is an in-memory blob store of rendered stacks.
type fakeBlobs map[swarm.Digest][]byte

func (c fakeBlobs) put(t testing.TB, digest swarm.Digest, services ...swarm.Service) swarm.Rendered {
	t.Helper()
	data, err := codec.Encode(swarm.Stack{Name: "shop", Services: services, Networks: []swarm.Network{{Name: "default", Labels: map[string]string{"a": "b"}}}})
	if err != nil {
		t.Fatal(err)
	}
	c[digest] = data
	return swarm.Rendered{Content: digest}
}

func (c fakeBlobs) Get(_ context.Context, digest swarm.Digest) ([]byte, error) {
	if data, ok := c[digest]; ok {
		return data, nil
	}
	return nil, errors.New("no such blob")
}

// singleManager is the membership of a cluster with one manager.
type singleManager struct{}

func (singleManager) Members() []api.Member {
	return []api.Member{{Node: "n1", Address: "192.0.2.1:2377", Reachable: true}}
}
func (a singleManager) Leader() (api.Member, bool)  { return a.Members()[0], true }
func (singleManager) LastContact() time.Time        { return time.Now() }
func (singleManager) Confirm(context.Context) error { return nil }

// A worker reports its own role but has no cluster state.
func TestWorkerRespondsLikeDocker(t *testing.T) {
	server := New(Config{Manager: func() *LocalManager { return nil }, Standing: func() api.Standing { return api.Standing{Membership: api.IsWorker, Node: "n4"} }})
	get := func(path string) *httptest.ResponseRecorder {
		rec := httptest.NewRecorder()
		server.ServeHTTP(rec, httptest.NewRequest(http.MethodGet, path, nil))
		return rec
	}
	if got := get("/_ping"); got.Code != http.StatusOK || got.Header().Get("Swarm") != "active/worker" || got.Header().Get("Api-Version") == "" {
		t.Errorf("ping: %d %v", got.Code, got.Header())
	}
	if got := get("/v1.40/nodes"); got.Code != http.StatusServiceUnavailable || !strings.Contains(got.Body.String(), `{"message":"This node is not a swarm manager. Worker nodes can't`) {
		t.Errorf("nodes: %d %s", got.Code, got.Body)
	}
	if got := get("/networks"); strings.TrimSpace(got.Body.String()) != "[]" {
		t.Errorf("networks: %s", got.Body)
	}
}
