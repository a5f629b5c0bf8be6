package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// listenRetryInterval is how often a manager tries again to open the port of the remote API.
const listenRetryInterval = 2 * time.Second

// serveUsers serves the remote API until ctx is done, and follows changes of its address. A port
// that cannot be opened is an error if the daemon's configuration names it. Otherwise it is reported
// and retried: a cluster-wide setting must not stop all managers.
func (m *runningManager) serveUsers(ctx context.Context) error {
	defer m.reportAPI(swarm.APIStatus{})
	for ctx.Err() == nil {
		status := swarm.APIStatus{Listen: m.apiAddress(m.Store.View()), Local: m.config.APIListen != ""}
		if status.Listen == "" {
			m.reportAPI(status)
			m.awaitAPIChange(ctx, "")
		} else if err := m.serveUsersOn(ctx, status); err != nil {
			if status.Local {
				return fmt.Errorf("listen for the remote API: %w (set --api-listen to another address)", err)
			}
			status.Error = cmp.Or(errors.Unwrap(err), err).Error() // without the address
			m.reportAPI(status)
			retry, cancel := context.WithTimeout(ctx, listenRetryInterval)
			m.awaitAPIChange(retry, status.Listen)
			cancel()
		}
	}
	return nil
}

func (m *runningManager) apiAddress(view *store.View) string {
	cluster, _ := view.Cluster()
	return cmp.Or(m.config.APIListen, cluster.Settings.API.Listen)
}

// awaitAPIChange returns when the API's address is no longer the given one, or ctx is done.
func (m *runningManager) awaitAPIChange(ctx context.Context, address string) {
	_ = m.await(ctx, func(view *store.View) bool { return m.apiAddress(view) != address })
}

// serveUsersOn serves on one address, with this manager's certificate, until the setting changes.
func (m *runningManager) serveUsersOn(ctx context.Context, status swarm.APIStatus) error {
	bound, err := net.Listen("tcp", status.Listen)
	if err != nil {
		return err
	}
	m.reportAPI(status)
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return m.now.self.Server(identity.ProtocolHTTP), nil // as it is now
	}}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error)
	go func() {
		err := m.api.ServeUsers(ctx, bound, config)
		cancel()
		done <- err
	}()
	m.awaitAPIChange(ctx, status.Listen)
	bound.Close() // unlike cancel, this lets the request that changed the setting finish
	if err := <-done; !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// setAPIStatus passes the state of the remote API's port on to the agent, which reports it.
func (d *daemon) setAPIStatus(status swarm.APIStatus) {
	if status == d.apiStatus() {
		return
	}
	d.remoteAPI.Store(status)
	if status.Error != "" {
		d.config.Log.Error("cannot listen for the remote API; retrying", "address", status.Listen, "err", status.Error)
	}
	d.announceAPI()
}

func (d *daemon) apiStatus() swarm.APIStatus {
	status, _ := d.remoteAPI.Load().(swarm.APIStatus)
	return status
}

func (d *daemon) announceAPI() {
	agent := d.currentAgent()
	if agent == nil {
		return
	}
	port := 0
	if status := d.apiStatus(); status.Error == "" { // containers must not reach another program that has the port
		_, text, _ := net.SplitHostPort(status.Listen)
		port, _ = net.LookupPort("tcp", text)
	}
	agent.SetAPIPort(uint16(port))
	agent.Redescribe()
}
