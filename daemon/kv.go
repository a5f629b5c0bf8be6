package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/consul"
	"github.com/gitswarm/gitswarm/internal/kv/rpc"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
)

// serveKV serves Consul's API to this node's containers, whose shims connect to a socket that only
// root can open.
func (d *daemon) serveKV(ctx context.Context) error {
	listener, err := listenPrivately(filepath.Join(d.config.RunDir, runtime.KVSocket))
	if err != nil {
		return err
	}
	client := rpc.NewClient(rpc.Config{Managers: d.otherManagers, Dial: d.dialKV, Local: d.localKV})
	defer client.Close()
	return consul.Serve(ctx, listener, withBoot{client, filepath.Join(d.config.RunDir, instanceFile)}, d.config.Log)
}

// withBoot records in each new session which boot of this node it belongs to. The managers cannot do
// that, because they may learn of a reboot only after the first containers have started again.
type withBoot struct {
	kv.Backend
	instanceFile string
}

func (b withBoot) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	if r.Method == kv.CreateSession {
		instance, _ := os.ReadFile(b.instanceFile) // missing only while the host shuts down
		r.Session.Boot = string(instance)
	}
	return b.Backend.Do(ctx, r)
}

func (d *daemon) otherManagers() []string {
	now, _ := d.membership()
	return slices.DeleteFunc(d.managers(now), func(address string) bool { return address == now.place.Advertise })
}

func (d *daemon) dialKV(ctx context.Context, address string) (net.Conn, error) {
	now, _ := d.membership()
	if now.self == nil {
		return nil, errors.New("this node is not in a cluster")
	}
	return now.self.Dial(ctx, address, identity.ProtocolKV)
}

func (d *daemon) localKV() kv.Backend {
	if m := d.manager(); m != nil {
		return m.KV.ForNode(m.now.node())
	}
	return nil
}

// serveKVNodes serves the key-value requests of other nodes.
func (m *runningManager) serveKVNodes(ctx context.Context, listener net.Listener) error {
	return rpc.Serve(ctx, nodeListener{listener}, func(conn net.Conn) kv.Backend {
		from, _ := conn.LocalAddr().(relayAddr)
		return m.KV.ForNode(from.node)
	})
}
