package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/proxy"
	"github.com/gitswarm/gitswarm/swarm"
)

const childMark = "GITSWARM_NETWORK_TEST"

// proxyWord is the argument by which the tests' program is a proxy, of the build
// that follows.
const proxyWord = "proxy"

// atOnce lets more tests run at once than there are cores: each has hosts of its own,
// and waits for the kernel and for timeouts most of the time.
const atOnce = "-test.parallel=4"

// TestMain runs the tests in a mount and a network namespace of their own:
// whatever way they end, the kernel removes all that they made.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == proxyWord {
		_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
		if err := supervisor.Run(os.Args[2], proxy.NewServer(), nil); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if os.Getenv(childMark) == "new" {
		if err := keepToItself(); err != nil {
			fmt.Fprintln(os.Stderr, "keep mounts and files of tests to themselves:", err)
			os.Exit(1)
		}
	}
	if os.Getenv(childMark) != "" || privileges.Namespaces() != nil {
		os.Exit(m.Run())
	}
	self := exec.Command("/proc/self/exe", append([]string{atOnce}, os.Args[1:]...)...) // go test -parallel comes later, and counts
	self.Env = append(os.Environ(), childMark+"=new", "DBUS_SYSTEM_BUS_ADDRESS="+testBus)
	self.Stdin, self.Stdout, self.Stderr = os.Stdin, os.Stdout, os.Stderr
	self.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	err := self.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		fmt.Fprintln(os.Stderr, "run tests in namespaces of their own:", err)
		os.Exit(1)
	}
	os.Exit(self.ProcessState.ExitCode())
}

// keepToItself has no mount of this process appear outside of its namespace, and
// the files of tests in memory that goes with it.
func keepToItself() error {
	const place = "/mnt"
	return errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), unix.Mount("tmpfs", place, "tmpfs", 0, "mode=0700"),
		os.Setenv("TMPDIR", place), os.Setenv(childMark, "done")) // fuzzing starts further processes
}

// lab is a host and an outside client, each a network namespace, and a Network
// on the host.
type lab struct {
	t       testing.TB
	dir     string
	spaces  *linux // host and outside
	network *Network
	config  Config
	ports   atomic.Int32 // that UDP sockets were given, from 10,000 on
	build   string       // of the proxy; empty means that there is none apart from the Network

	slowAnswer sync.WaitGroup // holds back upstreamServer's answer for slow.example.com
}

const (
	hostAddress    = "10.99.0.1"
	outsideAddress = "10.99.0.2"
)

func newLab(t testing.TB) *lab {
	t.Helper()
	privileges.Require(t, privileges.Namespaces)
	l := &lab{t: t, dir: t.TempDir()}
	l.spaces = &linux{dir: filepath.Join(l.dir, "lab")}
	check(t, os.MkdirAll(l.spaces.dir, 0o700))
	for _, name := range []string{"host", "outside"} {
		check(t, l.spaces.create(name))
		t.Cleanup(func() { _ = l.spaces.remove(name) })
	}
	l.join("host", hostAddress, "outside", outsideAddress)
	l.open()
	t.Cleanup(func() {
		check(t, l.network.Destroy(context.Background()))
		l.network.Close()
	})
	return l
}

// join connects two namespaces by a veth pair named eth0.
func (l *lab) join(a, aAddress, b, bAddress string) {
	l.t.Helper()
	other, err := os.Open(l.spaces.path(b))
	check(l.t, err)
	defer other.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "eth0"
	l.handle(l.spaces.path(a), func(h *netlink.Handle) {
		check(l.t, h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(int(other.Fd()))}))
	})
	for path, address := range map[string]string{l.spaces.path(a): aAddress, l.spaces.path(b): bAddress} {
		l.handle(path, func(h *netlink.Handle) {
			eth0, err := h.LinkByName("eth0")
			check(l.t, err)
			check(l.t, h.AddrAdd(eth0, &netlink.Addr{IPNet: ipNet(netip.MustParsePrefix(address + "/24"))}))
			check(l.t, h.LinkSetUp(eth0))
		})
	}
	for _, path := range []string{l.spaces.path(a), l.spaces.path(b)} {
		l.handle(path, func(h *netlink.Handle) { // as raise does
			_, err := h.LinkByName("eth0")
			check(l.t, err)
		})
	}
}

