package acme

import (
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"
)

// UpdateKey and UpdateSecret are the TSIG credentials for dynamic updates (RFC 2136).
const (
	UpdateKey    = "gitswarm."
	UpdateSecret = "c2VjcmV0IG9mIHRoZSB0ZXN0cyBhbG9uZQ==" // base64
)

// DNSServer is a DNS server that is authoritative for all names. Every second-level domain is a zone.
type DNSServer struct {
	Address string // host:port, for both UDP and TCP

	servers []*dns.Server
	mu      sync.Mutex
	addrs   map[string][]string // A records by name; "" is the default
	txt     map[string][]string // TXT records by name
	queries int
}

// Serve runs a DNS server on a free port of the given host until Close is called. By default, every
// name resolves to the given addresses, in round-robin order.
func Serve(host string, addresses ...string) (*DNSServer, error) {
	return ServeAt(net.JoinHostPort(host, "0"), addresses...)
}

// ServeAt is like Serve but listens on a given host:port.
func ServeAt(address string, addresses ...string) (*DNSServer, error) {
	n := &DNSServer{addrs: map[string][]string{"": addresses}, txt: make(map[string][]string)}
	listener, packets, err := listenTCPAndUDP(address)
	if err != nil {
		return nil, err
	}
	n.Address = listener.Addr().String()
	for _, server := range []*dns.Server{{Listener: listener}, {PacketConn: packets}} {
		ready := make(chan struct{})
		server.Handler, server.TsigSecret = n, map[string]string{UpdateKey: UpdateSecret}
		server.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept } // the default rejects updates
		server.NotifyStartedFunc = func() { close(ready) }
		go func() { _ = server.ActivateAndServe() }() // returns an error after Close
		<-ready
		n.servers = append(n.servers, server)
	}
	return n, nil
}

// listenTCPAndUDP listens on the same port with both protocols.
func listenTCPAndUDP(address string) (net.Listener, net.PacketConn, error) {
	for {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return nil, nil, err
		}
		packets, err := net.ListenPacket("udp", listener.Addr().String())
		if err == nil {
			return listener, packets, nil
		}
		err = errors.Join(err, listener.Close())
		if !strings.HasSuffix(address, ":0") || !errors.Is(err, syscall.EADDRINUSE) { // a free TCP port may be in use for UDP
			return nil, nil, err
		}
	}
}

// Close stops the server.
func (n *DNSServer) Close() error {
	var failed []error
	for _, server := range n.servers {
		failed = append(failed, server.Shutdown())
	}
	return errors.Join(failed...)
}

// SetAddresses replaces the A records of a name. Passing no addresses removes all of them.
func (n *DNSServer) SetAddresses(name string, addresses ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs[dns.Fqdn(name)] = addresses
}

// TXT returns the TXT records of a name.
func (n *DNSServer) TXT(name string) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.txt[dns.Fqdn(name)])
}

// ServeDNS implements dns.Handler.
func (n *DNSServer) ServeDNS(w dns.ResponseWriter, req *dns.Msg) {
	n.mu.Lock()
	defer n.mu.Unlock()
	resp := new(dns.Msg).SetReply(req)
	resp.Authoritative = true
	if req.Opcode == dns.OpcodeUpdate {
		resp.Rcode = n.update(w, req)
		if signed := req.IsTsig(); signed != nil {
			resp.SetTsig(signed.Hdr.Name, signed.Algorithm, 300, time.Now().Unix())
		}
	} else {
		resp.Answer = n.records(req.Question[0])
	}
	_ = w.WriteMsg(resp) // the client may be gone
}

func (n *DNSServer) records(q dns.Question) (records []dns.RR) {
	name := strings.ToLower(q.Name)
	header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET, Ttl: 1}
	switch q.Qtype {
	case dns.TypeA:
		addresses, ok := n.addrs[name]
		if !ok {
			addresses = n.addrs[""]
		}
		n.queries++
		for i := range addresses {
			address := addresses[(i+n.queries)%len(addresses)]
			records = append(records, &dns.A{Hdr: header, A: net.ParseIP(address)})
		}
	case dns.TypeTXT:
		for _, text := range n.txt[name] {
			records = append(records, &dns.TXT{Hdr: header, Txt: []string{text}})
		}
	case dns.TypeSOA:
		if dns.CountLabel(name) == 2 {
			records = append(records, &dns.SOA{Hdr: header, Ns: "ns." + name, Mbox: "admin." + name, Serial: 1, Refresh: 60, Retry: 60, Expire: 60, Minttl: 1})
		}
	case dns.TypeNS:
		if dns.CountLabel(name) == 2 {
			records = append(records, &dns.NS{Hdr: header, Ns: "ns." + name})
		}
	}
	return records
}

// update applies a TSIG-signed dynamic update of TXT records.
func (n *DNSServer) update(w dns.ResponseWriter, message *dns.Msg) (code int) {
	if message.IsTsig() == nil || w.TsigStatus() != nil {
		return dns.RcodeRefused
	}
	for _, record := range message.Ns {
		text, ok := record.(*dns.TXT)
		if !ok {
			return dns.RcodeNotImplemented
		}
		name, value := strings.ToLower(text.Hdr.Name), strings.Join(text.Txt, "")
		n.txt[name] = slices.DeleteFunc(n.txt[name], func(old string) bool { return old == value })
		if text.Hdr.Class == dns.ClassINET { // otherwise a deletion (RFC 2136, section 2.5.4)
			n.txt[name] = append(n.txt[name], value)
		}
	}
	return dns.RcodeSuccess
}
