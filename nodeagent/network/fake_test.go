package network

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/txtar"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/swarm"
)

var update = flag.Bool("update", false, "rewrite the expected changes in testdata")

// fake is a kernel in memory. It prints what it was asked to do, namespace by
// namespace.
type fake struct {
	mu    sync.Mutex
	state kernelState
	log   map[string][]string
}

func newFake() *fake {
	host := newSpace()
	host.Zones = true
	return &fake{state: kernelState{"": host}, log: map[string][]string{}}
}

func (k *fake) spaces() ([]string, error) {
	return slices.DeleteFunc(sorted(k.state), func(s string) bool { return s == "" }), nil
}

func (k *fake) path(name string) string { return "/fake/" + name }

func (k *fake) farEnds(string) (map[string]swarm.WireGuardPeer, error) { return nil, nil }

func (k *fake) create(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state[name] = newSpace()
	k.log[name] = append(k.log[name], "ip netns add "+name)
	return nil
}

func (k *fake) remove(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state[name] != nil {
		delete(k.state, name)
		k.log[name] = append(k.log[name], "ip netns del "+name)
	}
	return nil
}

func (k *fake) observe(name string) (*space, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state[name], nil
}

func (k *fake) apply(name string, changes []change) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range changes {
		c.on(k.state, name)
		k.log[name] = append(k.log[name], c.String())
	}
	return nil
}

func (k *fake) count(string) (Usage, error) { return Usage{}, nil }

// take prints what was done since the last take.
func (k *fake) take() string {
	var b strings.Builder
	for _, name := range sorted(k.log) {
		where := name
		if where == "" {
			where = "host"
		}
		fmt.Fprintf(&b, "# %s\n%s\n", where, strings.Join(k.log[name], "\n"))
	}
	k.log = map[string][]string{}
	return b.String()
}

// fakeNames has a resolver wherever one is opened.
type fakeNames struct{ opened sync.Map }

func (f *fakeNames) Open(name, _ string, _ dns.Ports) (dns.Ports, error) {
	f.opened.Store(name, true)
	at, _ := f.Ports(name)
	return at, nil
}

func (f *fakeNames) Ports(name string) (dns.Ports, bool) {
	_, there := f.opened.Load(name)
	return dns.Ports{UDP: 5301, TCP: 5302}, there
}

func (f *fakeNames) Close(name string)                    { f.opened.Delete(name) }
func (*fakeNames) Serve(*proxy.Table, *dns.Changes) error { return nil }

func (*fakeNames) Listen(map[netip.AddrPort]netip.AddrPort) (map[string]string, []netip.AddrPort) {
	return nil, nil
}
func (*fakeNames) Listens(netip.AddrPort) bool       { return false }
func (*fakeNames) Lookups() map[string]proxy.Lookups { return nil }
func (*fakeNames) Leave()                            {}
func (*fakeNames) End()                              {}

func newFakeNetwork(t *testing.T, k *fake) *Network {
	dir, run := t.TempDir(), t.TempDir()
	keys, err := loadKeys(dir, run)
	check(t, err)
	return &Network{
		options: Options{Dir: dir, RunDir: run, Prefix: "gs", MTU: 1500}, names: names{"gs"}, kernel: &observedKernel{kernel: k, have: kernelState{"": k.state[""]}, dirty: map[string]bool{}}, log: discard(), keys: keys,
		proxied: new(fakeNames), upward: dns.NewUpstream(""), ledger: newLedger(),
	}
}

