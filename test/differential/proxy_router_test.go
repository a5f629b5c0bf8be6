package differential

import (
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestMain lets the test binary act as the router process.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != "router" {
		os.Exit(m.Run())
	}
	go func() { // the router would otherwise outlive a test that is killed
		for parent := os.Getppid(); os.Getppid() == parent; {
			time.Sleep(time.Second)
		}
		os.Exit(1)
	}()
	if err := router.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// routerProxy is gitswarm's router, started the way the daemon starts it.
type routerProxy struct {
	ports
	client *router.Client

	mu    sync.Mutex
	table router.Table
	tasks int
}

func startRouter(t *testing.T, lanes []*lane, cert certificate) *routerProxy {
	keeper, err := supervisor.Open(supervisor.Config{
		Dir: t.TempDir(), Arguments: []string{"router"}, Build: supervisor.Build(),
		Log: slog.New(slog.NewTextHandler(failOnWrite{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	must(t, err)
	p := &routerProxy{ports: freePorts(t), client: router.NewClient(keeper)}
	t.Cleanup(p.client.End)
	p.h2c = p.plain
	plain, secure := netip.MustParseAddrPort(p.plain), netip.MustParseAddrPort(p.secure)
	if unavailable := p.client.Listen([]netip.AddrPort{plain}, []netip.AddrPort{secure}); len(unavailable) > 0 {
		t.Fatal(unavailable)
	}
	p.table.Certificates = []router.Certificate{{Names: []string{"*.test"}, Chain: cert.chain, Key: cert.key}}
	for _, l := range lanes {
		p.addRoutes(l)
		must(t, p.dropConns(l))
	}
	return p
}

func (p *routerProxy) addRoutes(l *lane) {
	service := swarm.ServiceID(l.name)
	p.table.Targets = append(p.table.Targets, router.Target{Service: service, Port: 80})
	for _, upstream := range upstreamProtocols {
		host, scheme := l.host(upstream), swarm.RouteScheme(upstream.scheme())
		if upstream == (protocol{version: h2}) {
			scheme = swarm.SchemeH2C
		}
		p.table.Routes = append(p.table.Routes, router.Entry{Stack: "shop", Service: service, Route: swarm.Route{
			Name: host, Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}},
			Plain: true, TLS: true, Port: 80, Scheme: scheme,
		}})
	}
}

// dropConns replaces the lane's replica, as a rolling update does.
func (p *routerProxy) dropConns(l *lane) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tasks++
	p.table.Targets = slices.Clone(p.table.Targets)
	i := slices.IndexFunc(p.table.Targets, func(t router.Target) bool { return string(t.Service) == l.name })
	p.table.Targets[i].Replicas = map[swarm.TaskID]string{swarm.TaskID(strconv.Itoa(p.tasks)): l.listener.Addr().String()}
	table := p.table
	return p.client.Serve(&table)
}

// failOnWrite fails the test when the router panics or exits, which its supervisor logs.
type failOnWrite struct{ t *testing.T }

func (w failOnWrite) Write(line []byte) (int, error) {
	w.t.Errorf("router: %s", line)
	return len(line), nil
}