func (l *lab) handle(path string, do func(*netlink.Handle)) {
	l.t.Helper()
	ns, err := os.Open(path)
	check(l.t, err)
	defer ns.Close()
	h, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	check(l.t, err)
	defer h.Close()
	do(h)
}

// open opens the Network, as a daemon does when it starts.
func (l *lab) open() {
	l.t.Helper()
	o := Options{Dir: filepath.Join(l.dir, "state"), RunDir: filepath.Join(l.dir, "run"), HostNetNS: l.spaces.path("host"), Balancing: balancedBy, API: 2380}
	if l.build != "" {
		o.Proxy, o.build = []string{proxyWord, l.build}, l.build
	}
	n, err := Open(l.t.Context(), o)
	check(l.t, err)
	l.network = n
}

// set sets the lab's config and wants it reached.
func (l *lab) set() Reached {
	l.t.Helper()
	told := l.config // which tests change, and a Network keeps
	told.Services, told.Neighbors = slices.Clone(told.Services), slices.Clone(told.Neighbors)
	return l.tell(told)
}

func (l *lab) tell(c Config) Reached {
	l.t.Helper()
	reached, err := l.network.Set(l.t.Context(), c)
	check(l.t, err)
	return reached
}

// path is that of a task's namespace, or of "host" or "outside".
func (l *lab) path(where string) string {
	if where == "host" || where == "outside" {
		return l.spaces.path(where)
	}
	return l.network.kernel.path(strings.ReplaceAll(where, "/", "~"))
}

// run runs a command inside a namespace.
func (l *lab) run(where string, args ...string) string {
	l.t.Helper()
	var out []byte
	check(l.t, namespace.Enter(l.path(where), func() (err error) {
		out, err = exec.Command(args[0], args[1:]...).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, out)
		}
		return err
	}))
	return string(out)
}

// dial connects from inside a namespace. Each UDP socket has a port that no
// earlier one had: conntrack remembers a closed socket's for 30 s, and the
// kernel's own choice now and then falls on it.
func (l *lab) dial(where, network, address string) (c net.Conn, err error) {
	return l.dialWithin(2*time.Second, where, network, address)
}

func (l *lab) dialWithin(limit time.Duration, where, network, address string) (c net.Conn, err error) {
	dialer := net.Dialer{Timeout: limit}
	if network == "udp" {
		dialer.LocalAddr = &net.UDPAddr{Port: int(10_000 + l.ports.Add(1))}
	}
	err = namespace.Enter(l.path(where), func() error {
		c, err = dialer.Dial(network, address)
		return err
	})
	return c, err
}

// ask connects, and returns what the server says: its name and the client's
// address as it saw it.
func (l *lab) ask(where, network, address string) (name, seen string, err error) {
	c, err := l.dial(where, network, address)
	if err != nil {
		return "", "", err
	}
	defer c.Close()
	return converse(c)
}

// withoutWaiting runs a client that must not be kept waiting, whether it is served or refused, and returns
// its error. It fails the test if a packet got no reply. The kernel's count of repeated SYNs tells
// that, which unlike the elapsed time does not depend on the machine's load.
func (l *lab) withoutWaiting(where, address string, connect func() error) error {
	l.t.Helper()
	before := l.synRetransmits(where)
	err := connect()
	if repeated := l.synRetransmits(where) - before; repeated > 0 || os.IsTimeout(err) {
		l.t.Errorf("%s was kept waiting for %s: %d repeated SYNs, %v", where, address, repeated, err)
	}
	return err
}

// askAtOnce is ask for a client that must not be kept waiting.
func (l *lab) askAtOnce(where, network, address string) (name, seen string, err error) {
	l.t.Helper()
	err = l.withoutWaiting(where, address, func() (err error) {
		name, seen, err = l.ask(where, network, address)
		return err
	})
	return name, seen, err
}

// synRetransmits returns how many SYNs a namespace has retransmitted.
func (l *lab) synRetransmits(where string) int {
	l.t.Helper()
	var text []byte
	check(l.t, namespace.Enter(l.path(where), func() (err error) {
		text, err = os.ReadFile("/proc/thread-self/net/netstat")
		return err
	}))
	lines := strings.Split(string(text), "\n") // the names of the TCP counters, then their values
	n, err := strconv.Atoi(strings.Fields(lines[1])[slices.Index(strings.Fields(lines[0]), "TCPSynRetrans")])
	check(l.t, err)
	return n
}

