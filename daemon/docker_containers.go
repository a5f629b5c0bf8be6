package daemon

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi"
	"github.com/gitswarm/gitswarm/swarm"
)

// containersSocket returns the socket to which shims relay their containers' Docker API requests.
// Only root can open it, and it is never mounted into a container.
func (c Config) containersSocket() string {
	return filepath.Join(c.RunDir, filepath.Base(swarm.DockerAPI))
}

// aboutNode matches the Docker API paths that a worker answers itself.
var aboutNode = regexp.MustCompile(`^(/v[\d.]+)?/(_ping|version|info)$`)

// serveContainers serves the Docker API to the containers that mount it.
func (d *daemon) serveContainers(ctx context.Context, server *dockerapi.Server) error {
	listener, err := listenPrivately(d.config.containersSocket())
	if err != nil {
		return err
	}
	managers := d.dockerTransport()
	defer managers.CloseIdleConnections()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, _ := r.Context().Value(http.LocalAddrContextKey).(relayAddr)
		switch service := swarm.ServiceID(from.caller); {
		case from.caller == "":
			http.Error(w, "the connection does not identify a stack", http.StatusForbidden)
		case !strings.Contains(from.caller, "/"): // created before data level 19, when the mount required the grant
			server.ForStack(swarm.StackName(from.caller)).ServeHTTP(w, r)
		case d.Standing().Membership == api.IsWorker && !aboutNode.MatchString(r.URL.Path):
			d.forwardDocker(managers, service).ServeHTTP(w, r)
		default:
			server.ForService(service).ServeHTTP(w, r)
		}
	})
	return api.ServeLocal(ctx, relayListener{listener}, handler, d.config.Log)
}

// relayListener accepts connections from shims. Each connection begins with a line that names the
// container's service.
type relayListener struct{ net.Listener }

// preambleTimeout is how long a shim has to send that line.
const preambleTimeout = time.Second

// Accept implements net.Listener.
func (l relayListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if caller, err := readPreamble(conn); err == nil && caller != "" {
			return relayedConn{conn, relayAddr{Addr: conn.LocalAddr(), caller: caller}}, nil
		}
		conn.Close()
	}
}

// readPreamble reads the name one byte at a time, so that it consumes none of the container's
// data that follows.
func readPreamble(conn net.Conn) (string, error) {
	if err := conn.SetReadDeadline(time.Now().Add(preambleTimeout)); err != nil {
		return "", err
	}
	var name strings.Builder
	for b := make([]byte, 1); name.Len() < 256; name.Write(b) {
		if _, err := conn.Read(b); err != nil {
			return "", err
		}
		if b[0] == '\n' {
			return name.String(), conn.SetReadDeadline(time.Time{})
		}
	}
	return "", nil
}

// relayAddr is the local address of a relayed connection, annotated with its origin.
type relayAddr struct {
	net.Addr
	caller string       // the preamble of a shim
	node   swarm.NodeID // the identity of a worker
}

type relayedConn struct {
	net.Conn
	local relayAddr
}

// LocalAddr returns a relayAddr, which the HTTP server passes to the handler in the request
// context.
func (c relayedConn) LocalAddr() net.Addr { return c.local }
