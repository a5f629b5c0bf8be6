package api

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/swarm"
)

// managerGroup is three managers over real TLS with real certificates. Their connections are in
// memory, so that tests run in virtual time. Scripts say who leads.
type managerGroup struct {
	t         *testing.T
	authority swarm.Authority
	mu        sync.Mutex
	leader    swarm.NodeID
	contact   time.Time
	members   []Member
	managers  map[swarm.NodeID]*testManager
	network   pipeNetwork
	client    *http.Client // of a user
}

// testManager is one manager of a managerGroup, as its API sees it.
type testManager struct {
	*managerGroup
	small
	id     swarm.NodeID
	server *Server
	stop   func()

	log     sync.Mutex
	acts    []string      // "m1: drain w1 by ana"
	unsure  bool          // it cannot confirm that it leads
	asked   chan struct{} // closed once it was asked to confirm
	askOnce sync.Once
	emitted chan swarm.LogLine
}

func newManagerGroup(t *testing.T) *managerGroup {
	a, err := identity.NewAuthority("c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	c := &managerGroup{t: t, authority: a, managers: map[swarm.NodeID]*testManager{}, network: pipeNetwork{}}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // virtual; servers close their connections after they return
	c.client = &http.Client{Transport: &http.Transport{DialContext: c.network.dial}}
	for _, id := range []swarm.NodeID{"m1", "m2", "m3"} {
		c.open(id)
	}
	return c
}

func (c *managerGroup) papers(id swarm.NodeID, role string) *identity.Node {
	key, csr, err := identity.NewRequest()
	if err != nil {
		c.t.Fatal(err)
	}
	chain, err := identity.Issue(c.authority, csr, identity.Peer{Node: id, Role: role, Cluster: "c1"}, time.Hour, time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	node, err := identity.Create(c.t.TempDir(), key, chain, c.authority.Trust)
	if err != nil {
		c.t.Fatal(err)
	}
	return node
}

func (c *managerGroup) open(id swarm.NodeID) {
	node := c.papers(id, swarm.RoleManager)
	address := string(id) + ":2377"
	listener, front := c.network.listen(address), c.network.listen(string(id)+":80")
	m := &testManager{managerGroup: c, id: id, emitted: make(chan swarm.LogLine), asked: make(chan struct{})}
	m.nodes = []swarm.Node{
		{ID: "m1", Role: swarm.RoleManager, State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "alpha"}},
		{ID: "m2", Role: swarm.RoleManager, State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "beta"}},
		{ID: "m3", Role: swarm.RoleManager, State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "gamma"}},
		{ID: "w1", Role: swarm.RoleWorker, State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "delta"}},
	}
	m.server = New(Config{
		View: func() View { return m }, Changes: func() Changes { return still{} }, Nodes: m, Streams: m, Upkeep: m,
		Node: id, Managers: m, Version: Version{Version: string(id)}, Scratch: c.t.TempDir(),
		Pass: forward.NewTransport(func(ctx context.Context, address string) (net.Conn, error) {
			return c.dialAs(ctx, node, address, identity.ProtocolAPI)
		}),
	})
	port := identity.Listen(listener, func() *tls.Config { return node.Server(identity.ProtocolAPI, identity.ProtocolWire) }, slog.New(slog.DiscardHandler))
	managers, agents := port.For(identity.ProtocolAPI), port.For(identity.ProtocolWire)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = port.Serve(ctx) })
	running.Go(func() { _ = m.server.ServeManagers(ctx, managers) })
	running.Go(func() { _ = m.server.ServeManagers(ctx, agents) }) // wired wrongly, on purpose
	running.Go(func() { _ = serve(ctx, front, m.server.Handler(), slog.New(slog.DiscardHandler)) })
	m.stop = sync.OnceFunc(func() { cancel(); running.Wait() })
	c.t.Cleanup(m.stop)
	c.members = append(c.members, Member{Node: id, Address: address, Voter: true, Reachable: true})
	c.managers[id] = m
}

// dialAs connects to a manager with the certificate of node.
func (c *managerGroup) dialAs(ctx context.Context, node *identity.Node, address, protocol string) (net.Conn, error) {
	raw, err := c.network.dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, node.Client(protocol, swarm.RoleManager))
	return conn, conn.HandshakeContext(ctx)
}

func (c *managerGroup) lead(id swarm.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = id
}

// silent is how long ago every manager began and heard of a leader.
func (c *managerGroup) silent(d time.Duration) {
	c.contact = time.Now().Add(-d)
	for _, m := range c.managers {
		m.server.started = c.contact
	}
}

func (c *managerGroup) Members() []Member { return c.members }
func (c *managerGroup) Leader() (Member, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, member := range c.members {
		if member.Node == c.leader {
			return member, true
		}
	}
	return Member{}, false
}