// converse asks the server at the other end for its name.
func converse(c net.Conn) (name, seen string, err error) {
	_ = c.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := io.WriteString(c, "who\n"); err != nil {
		return "", "", err
	}
	b := make([]byte, 256)
	n, err := c.Read(b)
	if err != nil {
		return "", "", err
	}
	name, seen, _ = strings.Cut(string(b[:n]), " ")
	return name, seen, nil
}

// serve answers on TCP and UDP port inside a namespace until the test ends or
// the returned function is called.
func (l *lab) serve(where string, port int) (stop func()) {
	l.t.Helper()
	var tcp net.Listener
	var udp net.PacketConn
	check(l.t, namespace.Enter(l.path(where), func() (err error) {
		if tcp, err = net.Listen("tcp", fmt.Sprintf(":%d", port)); err == nil {
			udp, err = net.ListenPacket("udp", fmt.Sprintf(":%d", port))
		}
		return err
	}))
	go func() {
		for {
			c, err := tcp.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				b := make([]byte, 256)
				for {
					if _, err := c.Read(b); err != nil {
						return
					}
					fmt.Fprintf(c, "%s %s", where, c.RemoteAddr().(*net.TCPAddr).IP)
				}
			}()
		}
	}()
	go func() {
		b := make([]byte, 256)
		for {
			_, from, err := udp.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = udp.WriteTo(fmt.Appendf(nil, "%s %s", where, from.(*net.UDPAddr).IP), from)
		}
	}()
	stop = sync.OnceFunc(func() { _ = tcp.Close(); _ = udp.Close() })
	l.t.Cleanup(stop)
	return stop
}

// spread asks n times and counts the answers by server.
func (l *lab) spread(where, network, address string, n int) map[string]int {
	l.t.Helper()
	count := map[string]int{}
	for range n {
		c, err := l.dialWithin(10*time.Second, where, network, address) // on a machine that is busy with other tests
		check(l.t, err)
		name, _, err := converse(c)
		c.Close()
		check(l.t, err)
		count[name]++
	}
	return count
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// eventually waits until nothing is wrong any more.
func (l *lab) eventually(wrong func() string) {
	l.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		w := wrong()
		if w == "" {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatal(w)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shop is a stack of a web service with that many replicas, published at 8080,
// and a client.
func shop(replicas int) Config {
	cfg := Config{Node: "n1", Networks: []swarm.AssignedNetwork{
		{ID: "shop/default", VNI: 4097, Subnet: "10.20.0.0/24", Gateway: "10.20.0.1"},
	}}
	web := swarm.AssignedService{ID: "shop/web", Mode: swarm.VIP,
		VIPs:  []swarm.Address{{Network: "shop/default", IP: "10.20.0.2"}},
		Ports: []swarm.Port{{Target: 80, Published: 8080, Protocol: swarm.TCP}, {Target: 80, Published: 8080, Protocol: swarm.UDP}}}
	for i := 1; i <= replicas; i++ {
		task := swarm.TaskID(fmt.Sprintf("shop/web.%d.aaaaaa", i))
		at := []swarm.Address{{Network: "shop/default", IP: fmt.Sprintf("10.20.0.%d", 10+i)}}
		cfg.Endpoints = append(cfg.Endpoints, Endpoint{Task: task, Service: "shop/web", Slot: i, Addresses: at})
		web.Backends = append(web.Backends, swarm.Backend{Task: task, Slot: i, Node: "n1", Addresses: at})
	}
	cfg.Endpoints = append(cfg.Endpoints, Endpoint{Task: "shop/client.1.bbbbbb", Service: "shop/client", Slot: 1,
		Addresses: []swarm.Address{{Network: "shop/default", IP: "10.20.0.100"}}})
	cfg.Services = []swarm.AssignedService{web}
	return cfg
}

const client = "shop/client.1.bbbbbb"

func web(i int) string { return fmt.Sprintf("shop/web.%d.aaaaaa", i) }
