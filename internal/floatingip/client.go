package floatingip

import (
	"context"
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval = 250 * time.Millisecond
	yieldTimeout = 5 * time.Second
)

// KeyFile is the name of the node's key in the data directory. It exists once a floating IP was set.
const KeyFile = "floating-ip.key"

// Config configures a Client.
type Config struct {
	Node    swarm.NodeID
	Dir     string // for the process's socket and state
	KeyFile string
	Options Options
	Log     *slog.Logger

	CloseKeepAlives func() error        // makes the reverse proxy's clients reconnect, without failing a request
	Crashed         func(output []byte) // see supervisor.Config
}

// Client controls the process from the daemon. The process runs only on members of the election.
type Client struct {
	config  Config
	keeper  *supervisor.Keeper
	key     *ecdh.PrivateKey
	applied *table

	wanted atomic.Pointer[table]
	wake   chan struct{}
	report atomic.Pointer[swarm.FloatingIPReport]
}

// Open reconnects to the process that a previous daemon left running, if there is one.
func Open(config Config) (*Client, error) {
	keeper, err := supervisor.Open(supervisor.Config{
		Dir: config.Dir, Arguments: []string{Argument}, Build: supervisor.Build(), Log: config.Log.With("process", Argument),
		Crashed: config.Crashed,
	})
	if err != nil {
		return nil, fmt.Errorf("open floating IP: %w", err)
	}
	return &Client{config: config, keeper: keeper, wake: make(chan struct{}, 1)}, nil
}

// Set gives Run the node's assignment, the ports of its reverse proxy, and why it is unfit, if it is.
// It does not block.
func (c *Client) Set(assigned []swarm.FloatingIP, ports []swarm.HostPort, problem string) {
	t := &table{Node: c.config.Node, Dir: c.config.Dir, Options: c.config.Options, Ports: ports, Problem: problem}
	if len(assigned) > 0 {
		t.Config = assigned[0]
	}
	c.wanted.Store(t)
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Report returns what the node last observed, or nil if there is no floating IP.
func (c *Client) Report() *swarm.FloatingIPReport { return c.report.Load() }

// Run applies what Set was given, and calls changed when Report changes, until ctx is canceled.
func (c *Client) Run(ctx context.Context, changed func()) error {
	var closing sync.WaitGroup
	defer closing.Wait()
	var poll <-chan time.Time
	var last swarm.FloatingIPReport
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		case <-poll:
		}
		wanted := *c.wanted.Load()
		report := c.sync(wanted)
		if _, member := wanted.Config.Member(wanted.Node); member || report.Problem != "" {
			poll = time.After(pollInterval)
		}
		if reflect.DeepEqual(report, last) {
			continue
		}
		if report.Role != last.Role || report.Problem != last.Problem {
			c.config.Log.Info("floating IP state changed", "address", report.Address, "role", report.Role, "why", report.Problem)
		}
		if report.Role == swarm.FloatingIPDraining && last.Role != report.Role {
			closing.Go(c.closeKeepAlives)
		}
		if last = report; report.Address == "" {
			c.report.Store(nil)
		} else {
			c.report.Store(&report)
		}
		changed()
	}
}

func (c *Client) closeKeepAlives() {
	if err := c.config.CloseKeepAlives(); err != nil {
		c.config.Log.Warn("failed to close keep-alive connections to the floating IP", "err", err)
	}
}

func (c *Client) sync(wanted table) (report swarm.FloatingIPReport) {
	var err error
	if !reflect.DeepEqual(c.applied, &wanted) {
		err = c.apply(wanted)
	}
	if c.applied = &wanted; err == nil {
		report, err = c.query()
	}
	if err != nil {
		c.applied, report.Problem = nil, err.Error()
	}
	if report.Address = wanted.Config.Address; c.key != nil {
		report.Key = base64.StdEncoding.EncodeToString(c.key.PublicKey().Bytes())
	}
	return report
}

func (c *Client) apply(t table) (err error) {
	if c.key == nil && t.Config.Address != "" {
		if c.key, err = loadKey(c.config.KeyFile); err != nil {
			return fmt.Errorf("load floating IP key: %w", err)
		}
	}
	if _, member := t.Config.Member(t.Node); !member {
		return c.Remove()
	}
	if running, err := c.query(); err == nil && running.Address != "" && running.Address != t.Config.Address {
		if err := c.Remove(); err != nil {
			return err
		}
	}
	t.Key = c.key.Bytes()
	return c.keeper.Serve(nil, func() ([]byte, error) { return codec.Encode(t) })
}

func (c *Client) query() (report swarm.FloatingIPReport, err error) {
	data, err := c.keeper.Ask(nil, false)
	if err != nil {
		return report, fmt.Errorf("query floating IP process: %w", err)
	}
	if len(data) > 0 {
		err = codec.Decode(data, &report)
	}
	return report, err
}

// Yield hands the address to another node before this one shuts down or leaves. Run must have returned.
func (c *Client) Yield(ctx context.Context) {
	if c.applied == nil || len(c.applied.Config.Members) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	t := *c.applied
	t.Problem = "the node is shutting down or leaving"
	closeOnce := sync.OnceFunc(c.closeKeepAlives)
	for ; ctx.Err() == nil; _ = sleep.For(ctx, pollInterval) {
		if role := c.sync(t).Role; role == swarm.FloatingIPDraining {
			closeOnce()
		} else if role != swarm.FloatingIPHolder {
			return
		}
	}
}

// Remove ends the process and removes the address and its rules from the node.
func (c *Client) Remove() error {
	c.keeper.End()
	path := filepath.Join(c.config.Dir, stateFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) { // no process has run
		return nil
	}
	var k kernel
	defer k.close()
	if err := k.clear(); err != nil {
		return fmt.Errorf("remove floating IP: %w", err)
	}
	return os.Remove(path)
}

// Close disconnects from the process and leaves it running.
func (c *Client) Close() { c.keeper.Close() }

// loadKey reads the node's key, or creates it. It is kept on disk so that a node can rejoin the election
// after a reboot, without the managers.
func loadKey(path string) (*ecdh.PrivateKey, error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if key, err := ecdh.X25519().NewPrivateKey(data); err == nil {
		return key, nil
	}
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	return key, atomicfile.WriteFile(path, key.Bytes())
}
