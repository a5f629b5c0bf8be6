package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"text/template"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// proxy is a running reverse proxy in front of the replica.
type proxy struct {
	name                string
	version             string // empty for gitswarm
	httpAddr, httpsAddr string
	pid                 int
	stop                func() error
}

// stage is the benchmark environment.
type stage struct {
	dir         string       // temporary directory
	cores       unix.CPUSet  // reserved for the proxies
	replica     *replica     // upstream of all proxies
	grpcReplica net.Listener // their upstream for grpcHost
	certificate *certificate // served by all proxies
	proxies     []*proxy     // gitswarm is first
}

// The host names of HTTP requests and of gRPC calls.
const host, grpcHost = "shop.example.org", "api.example.org"

// startAll starts the replica, gitswarm's router and the other named proxies.
func (s *stage) startAll(ctx context.Context, others []string) (err error) {
	if s.replica, err = newReplica(s.dir); err != nil {
		return fmt.Errorf("start the replica: %w", err)
	}
	if s.grpcReplica, err = listenAndServe(serveGRPC); err != nil {
		return fmt.Errorf("start the gRPC replica: %w", err)
	}
	if s.certificate, err = newCertificate(s.dir); err != nil {
		return fmt.Errorf("create a certificate: %w", err)
	}
	start := map[string]func(*proxy) error{
		"gitswarm":    func(p *proxy) error { return s.startRouter(p, 10) },
		"1000-routes": func(p *proxy) error { return s.startRouter(p, 1000) },
		"traefik":     s.startTraefik,
		"caddy":       s.startCaddy,
		"nginx":       s.startNginx,
	}
	for _, name := range append([]string{"gitswarm"}, others...) {
		if start[name] == nil {
			return fmt.Errorf("unknown proxy %q", name)
		}
		p := &proxy{name: name}
		if p.httpAddr, err = freeAddress(); err == nil {
			p.httpsAddr, err = freeAddress()
		}
		if err == nil {
			err = start[name](p)
		}
		if p.stop != nil {
			s.proxies = append(s.proxies, p)
		}
		if err == nil {
			err = p.waitReady(ctx)
		}
		if err != nil {
			output, _ := os.ReadFile(filepath.Join(s.dir, name+".log"))
			return fmt.Errorf("start %s: %w\n%s", name, err, output)
		}
	}
	return nil
}

// stopAll stops the proxies and the replica.
func (s *stage) stopAll() (err error) {
	for _, p := range s.proxies {
		err = errors.Join(err, p.stop())
	}
	if s.grpcReplica != nil {
		err = errors.Join(err, s.grpcReplica.Close())
	}
	if s.replica != nil {
		err = errors.Join(err, s.replica.Close())
	}
	return err
}

// freeAddress returns an unused loopback address.
func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

// waitReady waits until the proxy serves both HTTP and HTTPS.
func (p *proxy) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for _, secure := range []bool{false, true} {
		k := kind{newConn: true, secure: secure, size: small}
		c := client{proxy: p, kind: k, request: k.request()}
		for err := c.roundTrip(); err != nil; err = c.roundTrip() {
			c.close()
			select {
			case <-ctx.Done():
				return errors.Join(err, ctx.Err())
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
	return nil
}

const routerArgument = "router"

// startRouter starts gitswarm's router process the way the daemon does, with the given number of
// routes.
func (s *stage) startRouter(p *proxy, routes int) error {
	sup, err := supervisor.Open(supervisor.Config{
		Dir: filepath.Join(s.dir, p.name), Arguments: []string{routerArgument}, Build: supervisor.Build(), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	c := router.NewClient(sup)
	plain, secure := netip.MustParseAddrPort(p.httpAddr), netip.MustParseAddrPort(p.httpsAddr)
	if taken := c.Listen([]netip.AddrPort{plain}, []netip.AddrPort{secure}); len(taken) > 0 {
		return fmt.Errorf("listen for %s: %v", p.name, taken)
	}
	t := s.routingTable(routes)
	before := processTree(os.Getpid())
	done := make(chan struct{})
	p.stop = func() error { close(done); c.End(); return nil }
	if err := withAffinity(s.cores, func() error { return c.Serve(t) }); err != nil {
		return err
	}
	for _, pid := range processTree(os.Getpid()) {
		if !slices.Contains(before, pid) {
			p.pid = pid
		}
	}
	go drainAccessLog(c, done)
	return nil
}

// routingTable returns a table with the given number of routes, one of them for gRPC.
func (s *stage) routingTable(routes int) *router.Table {
	t := &router.Table{
		Settings: &router.Settings{Access: true},
		Targets: []router.Target{
			{Service: "web", Port: 80, Replicas: map[swarm.TaskID]string{"web.1": s.replica.Addr().String()}},
			{Service: "api", Port: 80, Replicas: map[swarm.TaskID]string{"api.1": s.grpcReplica.Addr().String()}},
		},
		Certificates: []router.Certificate{{Names: []string{host, grpcHost}, Chain: s.certificate.chain, Key: s.certificate.key}},
	}
	add := func(name string, service swarm.ServiceID, scheme swarm.RouteScheme) {
		t.Routes = append(t.Routes, router.Entry{Stack: "shop", Service: service, Route: swarm.Route{
			Name: name, Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{name}},
			Plain: true, TLS: true, Port: 80, Scheme: scheme,
		}})
	}
	add(host, "web", "")
	add(grpcHost, "api", swarm.SchemeH2C)
	for i := len(t.Routes); i < routes; i++ {
		add(fmt.Sprintf("host%d.example.org", i), "web", "")
	}
	return t
}

// drainAccessLog polls the router's access log as the daemon does, and discards it.
func drainAccessLog(c *router.Client, done <-chan struct{}) {
	for tick := time.Tick(500 * time.Millisecond); ; {
		select {
		case <-tick:
			_, _, _ = c.Access() // the clients detect a failed router
		case <-done:
			return
		}
	}
}

// start starts an external proxy and sets p.pid and p.stop.
func (s *stage) start(p *proxy, program string, arguments ...string) error {
	logFile, err := os.Create(filepath.Join(s.dir, p.name+".log"))
	if err != nil {
		return err
	}
	defer logFile.Close()
	cmd := exec.Command(program, arguments...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, logFile, logFile
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir}
	if err := withAffinity(s.cores, cmd.Start); err != nil {
		return err
	}
	p.pid = cmd.Process.Pid
	p.stop = func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		killTimer := time.AfterFunc(5*time.Second, func() { _ = cmd.Process.Kill() })
		defer killTimer.Stop()
		_ = cmd.Wait() // the exit status is irrelevant
		return nil
	}
	return nil
}

// writeConfig renders a configuration template for p and returns the file's path.
func (s *stage) writeConfig(p *proxy, name, config string) (path string, err error) {
	t, err := template.New(name).Parse(config)
	if err != nil {
		return "", err
	}
	_, plainPort, _ := net.SplitHostPort(p.httpAddr)
	_, securePort, _ := net.SplitHostPort(p.httpsAddr)
	var text bytes.Buffer
	if err := t.Execute(&text, map[string]any{
		"Plain": p.httpAddr, "PlainPort": plainPort, "Secure": p.httpsAddr, "SecurePort": securePort, "Host": host, "Replica": s.replica.Addr(), "Dir": s.dir, "Chain": s.certificate.chainFile, "Key": s.certificate.keyFile,
		"GRPCHost": grpcHost, "GRPCReplica": s.grpcReplica.Addr(),
	}); err != nil {
		return "", err
	}
	path = filepath.Join(s.dir, name)
	return path, os.WriteFile(path, text.Bytes(), 0o644)
}