// parseConfig reads the tests' notation, a line each:
//
//	node ID ADDRESS:PORT [EDITION…]
//	answers ID EDITION
//	neighbor ID [NODE] NETWORK=IP…
//	network ID SUBNET GATEWAY [internal] [strict] [encrypted] [SUBNET6] [VNI]
//	task ID NETWORK=IP… [PUBLISHED:TARGET/PROTOCOL[@ADDRESS]]… [host-gateway] [only SERVICE…] [unpublished]
//	service ID [dnsrr] NETWORK=VIP… [PUBLISHED:TARGET/PROTOCOL[@ADDRESS]]… [TASK…]
func parseConfig(t *testing.T, text string) Config {
	t.Helper()
	cfg := Config{Node: "n1"}
	tasks, nodes := map[string]Endpoint{}, map[string]string{}
	for _, line := range strings.Split(strings.TrimSpace(text), "\n") {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		switch words[0] {
		case "node":
			cfg.Nodes = append(cfg.Nodes, parseNode(t, words))
		case "answers": // a peer of a conduit, see hear
		case "network":
			n := swarm.AssignedNetwork{ID: swarm.NetworkID(words[1]), Subnet: words[2], Gateway: words[3]}
			n.Internal, n.Strict, n.Encrypted = slices.Contains(words, "internal"), slices.Contains(words, "strict"), slices.Contains(words, "encrypted")
			for _, word := range words[4:] {
				if strings.Contains(word, "::/") {
					n.IPv6 = dual(word, n.Gateway)
				}
			}
			if vni, err := strconv.Atoi(words[len(words)-1]); err == nil {
				n.VNI = uint32(vni)
			}
			cfg.Networks = append(cfg.Networks, n)
		case "task":
			service, slot, _ := strings.Cut(words[1], ".")
			number, _, _ := strings.Cut(slot, ".")
			e := Endpoint{Task: swarm.TaskID(words[1]), Service: swarm.ServiceID(service)}
			e.Slot, _ = strconv.Atoi(number)
			var rest []string
			e.Addresses, e.Ports, rest = parseWords(t, words[2:])
			if len(rest) > 0 && rest[0] == hostGateway {
				e.Hosts, rest = []swarm.Host{{Name: "node", Address: hostGateway}}, rest[1:]
			}
			e.Callers = parseCallers(rest)
			tasks[words[1]] = e
			cfg.Endpoints = append(cfg.Endpoints, e)
		case "neighbor":
			service, _, _ := strings.Cut(words[1], ".")
			n := swarm.Neighbor{Task: swarm.TaskID(words[1]), Service: swarm.ServiceID(service), Node: "n2"}
			var rest []string
			if n.Addresses, _, rest = parseWords(t, words[2:]); len(rest) > 0 {
				n.Node = swarm.NodeID(rest[0])
			}
			tasks[words[1]], nodes[words[1]] = Endpoint{Task: n.Task, Addresses: n.Addresses}, string(n.Node)
			cfg.Neighbors = append(cfg.Neighbors, n)
		case "service":
			s := swarm.AssignedService{ID: swarm.ServiceID(words[1]), Mode: swarm.VIP}
			var backends []string
			s.VIPs, s.Ports, backends = parseWords(t, words[2:])
			for _, b := range backends {
				if b == "dnsrr" {
					s.Mode = swarm.DNSRR
					continue
				}
				e := tasks[b]
				backend := swarm.Backend{Task: e.Task, Slot: e.Slot, Addresses: e.Addresses}
				if nodes[b] != "" {
					backend.Node = swarm.NodeID(nodes[b])
					backend.Entrance, backend.Entrance6 = entrances(cfg, backend)
				}
				s.Backends = append(s.Backends, backend)
			}
			s.Encrypted = slices.ContainsFunc(cfg.Networks, func(n swarm.AssignedNetwork) bool { return n.Encrypted && s.VIPs[0].Network == n.ID })
			cfg.Services = append(cfg.Services, s)
		default:
			t.Fatalf("line %q: unknown word", line)
		}
	}
	return cfg
}

// entrances are the addresses of a replica that published ports lead to.
func entrances(c Config, b swarm.Backend) (four, six string) {
	for _, n := range c.Networks {
		if ip := n.IPv6.Address(b.Addresses[0]); n.ID == b.Addresses[0].Network && ip.IsValid() {
			six = ip.String()
		}
	}
	return b.Addresses[0].IP, six
}

// dual is an IPv6 subnet whose gateway follows from that of IPv4.
func dual(subnet, gateway string) swarm.IPv6 {
	n := swarm.IPv6{Enabled: true, Subnet: subnet}
	n.Gateway = n.Address(swarm.Address{IP: gateway}).String()
	return n
}

func parseCallers(words []string) (callers swarm.Callers) {
	for _, w := range words {
		switch w {
		case "only":
			callers.Limited = true
		case "unpublished":
			callers.Unpublished = true
		default:
			callers.Services = append(callers.Services, swarm.ServiceID(w))
		}
	}
	return callers
}

// parseNode gives a node the keys of some editions; it should have the last.
func parseNode(t *testing.T, words []string) swarm.AssignedNode {
	t.Helper()
	node := swarm.AssignedNode{ID: swarm.NodeID(words[1]), DataPath: words[2], Conduit: 51820}
	for _, word := range words[3:] {
		if node.Down = word == "down"; node.Down {
			break
		}
		edition, err := strconv.ParseUint(word, 10, 64)
		check(t, err)
		node.Edition = edition
		node.Keys = append(node.Keys, swarm.NodeKey{Edition: edition, Public: keyFor(words[1], word)})
	}
	return node
}

