package certificates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testutil/acme"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// cluster is a set of in-process managers, each with its own store. Each also acts as a node that
// serves HTTP-01 challenges on its own address.
type cluster struct {
	*testing.T
	dir       string // holds the Unix sockets
	names     *acme.DNSServer
	port      int // substitutes for port 80
	authority authority
	records   Records
	eabKeys   map[string]string // see acme.Config
	terms     atomic.Int64      // how often a Renewer began to lead

	mu         sync.Mutex
	hosts      []string
	managers   []*manager
	challenged map[string]bool // addresses that received a challenge request
}

type manager struct {
	id      swarm.NodeID
	dir     string
	store   *store.Store
	blobs   *blobs.Blobs
	renewer *Renewer
	kill    func()
	dead    atomic.Bool
}

func newCluster(t *testing.T, managers int, hosts ...string) *cluster {
	t.Parallel() // these tests mostly wait
	c := &cluster{T: t, dir: t.TempDir(), hosts: hosts, challenged: make(map[string]bool), authority: newAuthority(swarm.CertificateSettings{})}
	listeners := c.listenSamePort(managers)
	var addresses []string
	for i, listener := range listeners {
		address, _, _ := net.SplitHostPort(listener.Addr().String())
		addresses = append(addresses, address)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.serveChallenge(i, address, w, r) })}
		go server.Serve(listener)
		t.Cleanup(func() { server.Close() })
	}
	var err error
	if c.names, err = acme.Serve("127.0.0.1", addresses...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.names.Close() })
	return c
}

// listenSamePort listens on the same port on n loopback addresses.
func (c *cluster) listenSamePort(n int) (listeners []net.Listener) {
	for range 100 {
		for i := range n {
			listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:%d", i+1, c.port))
			if err != nil {
				break
			}
			c.port = listener.Addr().(*net.TCPAddr).Port
			listeners = append(listeners, listener)
		}
		if len(listeners) == n {
			return listeners
		}
		for _, listener := range listeners {
			listener.Close()
		}
		listeners, c.port = nil, 0
	}
	c.Fatal("no free port")
	return nil
}

// serveChallenge serves HTTP-01 challenges from the state of manager i. If that manager was killed,
// a live one takes over its address.
func (c *cluster) serveChallenge(i int, address string, w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.challenged[address] = true
	m := c.managers[i]
	if m.dead.Load() {
		m = c.managers[slices.IndexFunc(c.managers, func(m *manager) bool { return !m.dead.Load() })]
	}
	for _, certificate := range m.store.View().Certificates() {
		if certificate.Order == nil {
			continue
		}
		for _, challenge := range certificate.Order.Answers {
			if r.URL.Path == "/.well-known/acme-challenge/"+challenge.Token {
				w.Write([]byte(challenge.Text))
				return
			}
		}
	}
	http.NotFound(w, r)
}

// Reached implements Nodes.
func (c *cluster) Reached(ctx context.Context, index uint64) error {
	for {
		c.mu.Lock()
		lagging := slices.ContainsFunc(c.managers, func(m *manager) bool { return !m.dead.Load() && m.store.View().Index() < index })
		c.mu.Unlock()
		if !lagging {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
}

// startAll starts the managers. It must be called after the CA is configured.
func (c *cluster) startAll(managers int) {
	c.Helper()
	for i := range managers {
		c.start(i)
	}
	for i := range managers {
		node := &swarm.Node{ID: nodeName(i), State: swarm.NodeReady, Role: swarm.RoleManager, Description: swarm.NodeDescription{Level: store.Level}}
		c.onLeader("the node is added", func(m *manager) error {
			_, err := m.store.Propose(c.Context(), store.Command{PutNode: node})
			return err
		})
	}
	for _, m := range c.managers {
		c.lead(m)
	}
}

func nodeName(i int) swarm.NodeID { return swarm.NodeID(fmt.Sprint("m", i+1)) }

func (c *cluster) start(i int) {
	c.Helper()
	id, m := nodeName(i), &manager{id: nodeName(i), dir: c.TempDir()}
	keyring, err := seal.Create(filepath.Join(m.dir, "keys"))
	if err == nil {
		err = keyring.SetCluster([]byte("0123456789abcdef0123456789abcdef"))
	}
	if err != nil {
		c.Fatal(err)
	}
	socket := func(address, kind string) string { return filepath.Join(c.dir, address+"."+kind) }
	listen := func(kind string) net.Listener {
		listener, err := net.Listen("unix", socket(string(id), kind))
		if err != nil {
			c.Fatal(err)
		}
		return listener
	}
	dial := func(kind string) peers.Dial {
		return func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket(address, kind))
		}
	}
	others := peers.New(peers.Config{Raft: listen("raft"), DialRaft: dial("raft"), DialWire: dial("wire")})
	m.store, err = store.Open(store.Config{Dir: filepath.Join(m.dir, "raft"), Node: id, Keyring: keyring, Address: string(id), Peers: others, Join: i > 0})
	if err != nil {
		c.Fatal(err)
	}
	m.blobs, err = blobs.New(blobs.Config{Dir: filepath.Join(m.dir, "blobs"), Keyring: keyring, Peers: func() []blobs.Peer { return others.Blobs(id, m.store) }})
	if err != nil {
		c.Fatal(err)
	}
	serving, stop := context.WithCancel(context.Background())
	served, wires := make(chan error, 1), listen("wire")
	go func() {
		served <- wire.Serve(serving, wires, wire.Services{Managers: peers.Answers{Store: m.store, Content: m.blobs}})
	}()
	m.kill = sync.OnceFunc(func() {
		m.dead.Store(true)
		stop()
		if err := errors.Join(<-served, others.Close(), m.store.Close(), m.blobs.Close()); err != nil {
			c.Log(err)
		}
	})
	c.Cleanup(m.kill)
	c.mu.Lock()
	c.managers = append(c.managers, m)
	c.mu.Unlock()
	if i > 0 {
		c.onLeader("the manager is a voter", func(leader *manager) error {
			return leader.store.Add(c.Context(), store.Member{Node: id, Address: string(id)}, nil)
		})
	}
}

