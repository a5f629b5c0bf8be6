package router

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Client controls the router process from the daemon. It opens the listening sockets and sends the
// routing table.
type Client struct {
	keeper  *supervisor.Keeper
	waiting chan []swarm.StackName
	failed  chan []swarm.ServiceID

	mu        sync.Mutex // guards the fields below
	lastTable *Table     // nil if the next table must be sent in full
}

// NewClient returns a Client for the router process supervised by k.
func NewClient(k *supervisor.Keeper) *Client {
	return &Client{keeper: k, waiting: make(chan []swarm.StackName, 1), failed: make(chan []swarm.ServiceID, 1)}
}

// Listen sets the router's HTTP (plain) and HTTPS (secure) listen addresses, which take effect with
// the next table. It opens new sockets, removes those no longer listed, and returns the reason for
// each address that could not be bound.
func (c *Client) Listen(plain, secure []netip.AddrPort) (unavailable map[netip.AddrPort]string) {
	wanted := map[string]bool{}
	unavailable = map[netip.AddrPort]string{}
	open := func(prefix string, addresses []netip.AddrPort) {
		for _, addr := range addresses {
			name := prefix + addr.String()
			wanted[name] = true
			if !c.keeper.Socket(name, func(int) {}) {
				if reason := c.open(name, addr); reason != "" {
					unavailable[addr] = reason
				}
			}
		}
	}
	open(httpSocketPrefix, plain)
	open(httpsSocketPrefix, secure)
	for _, name := range c.keeper.Names() {
		if !wanted[name] {
			c.keeper.Remove(name)
		}
	}
	return unavailable
}

// Holds reports whether the router is listening on host port p.
func (c *Client) Holds(p swarm.Port) bool {
	return slices.ContainsFunc(c.keeper.Names(), func(name string) bool {
		_, address, _ := strings.Cut(name, " ")
		addr, err := netip.ParseAddrPort(address)
		return err == nil && p.SameAs(PortAt(addr)) && p.Excludes(PortAt(addr))
	})
}

// PortAt converts a listen address to a TCP host port.
func PortAt(addr netip.AddrPort) swarm.Port {
	port := swarm.Port{Published: addr.Port(), Protocol: swarm.TCP, Host: true}
	if !addr.Addr().IsUnspecified() {
		port.Address = addr.Addr().String()
	}
	return port
}

// open listens on addr and passes the socket to the supervisor. It returns the reason for a
// failure, or "" on success.
func (c *Client) open(name string, addr netip.AddrPort) (reason string) {
	network := "tcp4"
	if addr.Addr().Is6() {
		network = "tcp6"
	}
	var config net.ListenConfig
	config.SetMultipathTCP(false) // MPTCP sockets do not support TCP_USER_TIMEOUT, which disconnects stalled clients
	l, err := config.Listen(context.Background(), network, addr.String())
	if errors.Is(err, unix.EADDRINUSE) {
		return portOwner(addr.Port()) + " is using it"
	}
	if err == nil {
		defer l.Close() // the supervisor keeps a duplicate
		err = c.keeper.Add(name, l.(*net.TCPListener))
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// Serve sends a routing table to the router and waits until it is applied. After Serve returns,
// tasks that are not in t receive no new requests. The caller must not modify t afterwards.
func (c *Client) Serve(t *Table) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := t.sorted()
	var delta []byte
	if c.lastTable != nil {
		diff := next.diff(c.lastTable)
		if diff == nil {
			diff = &Table{Level: tableLevel, Change: true}
		}
		var err error
		if delta, err = codec.Encode(diff); err != nil {
			return err
		}
	}
	err := c.keeper.Serve(delta, func() ([]byte, error) { return codec.Encode(next) })
	if c.lastTable = next; err != nil {
		c.lastTable = nil
	}
	return err
}

// Counts returns the per-route metrics of the active router process. It excludes old processes that
// are still draining. Otherwise the totals would drop when such a process exits, and monitoring
// would misread the drop as a counter reset followed by new requests.
func (c *Client) Counts() (metrics []RouteMetrics, err error) {
	results, err := c.query(queryRequest{Counts: true})
	if len(results) > 0 {
		metrics = results[0].Counts
	}
	return metrics, err
}

// Access returns the access log records since the last call, and the number dropped because the
// buffer was full.
func (c *Client) Access() (records []AccessRecord, lost int, err error) {
	results, err := c.query(queryRequest{Access: true})
	for _, r := range results {
		records, lost = append(records, r.Access...), lost+r.Lost
		if len(r.Failed) > 0 {
			select {
			case c.failed <- r.Failed:
			default: // the next failure reports them again
			}
		}
		if len(r.Waiting) > 0 {
			select {
			case c.waiting <- r.Waiting:
			default: // they are reported again on the next call
			}
		}
	}
	return records, lost, err
}

// Waiting returns a channel that receives the names of idle previews with pending requests. The
// names arrive with the regular polls of the access log, so no extra queries are needed.
func (c *Client) Waiting() <-chan []swarm.StackName { return c.waiting }

// Quiet returns, for each preview, the time since its last request. If several router processes are
// running, it returns the shortest time.
func (c *Client) Quiet(previews []swarm.StackName) (shortest []time.Duration, err error) {
	results, err := c.query(queryRequest{Quiet: previews})
	for _, r := range results {
		if len(r.Quiet) != len(previews) {
			return nil, errors.New("the router is running an older build")
		}
		if shortest == nil {
			shortest = r.Quiet
		}
		for i, idle := range r.Quiet {
			shortest[i] = min(shortest[i], idle)
		}
	}
	return shortest, err
}

// Traffic returns the request counts of the services that are being rolled out, from all router
// processes.
func (c *Client) Traffic() (reports []swarm.TrafficReport, err error) {
	results, err := c.query(queryRequest{Traffic: true})
	for _, r := range results {
		reports = append(reports, r.Traffic...)
	}
	return reports, err
}

// Faults describes the routes and certificates in the table that cannot be used.
func (c *Client) Faults() (problems []string, err error) {
	results, err := c.query(queryRequest{Faults: true})
	if len(results) > 0 {
		problems = results[0].Faults // from the active process
	}
	return problems, err
}

// Find reports how the router would handle a request for url.
func (c *Client) Find(url string) (found swarm.FoundRoute, err error) {
	scheme, _, _ := strings.Cut(url, "://")
	if !slices.ContainsFunc(c.keeper.Names(), func(name string) bool { return strings.HasPrefix(name, scheme+" ") }) {
		return swarm.FoundRoute{Silent: "is not listening for " + scheme + "://: no stack has a route, or another process is using the port"}, nil
	}
	results, err := c.query(queryRequest{Find: url})
	if len(results) > 0 && results[0].Found != nil {
		return *results[0].Found, err // from the active process
	}
	return swarm.FoundRoute{Silent: "has no responding router"}, err
}

func (c *Client) query(q queryRequest) (results []queryResponse, err error) {
	data, err := codec.Encode(q)
	if err != nil {
		return nil, err
	}
	replies, err := c.keeper.AskAll(data)
	for _, reply := range replies {
		var r queryResponse
		if decodeErr := codec.Decode(reply, &r); decodeErr != nil {
			return nil, decodeErr
		}
		results = append(results, r)
	}
	return results, err
}

// Leave disconnects from the router process and leaves it running.
func (c *Client) Leave() { c.keeper.Close() }

// End stops the router process and closes all of its connections.
func (c *Client) End() { c.keeper.End() }