func keyFor(node, edition string) string {
	return wgtypes.Key(sha256.Sum256([]byte(node + " " + edition))).PublicKey().String()
}

// hear lets the peers answer that a config names.
func (k *fake) hear(config string) {
	for line := range strings.Lines(config) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "answers" {
			edition, _ := strconv.ParseUint(words[2], 10, 64)
			peers := k.state[""].Links[names{"gs"}.conduit(edition)].Peers
			p := peers[keyFor(words[1], words[2])]
			p.Alive = true
			peers[keyFor(words[1], words[2])] = p
		}
	}
}

func parseWords(t *testing.T, words []string) (addresses []swarm.Address, published []swarm.Port, rest []string) {
	t.Helper()
	for _, w := range words {
		if network, ip, ok := strings.Cut(w, "="); ok {
			addresses = append(addresses, swarm.Address{Network: swarm.NetworkID(network), IP: ip})
			continue
		}
		if !strings.Contains(w, ":") {
			rest = append(rest, w)
			continue
		}
		w, at, _ := strings.Cut(w, "@")
		p := swarm.Port{Address: at}
		var proto string
		if _, err := fmt.Sscanf(strings.NewReplacer(":", " ", "/", " ").Replace(w), "%d %d %s", &p.Published, &p.Target, &proto); err != nil {
			t.Fatalf("port %q: %v", w, err)
		}
		p.Protocol = swarm.Protocol(proto)
		published = append(published, p)
	}
	return addresses, published, rest
}

// TestSetsOnlyWhatDiffers runs the stories in testdata: a sequence of configs
// (…/config), each with the changes that lead to it (…/changes).
func TestSetsOnlyWhatDiffers(t *testing.T) {
	forEachStory(t, func(t *testing.T, path string, story *txtar.Archive) {
		k := newFake()
		n := newFakeNetwork(t, k)
		for i := 0; i+1 < len(story.Files); i += 2 {
			k.hear(string(story.Files[i].Data))
			_, err := n.Set(t.Context(), parseConfig(t, string(story.Files[i].Data)))
			check(t, err)
			got := k.take()
			if *update {
				story.Files[i+1].Data = []byte(got)
			}
			if want := string(story.Files[i+1].Data); got != want {
				t.Errorf("%s: got\n%s\nwant\n%s", story.Files[i+1].Name, got, want)
			}
			if _, err := n.Set(t.Context(), n.last); err != nil || k.take() != "" {
				t.Errorf("%s: setting it again changes something (%v)", story.Files[i].Name, err)
			}
		}
		if *update {
			check(t, os.WriteFile(path, txtar.Format(story), 0o644))
		}
	})
}

// TestTheKernelEndsWhereTheFakeEnds runs the same stories on the real kernel
// and reads back what it holds.
func TestTheKernelEndsWhereTheFakeEnds(t *testing.T) {
	t.Parallel()
	forEachStory(t, func(t *testing.T, _ string, story *txtar.Archive) {
		l := newLab(t)
		for i := 0; i+1 < len(story.Files); i += 2 {
			l.config = parseConfig(t, string(story.Files[i].Data))
			l.set()
			found, err := l.network.Check(t.Context())
			check(t, err)
			if len(found) > 0 {
				t.Errorf("%s: the kernel differs:\n%s", story.Files[i].Name, strings.Join(found, "\n"))
			}
		}
	})
}

// TestRulesReadAsNftPrintsThem holds the text of each rule against what nft(8)
// makes of the rule in the kernel.
func TestRulesReadAsNftPrintsThem(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = parseConfig(t, `
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64
		task shop/web.1.aaaaaa shop/default=10.20.0.11 only unpublished
		service shop/web shop/default=10.20.0.2 8080:80/tcp 8081:80/tcp@10.99.0.1 shop/web.1.aaaaaa`)
	l.set()
	host, inner := l.network.want.host, l.network.want.containers[0].inner
	for _, is := range []struct {
		where, family string
		table         *table
	}{{"host", "ip", host.Table}, {"host", "ip6", host.Table6}, {"host", "bridge", host.Frames}, {web(1), "ip", inner.Table}, {web(1), "ip6", inner.Table6}} {
		for name, c := range is.table.Chains {
			printed := l.run(is.where, "nft", "-s", "list", "chain", is.family, "gitswarm_gs", name)
			for _, r := range c.Rules {
				if !strings.Contains(printed, "\t"+r.Text+" comment \""+r.Sum+"\"\n") {
					t.Errorf("chain %s: rule %q is not in\n%s", name, r.Text, printed)
				}
			}
		}
	}
}

