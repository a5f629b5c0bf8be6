// Package fakecluster simulates a cluster behind the real control API, for testing the web UI. It
// supports any number of stacks and tasks, and rollouts that progress in real time. It runs no
// containers.
package fakecluster

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

const source = swarm.SourceID("src-5c1d2e3f")

// Cluster is a fake backend for the API. Its state is copy-on-write: every change creates a new
// immutable snapshot.
type Cluster struct {
	Pull    time.Duration // duration of a simulated image pull
	Monitor time.Duration // how long a new task is monitored

	Login  swarm.LoginSettings // OIDC provider settings
	Forges http.RoundTripper   // transport for requests to the provider

	Resources Resources
	KV        api.KV // optional

	mu         sync.Mutex
	current    state
	changed    chan struct{}
	blobs      map[swarm.Digest][]byte
	count      int
	lines      []swarm.LogLine
	variables  []api.Variable
	Operations []string // log of the operations that users requested
}

type state struct {
	index  uint64
	nodes  []swarm.Node
	stacks []swarm.StackRecord
	tasks  map[swarm.StackName][]swarm.Task
	events []swarm.Event
	tokens []swarm.UserToken

	endpoints []swarm.Endpoint
	volumes   []swarm.KeptVolume
	windows   []continuous.Window
	targets   []swarm.BackupTarget
	builds    []swarm.Build
	previews  []previewenv.Record // newest first
	changes   []*changelog.Change // oldest first
}

// New returns a cluster with the given number of nodes and no stacks.
func New(nodes int) *Cluster {
	c := &Cluster{Pull: 3 * time.Second, Monitor: 5 * time.Second, changed: make(chan struct{}), blobs: map[swarm.Digest][]byte{}}
	c.current.tasks = map[swarm.StackName][]swarm.Task{}
	for i := range nodes {
		name, role := fmt.Sprintf("w%d", i-2), swarm.RoleWorker
		if i < 3 {
			name, role = fmt.Sprintf("m%d", i+1), swarm.RoleManager
		}
		c.current.nodes = append(c.current.nodes, swarm.Node{
			ID: swarm.NodeID(fmt.Sprintf("node-%04d", i+1)), Availability: swarm.NodeActive, State: swarm.NodeReady, Role: role,
			Since: time.Now().Add(-9 * time.Hour), Joined: time.Now().Add(-40 * 24 * time.Hour),
			Description: swarm.NodeDescription{
				Hostname: name, OS: "linux", Arch: "amd64", Build: "b81e004", Address: fmt.Sprintf("10.0.0.%d:2377", i+1),
				Resources: swarm.Resources{NanoCPUs: 8e9, Memory: 32 << 30},
			},
		})
	}
	return c
}

// Server returns a control API server backed by c.
func (c *Cluster) Server(log *slog.Logger) *api.Server {
	m := manager{Cluster: c}
	return api.New(api.Config{
		View: func() api.View { return c.view() }, Changes: func() api.Changes { return changes{c} }, Blobs: m,
		Rollouts: m, Stacks: m, Streams: m, Nodes: m, Users: m, Sources: m, Planner: m, Previews: m, Hosts: hosts{}, Node: "node-0001", Forges: c.Forges, Log: log,
		Backups: restorer{lists{resources: c.Resources}, m}, Secrets: lists{resources: c.Resources}, KV: c.KV, Outages: m,
		Version: api.Version{Version: "v0.0.0-test", Go: "go1"},
	})
}

// update applies fn to a copy of the state, publishes the copy and notifies watchers.
func (c *Cluster) update(fn func(*state)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.current
	next.index++
	next.nodes, next.stacks, next.tasks = slices.Clone(next.nodes), slices.Clone(next.stacks), maps.Clone(next.tasks)
	fn(&next)
	c.current = next
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *Cluster) view() view {
	c.mu.Lock()
	defer c.mu.Unlock()
	return view{state: c.current, login: c.Login}
}

// updateStack applies fn to a stack's record, creating the record if necessary.
func (s *state) updateStack(name swarm.StackName, fn func(*swarm.StackRecord)) {
	i := slices.IndexFunc(s.stacks, func(r swarm.StackRecord) bool { return r.Name == name })
	if i < 0 {
		s.stacks = append(s.stacks, swarm.StackRecord{Name: name, Source: source, Path: string(name)})
		slices.SortFunc(s.stacks, func(a, b swarm.StackRecord) int { return strings.Compare(string(a.Name), string(b.Name)) })
		i = slices.IndexFunc(s.stacks, func(r swarm.StackRecord) bool { return r.Name == name })
	}
	fn(&s.stacks[i])
}

