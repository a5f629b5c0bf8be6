package proxy

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// A socket of a resolver is called by one of these and its spaceKey.
const (
	udpSocket = "udp "
	tcpSocket = "tcp "
)

// Client is the daemon's side of the proxy: it opens the sockets and says
// what is answered there.
type Client struct {
	keeper *supervisor.Keeper
	enter  func(do func() error) error // runs do in the host's network namespace
	host   string                      // path of that; empty means this process's own
	log    *slog.Logger
	taken  map[string]bool // ports that somebody else had the last time; Network.mu guards it

	conduits sync.Map // settings of those that the proxy does the work of, by name

	mu        sync.Mutex // guards the rest
	resolvers map[string]ownResolver
	last      *Table
}

// ownResolver is that of one namespace.
type ownResolver struct {
	key string
	at  dns.Ports
}

// NewClient returns a client for the process that k keeps. Host is the path of the host's
// network namespace; empty means this process's own.
func NewClient(k *supervisor.Keeper, host string, log *slog.Logger) *Client {
	enter := func(do func() error) error {
		if host == "" {
			return do() // every thread is there, unless it says otherwise
		}
		return namespace.Enter(host, do)
	}
	return &Client{keeper: k, enter: enter, host: host, log: log, resolvers: map[string]ownResolver{}}
}

// spaceKey tells a namespace from a later one of the same name: an open socket
// keeps the former one alive.
func spaceKey(name, path string) (string, error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return "", fmt.Errorf("stat namespace %s: %w", path, err)
	}
	return fmt.Sprintf("%s %d", name, s.Ino), nil
}

