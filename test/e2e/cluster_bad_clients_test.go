package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Host names of two routes. Bad clients target the first, and the second must be unaffected.
const (
	loadedName = "asked.example.org"
	quietName  = "quiet.example.org"
)

// badClients are misbehaving clients that connect to one node from a dedicated source address.
type badClients struct {
	*cluster
	to       *lab.Host
	from     net.IP
	sessions tls.ClientSessionCache // most clients resume a TLS session
}

// TestBadClientsDoNotAffectOtherRoutes makes clients misbehave on one route. Every request to
// another route must succeed, and the router's memory must stay within a limit. Latency is logged.
func TestBadClientsDoNotAffectOtherRoutes(t *testing.T) {
	c := calm(t)
	c.route("v1", "stop-first", fmt.Sprintf("[{host: %s, port: 8080}, {host: %s, port: 8080}]", loadedName, quietName))
	s := &badClients{cluster: c, to: c.Hosts[managers], from: net.IPv4(10, 88, 0, 253), sessions: tls.NewLRUClientSessionCache(0)}
	address := func(desc string) error {
		return c.Within(exec.Command("ip", "addr", desc, s.from.String()+"/32", "dev", "br0").Run)
	}
	must(t, address("add"))
	t.Cleanup(func() { must(t, address("del")) })
	c.until("the names have certificates", func() bool {
		conn, err := s.connect(t.Context(), quietName, "http/1.1")
		return err == nil && conn.Close() == nil
	})

	s.probeQuietRoute("baseline")
	s.checkRejections()
	s.runClients("4 clients that send invalid requests", 4, s.sendInvalid)
	s.runClients("500 clients that send a byte a second", 500, s.stall)
	idle := times(t, "GITSWARM_SOAK_CLIENTS", 1000)
	s.runClients(fmt.Sprintf("%d idle connections", idle), idle, s.stayIdle)
	s.probeQuietRoute("after all clients disconnected")
}

// connect opens a TLS connection with the given server name and ALPN protocol.
func (s *badClients) connect(ctx context.Context, name, protocol string) (*tls.Conn, error) {
	var plain net.Conn
	err := s.Within(func() (err error) {
		dialer := net.Dialer{Timeout: 20 * time.Second, LocalAddr: &net.TCPAddr{IP: s.from}}
		plain, err = dialer.DialContext(ctx, "tcp", net.JoinHostPort(s.to.Address, "443"))
		return err
	})
	if err != nil {
		return nil, err
	}
	_ = plain.SetDeadline(time.Now().Add(30 * time.Second))
	c := tls.Client(plain, &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{protocol}, ClientSessionCache: s.sessions})
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, plain.Close())
	}
	return c, nil
}