// updateTask applies fn to the task with the given ID.
func (s *state) updateTask(id swarm.TaskID, fn func(*swarm.Task)) {
	name := swarm.StackName(strings.Split(string(id), "/")[0])
	s.tasks[name] = slices.Clone(s.tasks[name])
	for i := range s.tasks[name] {
		if s.tasks[name][i].ID == id {
			fn(&s.tasks[name][i])
		}
	}
}

func (s *state) event(kind string, stack swarm.StackName, text string) {
	s.events = append(slices.Clip(s.events), swarm.Event{Index: s.index, At: time.Now().UTC(), Kind: kind, Stack: stack, Text: text})
}

func (c manager) Get(_ context.Context, digest swarm.Digest) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, known := c.blobs[digest]
	if !known {
		return nil, fmt.Errorf("blob %s not found", digest)
	}
	return data, nil
}

// put stores a stack's content as a blob and returns its digest.
func (c *Cluster) put(content swarm.Stack) swarm.Digest {
	data, err := codec.Encode(content)
	if err != nil {
		panic(err) // the content is built by this package
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	digest := codec.DigestBytes(data)
	c.blobs[digest] = data
	return digest
}

type changes struct{ *Cluster }

func (c changes) Next() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}
func (changes) Close() {}

// view exposes one state snapshot to the API.
type view struct {
	backend.EmptyView
	state
	login swarm.LoginSettings
}

func (v view) Index() uint64                           { return v.index }
func (v view) Now() time.Time                          { return time.Now().UTC() }
func (v view) Stacks() []swarm.StackRecord             { return v.stacks }
func (v view) Tasks(name swarm.StackName) []swarm.Task { return v.tasks[name] }
func (v view) Nodes() []swarm.Node                     { return v.nodes }
func (v view) Endpoints() []swarm.Endpoint             { return v.endpoints }
func (v view) Networks() []swarm.AllocatedNetwork      { return nil }
func (v view) Volumes() []swarm.KeptVolume             { return v.volumes }
func (v view) Grants() []swarm.Grant                   { return nil }
func (v view) Cluster() (c swarm.Cluster, ok bool) {
	return swarm.Cluster{ID: "c1", SecretName: []byte("key of all managers"), Settings: swarm.ClusterSettings{Login: v.login}}, true
}
func (v view) Tokens() []swarm.UserToken { return v.tokens }
func (v view) Task(id swarm.TaskID) (t swarm.Task, ok bool) {
	for _, task := range v.tasks[swarm.StackName(strings.Split(string(id), "/")[0])] {
		if task.ID == id {
			return task, true
		}
	}
	return t, false
}

func (v view) Stack(name swarm.StackName) (r swarm.StackRecord, ok bool) {
	for _, record := range v.stacks {
		if record.Name == name {
			return record, true
		}
	}
	return r, false
}

func (v view) Sources() []swarm.Source {
	head := swarm.Revision("")
	for _, record := range v.stacks {
		head = max(head, record.Head.Revision)
	}
	return v.withStaging(swarm.Source{
		ID: source, URL: "https://git.example.org/team/stacks.git", Branch: "main", Approved: true,
		Status: swarm.SourceStatus{Head: head, Seen: time.Now().Add(-4 * time.Second).Truncate(30 * time.Second)},
	})
}

func (v view) Events(since uint64, limit int) (found []swarm.Event) {
	for _, event := range v.events {
		if event.Index > since {
			found = append(found, event)
		}
	}
	return found[max(0, len(found)-limit):]
}

func (c manager) PutToken(_ context.Context, token swarm.UserToken, _ string) error {
	c.update(func(s *state) { s.tokens = append(slices.Clone(s.tokens), token) })
	return nil
}

func (c manager) LogOut(_ context.Context, ids []string, session swarm.Session) error {
	c.update(func(s *state) {
		s.tokens = slices.Clone(s.tokens)
		for i, token := range s.tokens {
			if slices.Contains(ids, token.ID) {
				s.tokens[i].Logouts = append(slices.Clip(token.Logouts), session)
			}
		}
	})
	return nil
}

func (c manager) DropToken(_ context.Context, id, _ string) error {
	c.update(func(s *state) {
		s.tokens = slices.DeleteFunc(slices.Clone(s.tokens), func(t swarm.UserToken) bool { return t.ID == id })
	})
	return nil
}
