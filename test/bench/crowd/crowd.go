package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// crowdEnv makes this program, begun anew on a host, hold the agents that it
// describes.
const crowdEnv = "GITSWARM_BENCH_CROWD"

const (
	joinsAtOnce = 8                // of all: they share the cores with those that have joined
	exitsKept   = 16               // containers of one agent that may end at once
	trustEvery  = 10 * time.Minute // as the daemon's agents ask
	askPatience = 5 * time.Second  // likewise
	joinTries   = 20
)

// crowd is what the process that holds the agents is told.
type crowd struct {
	Agents   int
	Token    string
	Managers []string // host:port
	Paths    bool     // they say where they take containers' traffic
	Dir      string   // in memory: agents write there what they keep
}

// holdCrowd lets the agents join and live until the process is told to end.
func holdCrowd(text string) error {
	var c crowd
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return fmt.Errorf("read %s: %w", crowdEnv, err)
	}
	token, err := identity.ParseToken(c.Token)
	if err != nil {
		return err
	}
	debug.SetGCPercent(400) // its memory is not measured, and the cores are the managers' too
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	joining := make(chan struct{}, joinsAtOnce)
	for i := range c.Agents {
		group.Go(func() error {
			joining <- struct{}{}
			m, err := c.join(ctx, token, i)
			<-joining
			if err != nil {
				return fmt.Errorf("agent %d: %w", i, err)
			}
			return m.live(ctx)
		})
	}
	return group.Wait()
}

// member is a machine of the crowd.
type member struct {
	dir         string
	self        *identity.Node
	managers    []string
	description swarm.NodeDescription
}

// join makes the i-th machine a node, as `gitswarm join` does.
func (c crowd) join(ctx context.Context, token identity.Token, i int) (*member, error) {
	m := &member{dir: filepath.Join(c.Dir, strconv.Itoa(i)), managers: c.Managers}
	m.description = swarm.NodeDescription{
		Hostname: fmt.Sprintf("w%04d", i), OS: "linux", Arch: "amd64", Build: "bench",
		Resources: swarm.Resources{NanoCPUs: 4e9, Memory: 8 << 30},
		Address:   fmt.Sprintf("10.%d.%d.1:2377", 100+i>>8, i&255),
	}
	if c.Paths {
		m.description.DataPath = fmt.Sprintf("10.%d.%d.1", 100+i>>8, i&255)
	}
	key, csr, err := identity.NewRequest()
	if err != nil {
		return nil, err
	}
	var answer wire.Joined
	for try := range joinTries {
		answer, err = wire.Join(ctx, c.Managers[(i+try)%len(c.Managers)], token, wire.JoinRequest{CSR: csr, Description: m.description})
		if err == nil || ctx.Err() != nil {
			break
		}
		fmt.Println("again", i, err)
		time.Sleep(rand.N(time.Second)) // many ask at once
	}
	if err == nil {
		m.self, err = identity.Create(filepath.Join(m.dir, "identity"), key, answer.Chain, answer.Trust)
	}
	return m, err
}

// live runs the machine's agent.
func (m *member) live(ctx context.Context) error {
	agent := nodeagent.New(nodeagent.Config{
		Node: m.self.Peer().Node, Dir: filepath.Join(m.dir, "agent"), Managers: m.managers,
		Runtime: &containers{Runtime: agenttest.NewRuntimeFor(exitsKept)}, Network: &agenttest.Network{}, Upstream: []string{"192.0.2.1"},
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return m.self.Dial(ctx, address, identity.ProtocolWire)
		},
		Papers: func() (role, issuer string) {
			peer := m.self.Peer()
			return peer.Role, peer.Issuer
		},
		Describe: func() swarm.NodeDescription { return m.description },
		Log:      slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return agent.Run(ctx) })
	group.Go(func() error { return m.followTrust(ctx, agent) })
	return group.Wait()
}

// followTrust asks which roots are trusted, as the daemon does.
func (m *member) followTrust(ctx context.Context, agent *nodeagent.Agent) error {
	for wait := rand.N(trustEvery); ; wait = trustEvery {
		if sleep.For(ctx, wait) != nil {
			return nil
		}
		for _, address := range agent.Managers() {
			asking, cancel := context.WithTimeout(ctx, askPatience)
			err := wire.FollowTrust(asking, m.self, address)
			cancel()
			if err == nil {
				break
			}
		}
	}
}

// containers are in memory, and say when one of a version begins to run.
type containers struct {
	*agenttest.Runtime
	versions sync.Map // of those that have not started, by task
}

// Create makes a container and remembers its version.
func (c *containers) Create(ctx context.Context, made runtime.Container) error {
	c.versions.Store(made.ID, made.Spec.Env[versionEnv])
	return c.Runtime.Create(ctx, made)
}

// Start says "ran", when, and what version.
func (c *containers) Start(ctx context.Context, id swarm.TaskID) (int, error) {
	pid, err := c.Runtime.Start(ctx, id)
	version, known := c.versions.LoadAndDelete(id)
	if err == nil && known && version != "" {
		_, err = fmt.Printf("ran %d %s\n", time.Now().UnixNano(), version)
	}
	c.Told() // nobody reads it
	return pid, err
}
