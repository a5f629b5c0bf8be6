package daemon

import (
	"context"
	"errors"
	"net"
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
	return consul.Serve(ctx, listener, client, d.config.Log)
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