// Open opens the sockets of a namespace's resolver, unless an earlier daemon did,
// and returns where they are.
func (c *Client) Open(name, path string, prefer dns.Ports) (dns.Ports, error) {
	key, err := spaceKey(name, path)
	if err != nil {
		return dns.Ports{}, err
	}
	at := dns.Ports{UDP: c.portOf(udpSocket + key), TCP: c.portOf(tcpSocket + key)}
	if at.UDP == 0 || at.TCP == 0 {
		udp, tcp, err := dns.Listen(path, prefer)
		if err != nil {
			return dns.Ports{}, err
		}
		defer udp.Close() // the keeper has copies
		defer tcp.Close()
		if err := c.keeper.Add(udpSocket+key, udp); err != nil {
			return dns.Ports{}, err
		}
		if err := c.keeper.Add(tcpSocket+key, tcp); err != nil {
			return dns.Ports{}, err
		}
		at = dns.Ports{UDP: uint16(udp.LocalAddr().(*net.UDPAddr).Port), TCP: uint16(tcp.Addr().(*net.TCPAddr).Port)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resolvers[name] = ownResolver{key, at}
	return at, nil
}

// portOf is where a socket is; 0 if there is none.
func (c *Client) portOf(name string) (port uint16) {
	c.keeper.Socket(name, func(fd int) {
		if at, err := unix.Getsockname(fd); err == nil {
			if at, ok := at.(*unix.SockaddrInet4); ok {
				port = uint16(at.Port)
			}
		}
	})
	return port
}

// Ports returns where the resolver of a namespace is.
func (c *Client) Ports(name string) (at dns.Ports, there bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, there := c.resolvers[name]
	return r.at, there
}

// Close forgets a namespace's resolver, which ends with the next table.
func (c *Client) Close(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.resolvers, name)
}

// Serve has the proxy answer by a table, whose places have the names of their
// namespaces. Those that are not in it go on as they were. since holds how the services
// differ from those of the last table.
func (c *Client) Serve(t *Table, since *dns.Changes) error {
	t.changes = since
	c.mu.Lock()
	defer c.mu.Unlock()
	t.Host = c.host
	wanted := map[string]bool{}
	for i, p := range t.Containers {
		t.Containers[i].Space = c.resolvers[p.Space].key
		wanted[t.Containers[i].Space] = true
	}
	if c.last != nil {
		for _, p := range c.last.Containers {
			name, _, _ := strings.Cut(p.Space, " ")
			if !wanted[p.Space] && c.resolvers[name].key == p.Space {
				t.Containers = append(t.Containers, p)
				wanted[p.Space] = true
			}
		}
	}
	var stale []string
	for _, name := range c.keeper.Names() {
		if _, key, _ := strings.Cut(name, " "); !wanted[key] && !strings.HasPrefix(name, portSocket) {
			stale = append(stale, name)
		}
	}
	c.keeper.Remove(stale...)

	if _, err := t.encodeBase(); err != nil { // from now on nothing of the table changes
		return err
	}
	var change []byte
	if c.last != nil {
		var err error
		if change, err = t.encodeDelta(c.last); err != nil {
			return err
		}
		if change == nil {
			return nil
		}
	}
	t.changes = nil // what it is compared with need not stay
	if err := c.keeper.Serve(change, func() ([]byte, error) { return c.whole(t) }); err != nil {
		c.last = nil
		return err
	}
	c.last = t
	return nil
}

// Listen opens the sockets of published ports that are forwarded, and no others. It
// returns the table's part, and the ports that another program has.
func (c *Client) Listen(want map[netip.AddrPort]netip.AddrPort) (ports map[string]string, taken []netip.AddrPort) {
	ports = map[string]string{}
	for at, to := range want {
		ports[portName(at)] = to.String()
	}
	there := map[string]bool{}
	var stale []string
	for _, name := range c.keeper.Names() {
		there[name] = ports[name] != ""
		if strings.HasPrefix(name, portSocket) && !there[name] {
			stale = append(stale, name)
		}
	}
	c.keeper.Remove(stale...) // first: another one may be to get the port at one address

	for _, at := range slices.SortedFunc(maps.Keys(want), netip.AddrPort.Compare) {
		name := portName(at)
		if there[name] {
			continue
		}
		err := c.enter(func() error {
			l, err := openPort(at)
			if err != nil {
				return err
			}
			defer l.Close()
			return c.keeper.Add(name, l)
		})
		if err != nil {
			taken = append(taken, at)
			delete(ports, name)
			if !c.taken[name] {
				c.log.Warn("cannot listen on published port: in use by another process", "port", at.Port(), "err", err)
			}
		}
	}
	c.taken = map[string]bool{}
	for _, at := range taken {
		c.taken[portName(at)] = true
	}
	return ports, taken
}

// Sockets lists the names of those that the daemon keeps.
func (c *Client) Sockets() []string { return c.keeper.Names() }

// Listens reports whether the proxy is the one who listens there.
func (c *Client) Listens(at netip.AddrPort) bool {
	return c.keeper.Socket(portName(at), func(int) {})
}

// Lookups returns how often each namespace's resolver was asked; nothing where
// nobody can tell.
func (c *Client) Lookups() map[string]Lookups {
	text, err := c.keeper.Ask(nil, false)
	byKey := map[string]Lookups{}
	if err != nil || len(text) == 0 || codec.Decode(text, &byKey) != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]Lookups{}
	for name, r := range c.resolvers {
		if count, there := byKey[r.key]; there {
			all[name] = count
		}
	}
	return all
}

// Conduit asks the proxy about a conduit. One that was started is remembered: if the
// proxy dies, the next one goes on with it.
func (c *Client) Conduit(q ConduitQuestion) (a ConduitAnswer, err error) {
	q.Host = c.host
	text, err := codec.Encode(q)
	if err != nil {
		return a, err
	}
	answer, err := c.keeper.Ask(text, q.Start)
	if err != nil || len(answer) == 0 {
		return a, err
	}
	if err := codec.Decode(answer, &a); err != nil {
		return a, err
	}
	if a.There {
		c.conduits.Store(q.Name, restorable(a.State))
	} else {
		c.conduits.Delete(q.Name)
	}
	return a, nil
}

// whole is the table for a proxy that has none.
func (c *Client) whole(t *Table) ([]byte, error) {
	all := *t
	all.Conduits = map[string]string{}
	c.conduits.Range(func(name, settings any) bool {
		all.Conduits[name.(string)] = settings.(string)
		return true
	})
	return all.encodeFull()
}

// Leave leaves the proxy to itself.
func (c *Client) Leave() { c.forget(c.keeper.Close) }

// End ends the proxy with all that it serves.
func (c *Client) End() { c.forget(c.keeper.End) }

func (c *Client) forget(how func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	how()
	c.conduits.Clear()
	c.resolvers, c.last = map[string]ownResolver{}, nil
}
