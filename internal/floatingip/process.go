// Package floatingip keeps the cluster's floating IP on one healthy node. It has two halves: a process
// that outlives the daemon and runs the election, and the daemon's Client for it. The decisions
// themselves are in package election, and the reasons in DESIGN.md.
package floatingip

import (
	"context"
	"crypto/ecdh"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// Argument makes the gitswarm binary call Run.
const Argument = "floating-ip"

const (
	bindRetryInterval = 20 * time.Millisecond
	bindTimeout       = 2 * time.Second // after which the failure is reported
)

// Options come from the node's own configuration file. The command runs as root, so no user of the
// API can set it.
type Options struct {
	Command   []string `cbor:"1,keyasint,omitempty"`
	Interface string   `cbor:"2,keyasint,omitempty"`
}

// table is what the daemon sends to the process.
type table struct {
	Node    swarm.NodeID     `cbor:"1,keyasint,omitempty"`
	Dir     string           `cbor:"2,keyasint,omitempty"`
	Key     []byte           `cbor:"3,keyasint,omitempty"` // X25519, private
	Options Options          `cbor:"4,keyasint,omitempty"`
	Config  swarm.FloatingIP `cbor:"5,keyasint,omitempty"`
	Ports   []swarm.HostPort `cbor:"6,keyasint,omitempty"` // of the reverse proxy
	Problem string           `cbor:"7,keyasint,omitempty"` // why the daemon considers the node unfit
}

// settings is a parsed table. It is immutable.
type settings struct {
	table
	ip    netip.Addr
	peers map[swarm.NodeID]peer
}

// process implements supervisor.Service for one address.
type process struct {
	settings atomic.Pointer[settings]
	report   atomic.Pointer[swarm.FloatingIPReport]
	stop     func()
	running  sync.WaitGroup
}

// Run is the entry point of the process. It returns when the daemon replaces or ends it.
func Run() error {
	p := &process{stop: func() {}}
	p.report.Store(new(swarm.FloatingIPReport))
	return supervisor.Run(supervisor.Build(), p, nil)
}

func (p *process) Serve(data []byte, _ map[string]*os.File, _ []string) error {
	if len(data) == 0 {
		return nil
	}
	var t table
	if err := codec.Decode(data, &t); err != nil {
		return err
	}
	ip, ipErr := netip.ParseAddr(t.Config.Address)
	key, keyErr := ecdh.X25519().NewPrivateKey(t.Key)
	if err := errors.Join(ipErr, keyErr); err != nil {
		return err
	}
	if p.settings.Swap(&settings{t, ip, peersOf(t.Node, key, t.Config)}) == nil {
		var ctx context.Context
		ctx, p.stop = context.WithCancel(context.Background())
		p.running.Go(func() { p.run(ctx) })
	}
	return nil
}

// run uses the UDP port as a lock: a predecessor closes it after its last step.
func (p *process) run(ctx context.Context) {
	for began := time.Now(); ctx.Err() == nil; _ = sleep.For(ctx, bindRetryInterval) {
		conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: swarm.FloatingIPPort})
		if err == nil {
			m := &member{process: p, conn: conn, state: loadState(p.settings.Load()), endRole: func() {}}
			m.run(ctx)
		} else if time.Since(began) > bindTimeout {
			p.report.Store(&swarm.FloatingIPReport{Problem: fmt.Sprintf("cannot join the election: %v", err)})
		}
	}
}

func (p *process) Answer([]byte) ([]byte, error) {
	report := *p.report.Load()
	if s := p.settings.Load(); s != nil {
		report.Address = s.Config.Address
	}
	return codec.Encode(report)
}

func (p *process) Sockets() map[string]supervisor.Socket { return nil }

func (p *process) Leave() map[string]supervisor.Socket {
	p.stop()
	p.running.Wait()
	return nil
}

func (p *process) Wait() {}