// LastContact is now, unless the managerGroup was silenced.
func (c *managerGroup) LastContact() time.Time {
	if c.contact.IsZero() {
		return time.Now()
	}
	return c.contact
}

func (m *testManager) Confirm(context.Context) error {
	m.askOnce.Do(func() { close(m.asked) })
	if m.unsure {
		return errors.New("lost leadership")
	}
	return nil
}

func (m *testManager) act(format string, args ...any) error {
	m.log.Lock()
	defer m.log.Unlock()
	m.acts = append(m.acts, fmt.Sprintf("%s: ", m.id)+fmt.Sprintf(format, args...))
	return nil
}

func (m *testManager) done() string {
	m.log.Lock()
	defer m.log.Unlock()
	return strings.Join(m.acts, "; ")
}

func (m *testManager) SetAvailability(_ context.Context, node swarm.NodeID, a swarm.Availability, by string) error {
	return m.act("%s %s by %s", a, node, by)
}
func (m *testManager) SetRole(context.Context, swarm.NodeID, string, string) error { return nil }
func (m *testManager) Label(context.Context, swarm.NodeID, map[string]string, []string, string) error {
	return nil
}
func (m *testManager) RemoveNode(context.Context, swarm.NodeID, bool, string) error { return nil }

func (m *testManager) Configure(context.Context, Change, string) (string, error) { return "", nil }
func (m *testManager) Backup(_ context.Context, to io.Writer, key string) (int, error) {
	_, err := io.WriteString(to, strings.Repeat(key, 100_000))
	return 0, err
}
func (m *testManager) Upgrade(ctx context.Context, request Upgrading, by string, emit func(string) error) error {
	if request.Binary == "/slow" {
		if err := sleep.For(ctx, 6*time.Second); err != nil {
			return err
		}
	}
	return emit("upgraded by " + by)
}
func (m *testManager) Rebalance(context.Context, swarm.StackName, string) (map[swarm.ServiceID]int, error) {
	return nil, nil
}

func (m *testManager) Tasks(swarm.StackName) []swarm.Task {
	return []swarm.Task{{ID: "shop/web.1.t1", Service: "shop/web", Slot: 1, Node: "w1", Status: swarm.TaskStatus{State: swarm.TaskHealthy}}}
}

func (m *testManager) Logs(ctx context.Context, _ swarm.LogQuery, emit func(swarm.LogLine) error) error {
	for {
		select {
		case <-ctx.Done():
			return m.act("reader left")
		case line := <-m.emitted:
			if err := emit(line); err != nil {
				return err
			}
		}
	}
}
func (m *testManager) Stats(context.Context, []swarm.TaskID) ([]swarm.Usage, error) { return nil, nil }
func (m *testManager) FarEnds(context.Context, swarm.NodeID) ([]swarm.WireGuardPeer, error) {
	return nil, nil
}
func (m *testManager) FindRoute(context.Context, string) []swarm.FoundRoute { return nil }
func (m *testManager) Trace(context.Context, swarm.TraceRequest) (swarm.Trace, error) {
	return swarm.Trace{}, nil
}
func (m *testManager) Exec(context.Context, swarm.ExecRequest) (Conversation, error) {
	return &echo{frames: make(chan swarm.ExecFrame, 8)}, nil
}

// echo is a process that says what it hears, and ends with its input.
type echo struct{ frames chan swarm.ExecFrame }

func (e *echo) Send(frame swarm.ExecFrame) error {
	if frame.EOF {
		code := 7
		e.frames <- swarm.ExecFrame{Exit: &code}
		return nil
	}
	e.frames <- swarm.ExecFrame{Stdout: frame.Stdin}
	return nil
}
func (e *echo) Recv() (swarm.ExecFrame, error) { return <-e.frames, nil }
func (e *echo) Close() error                   { return nil }

// url is where the manager serves the API of its socket.
func (m *testManager) url() string { return "http://" + string(m.id) }

func (c *managerGroup) post(t *testing.T, url, body string) (int, string, http.Header) {
	t.Helper()
	answer, err := c.client.Post(url, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, string(text), answer.Header
}

func (c *managerGroup) get(t *testing.T, url string, into any) (int, http.Header) {
	t.Helper()
	answer, err := c.client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode, answer.Header
}

// pipeNetwork holds in-memory listeners by address.
type pipeNetwork map[string]*pipeListener

func (n pipeNetwork) listen(address string) net.Listener {
	n[address] = &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	return n[address]
}

func (n pipeNetwork) dial(_ context.Context, _, address string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case n[address].conns <- far:
		return near, nil
	case <-n[address].closed:
		return nil, net.ErrClosed
	}
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }
