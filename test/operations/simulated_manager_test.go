package operations

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/assemble"
	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/swarm"
)

const managerPort = ":2377"

// simulatedManager is a manager from its start until it stops.
type simulatedManager struct {
	store               *store.Store
	raft, wire, control *agenttest.Pipe
	users               http.Handler
	stop                func()
}

func (c *simulatedCluster) dialRaft(ctx context.Context, address string) (net.Conn, error) {
	if m := c.node(address).manager.Load(); m != nil {
		return m.raft.Dial(ctx)
	}
	return nil, syscall.ECONNREFUSED
}

func (c *simulatedCluster) dialWire(ctx context.Context, address string) (net.Conn, error) {
	if m := c.node(address).manager.Load(); m != nil {
		return m.wire.Dial(ctx)
	}
	return nil, syscall.ECONNREFUSED
}

// dial connects to the leader, because managers forward requests only over TLS.
func (c *simulatedCluster) dial(ctx context.Context) (net.Conn, error) {
	return c.leadingManager().control.Dial(ctx)
}

func (c *simulatedCluster) leadingManager() *simulatedManager {
	return c.node(c.leader()).manager.Load()
}

func (c *simulatedCluster) leader() string {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
		for _, n := range c.nodes {
			if m := n.manager.Load(); m != nil {
				if leader, _ := m.store.Leader(); string(leader.Node) == n.name {
					return n.name
				}
			}
		}
	}
	panic("the managers elect no leader")
}

// admitManagers records the managers' nodes, as joining with a manager token does.
func (c *simulatedCluster) admitManagers(nodes []*simulatedNode) {
	for _, n := range nodes {
		node := swarm.Node{ID: swarm.NodeID(n.name), Role: swarm.RoleManager, State: swarm.NodeUnknown, Description: n.describe()}
		_, err := c.leadingManager().store.Propose(context.Background(), store.Command{PutNode: &node})
		must(err)
	}
}

func (n *simulatedNode) managerConfig(raft net.Listener) assemble.Config {
	c := n.cluster
	config := assemble.Config{
		Store: store.Config{
			Dir: filepath.Join(n.dir, "raft"), Node: swarm.NodeID(n.name), Keyring: n.keyring,
			Address: n.name + managerPort, Join: n != c.nodes[0],
		},
		Peers:    peers.Config{Raft: raft, DialRaft: c.dialRaft, DialWire: c.dialWire},
		BlobsDir: filepath.Join(n.dir, "blobs"),
		Registry: func(known assemble.RegistryLookup) (*registry.Client, error) {
			config := registry.Config{Known: known}
			setRegistryTransport(&config, c.images)
			return registry.New(config)
		},
		Dispatcher: dispatcher.Config{Plain: func(swarm.NodeID) bool { return true }, Role: swarm.RoleWorker},
		Leader: manager.Config{
			Syncer: gitsync.New(gitsync.Config{Dir: filepath.Join(n.dir, "git")}), Limits: compose.Limits{Folder: c.dir},
		},
		Forges: c.forge,
		Log:    logger("manager " + n.name),
	}
	if !config.Store.Join {
		config.Leader.Founding = &c.founding
	}
	pollLocal(config.Leader.Syncer, filepath.Join(c.dir, "stacks.git"))
	loadInProcess(&config.Leader.Limits)
	return config
}

// startManager does what daemon/managing.go does, if the node is a manager.
func (n *simulatedNode) startManager() {
	if n.keyring == nil {
		return
	}
	m := &simulatedManager{wire: agenttest.NewPipe(), control: agenttest.NewPipe()}
	open := func() (*assemble.Parts, error) {
		m.raft = agenttest.NewPipe()
		return assemble.Manager(n.managerConfig(m.raft))
	}
	p, err := open()
	for errors.Is(err, syscall.EWOULDBLOCK) { // a git that another sequence is just starting has inherited the store's lock
		p, err = open()
	}
	must(err)
	view, changes := daemon.StoreView(p.Store)
	server := p.API(api.Config{
		View: view, Changes: changes, Explain: daemon.ExplainStore, Node: swarm.NodeID(n.name),
		Scratch: filepath.Join(n.dir, "api"), Spool: n.dir, Log: logger("api " + n.name),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { must(p.Run(ctx, assemble.ServeConfig{Nodes: m.wire})) })
	running.Go(func() { server.Serve(asThisUser(ctx), m.control) })
	m.store, m.users = p.Store, server.UsersHandler()
	m.stop = func() {
		cancel()
		for _, pipe := range []*agenttest.Pipe{m.wire, m.control} {
			pipe.Close()
			pipe.Cut(net.ErrClosed)
		}
		running.Wait()
		p.Close()
		m.raft.Close()
		m.raft.Cut(net.ErrClosed)
	}
	n.manager.Store(m)
}

func (n *simulatedNode) stopManager() {
	if m := n.manager.Swap(nil); m != nil {
		m.stop()
	}
}