// invalidRequests lists raw requests and the status with which the router must reject each.
var invalidRequests = []struct {
	desc, request string
	status        int
}{
	{"a header of 100 KB", "GET / HTTP/1.1\r\nHost: " + loadedName + "\r\nX: " + strings.Repeat("a", 100_000) + "\r\n\r\n", 431},
	{"20,000 headers", "GET / HTTP/1.1\r\nHost: " + loadedName + "\r\n" + strings.Repeat("X: a\r\n", 20_000) + "\r\n", 431},
	{"both Content-Length and Transfer-Encoding", "POST / HTTP/1.1\r\nHost: " + loadedName + "\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400},
	{"two lengths", "POST / HTTP/1.1\r\nHost: " + loadedName + "\r\nContent-Length: 4\r\nContent-Length: 5\r\n\r\nabcd", 400},
	{"no host", "GET / HTTP/1.1\r\n\r\n", 400},
	{"an unknown host", "GET / HTTP/1.1\r\nHost: nobody.example.org\r\n\r\n", 404},
}

func (s *badClients) checkRejections() {
	for _, tc := range invalidRequests {
		if status, err := s.sendRaw(s.t.Context(), tc.request); err != nil || status != tc.status {
			s.t.Errorf("%s: status %d, want %d: %v", tc.desc, status, tc.status, err)
		}
	}
	_, err := s.connect(s.t.Context(), "nobody.example.org", "http/1.1")
	if err == nil || !strings.Contains(err.Error(), "unrecognized name") { // RFC 6066, section 3
		s.t.Errorf("TLS for an unknown host: %v", err)
	}
}

// sendRaw sends request verbatim and returns the response status.
func (s *badClients) sendRaw(ctx context.Context, request string) (status int, err error) {
	c, err := s.connect(ctx, loadedName, "http/1.1")
	if err != nil {
		return 0, err
	}
	defer c.Close()
	go func() { _, _ = io.WriteString(c, request) }() // the server may stop reading early
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

func (s *badClients) sendInvalid(ctx context.Context, _ int, started func()) error {
	started()
	for i := 0; sleep.For(ctx, 20*time.Millisecond) == nil; i++ {
		if _, err := s.sendRaw(ctx, invalidRequests[i%len(invalidRequests)].request); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// stall sends request headers or a body at one byte per second (slowloris).
func (s *badClients) stall(ctx context.Context, number int, started func()) error {
	c, err := s.connect(ctx, loadedName, "http/1.1")
	if err != nil {
		return err
	}
	defer c.Close()
	request := "POST / HTTP/1.1\r\nHost: " + loadedName + "\r\n"
	if number%2 == 0 {
		request += "Content-Length: 100000\r\n\r\n"
	}
	_, err = io.WriteString(c, request)
	started()
	for err == nil && sleep.For(ctx, time.Second) == nil {
		_, err = io.WriteString(c, "x")
	}
	return nil // the server may close the connection
}

// stayIdle sends one HTTP/1.1 request or only the HTTP/2 preface, then leaves the connection idle.
func (s *badClients) stayIdle(ctx context.Context, number int, started func()) error {
	protocol, preface := "http/1.1", "GET / HTTP/1.1\r\nHost: "+loadedName+"\r\n\r\n"
	if number%2 == 0 {
		protocol, preface = "h2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00" // with an empty SETTINGS frame
	}
	c, err := s.connect(ctx, loadedName, protocol)
	if err != nil {
		return err
	}
	plain := c.NetConn()
	defer plain.Close()
	if _, err := io.WriteString(c, preface); err != nil {
		return err
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		return err
	}
	c = nil // release the TLS buffers; there may be 10,000 connections
	started()
	<-ctx.Done()
	return nil
}

// A badClient runs until ctx ends, and calls started once it has an effect on the router.
type badClient func(ctx context.Context, number int, started func()) error

// runClients runs clients concurrently, and probes the quiet route once all have started.
func (s *badClients) runClients(desc string, number int, do badClient) {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	var started, ended sync.WaitGroup
	var mu sync.Mutex
	var failed []error
	sem := make(chan struct{}, 32)
	started.Add(number)
	for i := range number {
		sem <- struct{}{}
		ended.Go(func() {
			once := sync.OnceFunc(func() { started.Done(); <-sem })
			defer once()
			if err := do(ctx, i, once); err != nil {
				mu.Lock()
				failed = append(failed, err)
				mu.Unlock()
			}
		})
	}
	started.Wait()
	s.probeQuietRoute(desc)
	stop()
	ended.Wait()
	if len(failed) > number/100 {
		s.t.Errorf("%s: %d clients failed, first error: %v", desc, len(failed), failed[0])
	}
}

const (
	maxRouterMemory = 600 << 20 // resident set size, in bytes
	numProbes       = 100
)

// probeQuietRoute sends requests over new connections, and logs their latency. It fails the
// test if a request fails or the router uses too much memory.
func (s *badClients) probeQuietRoute(during string) {
	s.t.Helper()
	transport := s.Client().Transport.(*http.Transport)
	transport.TLSClientConfig = &tls.Config{ServerName: quietName, InsecureSkipVerify: true}
	client := &http.Client{Transport: transport, Timeout: 20 * time.Second}
	var took []time.Duration
	for range numProbes {
		began := time.Now()
		resp, err := getWithHost(s.t.Context(), client, "https://"+s.to.Address+"/", quietName)
		if err != nil || resp.StatusCode != http.StatusOK {
			s.t.Errorf("%s: the quiet route fails: %v", during, err)
			return
		}
		took = append(took, time.Since(began))
		pause(s.t, 5*time.Millisecond)
	}
	slices.Sort(took)
	memory, files := s.routerUsage()
	median := took[numProbes/2]
	s.t.Logf("%-40s quiet route p50 %5.1f ms, p90 %5.1f ms; router uses %3d MB and %5d open files",
		during, ms(median), ms(took[numProbes*9/10]), memory>>20, files)
	if memory > maxRouterMemory {
		s.t.Errorf("%s: router uses %d MB", during, memory>>20)
	}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// routerUsage returns the resident memory and the number of open files of the node's router.
func (s *badClients) routerUsage() (memory uint64, files int) {
	s.t.Helper()
	found, err := s.to.Running(func(executable, _ string) bool { return executable != "" })
	must(s.t, err)
	for _, pid := range found {
		process, err := procfs.NewProc(pid)
		if err != nil {
			continue // the process has exited
		}
		if argv, _ := process.CmdLine(); len(argv) < 2 || argv[1] != "router" {
			continue
		}
		status, err := process.NewStatus()
		must(s.t, err)
		open, err := process.FileDescriptorsLen()
		must(s.t, err)
		memory, files = memory+status.VmRSS, files+open
	}
	if files == 0 {
		s.t.Fatal("no router runs on " + s.to.Name)
	}
	return memory, files
}
