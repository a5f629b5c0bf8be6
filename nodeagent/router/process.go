package router

import (
	"crypto/x509"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sandbox"
	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

// routerUID is the user that the router process runs as. No distribution assigns this UID (see
// systemd's UIDS-GIDS.md). No other unprivileged process can therefore inspect the router and read
// its private keys.
const routerUID = 65523

// Run is the entry point of the router process. It serves the table sent by the daemon and keeps
// serving while the daemon is down. It returns after another process has taken over and all
// connections have drained, and fails immediately if the process was not started by a daemon.
func Run() error { return runBuild(supervisor.Build()) }

func runBuild(build string) error {
	s := NewServer()
	if memory := totalMemory(); memory > 0 {
		s.maxClients = min(s.maxClients, clientLimitForMemory(memory))
	}
	s.roots, _ = x509.SystemCertPool() // on failure, forward auth trusts no HTTPS server
	return supervisor.Run(build, s, func() error {
		go s.pruneLoop()
		if err := sandbox.Isolate(routerUID); err != nil {
			return fmt.Errorf("drop privileges: %w", err)
		}
		return nil
	})
}

// pruneLoop periodically closes expired idle upstream connections.
func (s *Server) pruneLoop() {
	for now := range time.Tick(pruneInterval) {
		s.pruneIdleConns(now)
	}
}

// gcPercent is the router's GOGC value. The live heap is small, so with a lower value a busy router
// would collect garbage constantly.
const gcPercent = 300

// The name of a listening socket is one of these prefixes followed by its address.
const (
	httpSocketPrefix  = "http "
	httpsSocketPrefix = "https "
)

// Serve applies an update from the daemon. It closes the listeners that were removed, applies the
// routing table if one is included, and starts accepting connections on the new sockets.
func (s *Server) Serve(table []byte, sockets map[string]*os.File, closed []string) error {
	debug.SetGCPercent(gcPercent)
	for _, name := range closed {
		s.closeListener(name)
	}
	if len(table) > 0 {
		if err := s.loadTable(table); err != nil {
			return err
		}
	}
	for name, file := range sockets {
		if err := s.listen(name, file, strings.HasPrefix(name, httpsSocketPrefix)); err != nil {
			return fmt.Errorf("listen on %s: %w", name, err)
		}
	}
	return nil
}

// Sockets returns the listening sockets by name.
func (s *Server) Sockets() map[string]supervisor.Socket {
	s.frontend.mu.Lock()
	defer s.frontend.mu.Unlock()
	sockets := map[string]supervisor.Socket{}
	for name, l := range s.listeners {
		sockets[name] = l
	}
	return sockets
}

// Leave stops accepting connections. Existing connections are drained by this process, not handed
// over.
func (s *Server) Leave() map[string]supervisor.Socket {
	s.drain()
	return nil
}

var _ supervisor.Stayer = (*Server)(nil)

// Stays is a marker method. It indicates that the process keeps its connections while draining and
// therefore still needs table updates.
func (s *Server) Stays() {}

// Wait blocks until all client connections are closed.
func (s *Server) Wait() { s.wg.Wait() }

// queryRequest is a query from the daemon. Each field that is set requests one kind of result.
type queryRequest struct {
	Counts bool   `cbor:"2,keyasint,omitempty"` // per-route metrics
	Access bool   `cbor:"3,keyasint,omitempty"` // access log records since the last query
	Faults bool   `cbor:"4,keyasint,omitempty"` // unusable routes and certificates
	Find   string `cbor:"5,keyasint,omitempty"` // URL whose routing to explain

	Quiet   []swarm.StackName `cbor:"6,keyasint,omitempty"` // previews whose idle time to report
	Traffic bool              `cbor:"7,keyasint,omitempty"` // request counts of the traffic splits

	Outcomes swarm.ServiceID `cbor:"8,keyasint,omitempty"` // service whose requests within Window to summarize
	Window   time.Duration   `cbor:"9,keyasint,omitempty"`
}

type queryResponse struct {
	Counts []RouteMetrics    `cbor:"2,keyasint,omitempty"`
	Access []AccessRecord    `cbor:"3,keyasint,omitempty"`
	Lost   int               `cbor:"4,keyasint,omitempty"` // records dropped because the buffer was full
	Faults []string          `cbor:"5,keyasint,omitempty"`
	Found  *swarm.FoundRoute `cbor:"6,keyasint,omitempty"`

	Quiet   []time.Duration   `cbor:"7,keyasint,omitempty"`
	Waiting []swarm.StackName `cbor:"8,keyasint,omitempty"` // set with Access: idle previews that have pending requests

	Traffic []swarm.TrafficReport `cbor:"9,keyasint,omitempty"`

	Outcomes []outcomes.Summary `cbor:"10,keyasint,omitempty"`
	Failed   []swarm.ServiceID  `cbor:"11,keyasint,omitempty"` // set with Access: services with failed requests
}

// Answer handles an encoded query from a Client and returns the encoded response.
func (s *Server) Answer(data []byte) ([]byte, error) {
	var q queryRequest
	if err := codec.Decode(data, &q); err != nil {
		return nil, err
	}
	var r queryResponse
	if q.Counts {
		r.Counts = collectMetrics(s.current.Load().routes)
	}
	if q.Access {
		r.Access, r.Lost = s.accessLog.drain()
		r.Waiting, r.Failed = s.previewsToWake(), s.failed.drain()
	}
	if q.Outcomes != "" {
		r.Outcomes = s.summarizeOutcomes(q.Outcomes, q.Window)
	}
	if len(q.Quiet) > 0 {
		r.Quiet = s.idleTimes(q.Quiet, time.Now())
	}
	if q.Traffic {
		r.Traffic = s.trafficReports()
	}
	if q.Faults {
		r.Faults = s.current.Load().problems()
	}
	if q.Find != "" {
		r.Found = s.explain(q.Find)
	}
	return codec.Encode(r)
}