func forEachStory(t *testing.T, do func(t *testing.T, path string, story *txtar.Archive)) {
	t.Helper()
	paths, err := filepath.Glob("testdata/*.txtar")
	check(t, err)
	if len(paths) == 0 {
		t.Fatal("testdata has no stories")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			story, err := txtar.ParseFile(path)
			check(t, err)
			do(t, path, story)
		})
	}
}

func TestElementsAreReadAsTheyWereWritten(t *testing.T) {
	for _, c := range []struct {
		types []string
		text  string
		bytes int
	}{
		{[]string{nft.TypeAddress}, "10.0.0.1", 4},
		{[]string{nft.TypeProto, nft.TypePort}, "sctp . 65535", 8},
		{[]string{nft.TypeAddress, nft.TypeProto, nft.TypePort, nft.TypeNumber}, "10.0.0.1 . udp . 53 . 0x0000002a", 16},
		{[]string{nft.TypeLink, nft.TypeAddress}, "gsb0123456789 . 255.255.255.255", 20},
	} {
		b, err := nft.Encode(c.types, c.text)
		check(t, err)
		back, err := nft.Decode(c.types, b)
		check(t, err)
		if back != c.text || len(b) != c.bytes {
			t.Errorf("%q came back as %q from %d bytes", c.text, back, len(b))
		}
	}
	for _, bad := range []string{"10.0.0.1", "10.0.0 . 1", "::1 . 1", "10.0.0.1 . 65536", "10.0.0.1 . 1 . 2"} {
		if _, err := nft.Encode([]string{nft.TypeAddress, nft.TypePort}, bad); err == nil {
			t.Errorf("%q was encoded", bad)
		}
	}
}

func TestRefusesWhatMakesNoSenseAndKeepsTheRest(t *testing.T) {
	good := "network shop/default 10.20.0.0/24 10.20.0.1\ntask shop/web.1.aaaaaa shop/default=10.20.0.11\n"
	for text, want := range map[string]string{
		"network a/b 10.21.0.0 10.21.0.1\ntask a/x.1.b a/b=10.21.0.2":    `network a/b: subnet "10.21.0.0" is not an IPv4 prefix`,
		"network a/b 10.21.0.0/24 10.22.0.1\ntask a/x.1.b a/b=10.21.0.2": `gateway "10.22.0.1" is not in 10.21.0.0/24`,
		"network a/b 10.21.0.0/24 10.21.0.1\ntask a/x.1.b a/b=10.22.0.2": `address "10.22.0.2" is not in 10.21.0.0/24`,
		"task a/x.1.b a/none=10.21.0.2":                                  "network a/none not found",
		"task a/x.1.b shop/default=10.20.0.11":                           "already uses address 10.20.0.11 on network shop/default",
		"task ../x.1.b shop/default=10.20.0.12":                          "contain only letters, digits and ._-/",
	} {
		k := newFake()
		n := newFakeNetwork(t, k)
		reached, err := n.Set(context.Background(), parseConfig(t, good+text))
		if err != nil {
			t.Errorf("%q: set failed: %v", text, err)
		}
		failures := 0
		for _, state := range reached.Endpoints {
			if state.Err != nil {
				failures++
				if !strings.Contains(state.Err.Error(), want) {
					t.Errorf("%q: error %q does not say %q", text, state.Err, want)
				}
			}
		}
		if failures != 1 || len(k.state) != 2 {
			t.Errorf("%q: %d endpoints failed, namespaces %v", text, failures, sorted(k.state))
		}
	}
}

func TestTheFirstOfTwoKeepsAPublishedPort(t *testing.T) {
	n := newFakeNetwork(t, newFake())
	reached, err := n.Set(t.Context(), parseConfig(t, `
		network a/b 10.20.0.0/24 10.20.0.1
		task a/one.1.x a/b=10.20.0.11 9000:80/tcp
		task a/two.1.x a/b=10.20.0.12 9000:80/tcp@10.99.0.1
		service a/one a/b=10.20.0.2 8080:80/tcp a/one.1.x
		service a/two a/b=10.20.0.3 8080:80/tcp 8080:80/udp a/two.1.x`))
	check(t, err)
	var got []string
	for _, c := range reached.Conflicts {
		got = append(got, fmt.Sprintf("%d/%s %s", c.Port.Published, c.Port.Protocol, c.By))
	}
	if want := []string{"8080/tcp a/one", "9000/tcp a/one.1.x"}; !slices.Equal(got, want) {
		t.Errorf("conflicts %q, want %q", got, want)
	}
}
