// Package proxy implements the `gitswarm proxy` process and the client that the daemon uses to
// configure it. The process serves DNS for containers, forwards connections on published ports that
// use the PROXY protocol, and runs userspace WireGuard if the kernel lacks support.
//
// The package does not start or replace the process; internal/supervisor does. It also does not
// pick replicas, which is left to the host's nftables rules.
package proxy

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/device"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// Server is the proxy process's implementation of supervisor.Service. It is configured by a Table
// from the daemon.
type Server struct {
	table     *Table
	host      atomic.Pointer[string] // path of the host network namespace
	upstream  *dns.Upstream
	zones     map[string]*dns.Zone   // keyed by dns.Container.Key
	resolvers map[string]*dns.Server // keyed by spaceKey
	forwarder *forwarder
	engines   *engines
	draining  sync.WaitGroup
}

// Run serves the node's containers, whether or not the daemon is running. It returns after another
// process takes over, and fails immediately if this process was not started by a daemon.
func Run() error { return supervisor.Run(supervisor.Build(), NewServer(), nil) }

// NewServer returns a server with an empty table.
func NewServer() supervisor.Service {
	s := &Server{table: new(Table), resolvers: map[string]*dns.Server{}}
	s.forwarder = newForwarder(s.enterHost)
	s.engines = &engines{enter: s.enterHost, devices: map[string]*device.Device{}}
	return s
}

// enterHost runs do in the host's network namespace.
func (s *Server) enterHost(do func() error) error {
	if host := s.host.Load(); host != nil && *host != "" {
		return namespace.Enter(*host, do)
	}
	return do()
}

// Serve applies an encoded Table from the daemon. If the data is empty, the sockets are connections
// that the previous proxy process handed over.
func (s *Server) Serve(data []byte, sockets map[string]*os.File, closed []string) error {
	for _, name := range closed {
		s.close(name)
	}
	if len(data) == 0 {
		if len(closed) == 0 { // the previous process has handed over
			s.forwarder.resume(sockets)
			s.engines.restore(s.table.Conduits)
		}
		return nil
	}
	table, err := decodeTable(data, s.table)
	if err != nil {
		return err
	}
	if s.upstream == nil {
		s.upstream = dns.NewUpstream(table.Host)
		s.host.Store(&table.Host)
	}
	s.upstream.Use(table.Upstream)
	s.table = table
	s.engines.restore(table.Conduits)
	return errors.Join(s.updateResolvers(sockets), s.forwarder.serve(table.Ports, sockets))
}

func (s *Server) close(name string) {
	if strings.HasPrefix(name, portSocket) {
		s.forwarder.close(name)
		return
	}
	_, key, _ := strings.Cut(name, " ")
	if l := s.resolvers[key]; l != nil {
		l.Close()
		s.draining.Go(l.Wait)
		delete(s.resolvers, key)
	}
}

// updateResolvers sets the zone of each container's DNS server, starting servers as needed.
// Containers share a zone if they have the same stack, networks and upstream servers.
func (s *Server) updateResolvers(sockets map[string]*os.File) error {
	var errs error
	zones := map[string]*dns.Zone{}
	for _, p := range s.table.Containers {
		c := p.dnsContainer()
		key := c.Key()
		if zones[key] == nil {
			before := s.zones[key]
			if before == nil {
				before = new(dns.Zone)
			}
			zones[key] = before.Next(c, s.table.Networks, s.table.Services, s.table.changes)
		}
		zone := zones[key]
		if p.Self {
			zone = zone.WithSelf(c)
		}
		if len(p.LocalDomains) > 0 {
			zone = zone.WithLocalDomains(p.LocalDomains, p.LocalAddress)
		}
		l := s.resolvers[p.Space]
		if l != nil {
			l.SetZone(zone)
			continue
		}
		udp, tcp, err := resolverSockets(sockets[udpSocket+p.Space], sockets[tcpSocket+p.Space])
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("start DNS server for %s: %w", p.Space, err))
			continue
		}
		l = dns.NewServer(p.Path, udp, tcp, s.upstream)
		l.SetZone(zone)
		l.Start()
		s.resolvers[p.Space] = l
	}
	s.zones, s.table.changes = zones, nil
	return errs
}

// resolverSockets converts a DNS server's files to sockets and closes the files.
func resolverSockets(udpFile, tcpFile *os.File) (*net.UDPConn, *net.TCPListener, error) {
	defer udpFile.Close() // the sockets use duplicated descriptors; closing a nil file is safe
	defer tcpFile.Close()
	if udpFile == nil || tcpFile == nil {
		return nil, nil, errors.New("sockets are missing")
	}
	udp, err := net.FilePacketConn(udpFile)
	if err != nil {
		return nil, nil, err
	}
	tcp, err := net.FileListener(tcpFile)
	if err != nil {
		_ = udp.Close()
		return nil, nil, err
	}
	return udp.(*net.UDPConn), tcp.(*net.TCPListener), nil
}

// Sockets returns the sockets of all DNS servers and published ports.
func (s *Server) Sockets() map[string]supervisor.Socket {
	all := s.forwarder.sockets()
	for key, l := range s.resolvers {
		all[udpSocket+key], all[tcpSocket+key] = l.Sockets()
	}
	return all
}

// Leave stops accepting queries and connections, and returns the open connections to hand over to
// the next process.
func (s *Server) Leave() map[string]supervisor.Socket {
	for _, l := range s.resolvers {
		l.Leave()
		s.draining.Go(l.Wait)
	}
	s.resolvers = map[string]*dns.Server{}
	s.engines.close() // only one process at a time can hold the WireGuard links and ports
	return s.forwarder.leave()
}

// Wait blocks until all work accepted before Leave has finished.
func (s *Server) Wait() {
	s.draining.Wait()
	s.forwarder.ended.Wait()
}

// Lookups holds a DNS server's query counters.
type Lookups struct {
	Queries  uint64 `cbor:"1,keyasint,omitempty"`
	Failures uint64 `cbor:"2,keyasint,omitempty"`
}

func newLookups(queries, failures uint64) Lookups { return Lookups{queries, failures} }

// Answer handles a request from the daemon. For an empty request, it returns the Lookups of each
// DNS server. Any other request is decoded as a ConduitQuestion.
func (s *Server) Answer(question []byte) ([]byte, error) {
	if len(question) > 0 {
		var q ConduitQuestion
		if err := codec.Decode(question, &q); err != nil {
			return nil, err
		}
		s.host.Store(&q.Host) // the request may arrive before the first table
		return codec.Encode(s.engines.answer(q))
	}
	all := map[string]Lookups{}
	for key, l := range s.resolvers {
		all[key] = newLookups(l.Count())
	}
	return codec.Encode(all)
}