// onLeader makes an idempotent change on the leader. If leadership changes meanwhile, the next
// leader makes it.
func (c *cluster) onLeader(what string, change func(*manager) error) {
	c.Helper()
	c.waitFor(what, func() bool {
		err := change(c.leader())
		if err != nil && !errors.Is(err, store.ErrNotLeader) && !errors.Is(err, store.ErrUncertain) {
			c.Fatal(err)
		}
		return err == nil
	})
}

// unplannedFailovers returns how many failovers the test did not cause. Raft holds an election
// whenever the process stalls, and the deposed leader may have placed an order that it could not store.
func (c *cluster) unplannedFailovers(planned int) int { return int(c.terms.Load()) - 1 - planned }

// lead runs m's Renewer whenever m is the leader.
func (c *cluster) lead(m *manager) {
	m.renewer = New(Config{
		Store: m.store, Blobs: m.blobs, Nodes: c, Records: c.records, Log: slog.New(slog.NewTextHandler(c.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", m.id),
		Settings: func(*store.View) swarm.CertificateSettings { return swarm.CertificateSettings{} },
	})
	m.renewer.authorityFor = func(swarm.CertificateSettings) authority {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.authority
	}
	m.renewer.propagation = propagationAt(c.names.Address)
	m.renewer.hostsOf = func(*store.View) []string { return c.wanted() }
	ctx, cancel := context.WithCancel(context.Background())
	ended, kill := make(chan struct{}), m.kill
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if c.isLeader(m) {
				c.terms.Add(1)
				term, stop := context.WithCancel(ctx)
				go func() {
					for term.Err() == nil && c.isLeader(m) {
						time.Sleep(10 * time.Millisecond)
					}
					stop()
				}()
				_ = m.renewer.Lead(term, func(context.Context, *store.View) ([]string, error) { return c.wanted(), nil })
				stop()
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	m.kill = sync.OnceFunc(func() { // close the store first to simulate a power failure
		kill()
		cancel()
		<-ended
	})
	c.Cleanup(m.kill)
}

func (c *cluster) wanted() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.hosts)
}

func (c *cluster) isLeader(m *manager) bool {
	leader, known := m.store.Leader()
	return !m.dead.Load() && known && leader.Node == m.id
}

// leader waits for a leader and returns it.
func (c *cluster) leader() (leader *manager) {
	c.Helper()
	c.waitFor("a leader is elected", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		at := slices.IndexFunc(c.managers, c.isLeader)
		if at >= 0 {
			leader = c.managers[at]
		}
		return at >= 0
	})
	return leader
}

// killLeader kills the current leader and returns it.
func (c *cluster) killLeader() (killed *manager) {
	killed = c.leader()
	killed.kill()
	return killed
}

func (c *cluster) waitFor(what string, cond func() bool) {
	c.Helper()
	// The timeout exceeds the backoff of an order that an unplanned failover interrupted.
	for deadline := time.Now().Add(3 * retryBackoff[0]); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if cond() {
			return
		}
	}
	c.Fatalf("timed out waiting until %s", what)
}

// caProxy is a reverse proxy in front of the CA that counts requests and injects faults.
type caProxy struct {
	*httptest.Server
	mu        sync.Mutex
	counts    map[string]int                                         // successful requests, by first path segment
	after     map[string]func()                                      // called once, after the CA responds and before the client gets the response
	rateLimit func(path string) (header http.Header, problem string) // optional
}

func newCAProxy(t *testing.T, upstream string) *caProxy {
	f := &caProxy{counts: make(map[string]int), after: make(map[string]func())}
	to, err := url.Parse(upstream)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = to.Scheme, to.Host, r.In.Host
		},
		Transport: insecure(),
		ModifyResponse: func(r *http.Response) error {
			f.mu.Lock()
			hook := f.after[part(r.Request.URL.Path)]
			if r.StatusCode < 300 {
				f.counts[part(r.Request.URL.Path)]++
				delete(f.after, part(r.Request.URL.Path))
			} else {
				hook = nil
			}
			f.mu.Unlock()
			if hook != nil {
				hook()
			}
			return nil
		},
	}
	f.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.rateLimit != nil {
			if header, problem := f.rateLimit(part(r.URL.Path)); problem != "" {
				for name, values := range header {
					w.Header()[name] = values
				}
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusTooManyRequests)
				fmt.Fprintf(w, `{"type":"urn:ietf:params:acme:error:rateLimited","detail":%q,"status":429}`, problem)
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(f.Close)
	return f
}

// part returns the first segment of path, such as "finalize-order" for "/finalize-order/ID".
func part(path string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return first
}

func (f *caProxy) count(part string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[part]
}
