package router

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "router" {
		go func() { // exit with the parent so that no test leaks this process
			for parent := os.Getppid(); os.Getppid() == parent; {
				time.Sleep(time.Second)
			}
			os.Exit(1)
		}()
		if err := runBuild(os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// fakeDaemon is a minimal daemon that supervises a router in a separate process.
type fakeDaemon struct {
	*harness
	*Client
	dir string
}

func newFakeDaemon(t *testing.T) *fakeDaemon {
	d := &fakeDaemon{harness: &harness{t: t}, dir: t.TempDir()}
	d.start("one")
	t.Cleanup(func() { d.End() })
	plain, secure := testutil.ReservePort(t), testutil.ReservePort(t)
	if unavailable := d.Listen([]netip.AddrPort{plain}, []netip.AddrPort{secure}); len(unavailable) > 0 {
		t.Fatal(unavailable)
	}
	d.plain, d.secure = plain.String(), secure.String()
	return d
}

// start simulates starting a daemon of the given build.
func (d *fakeDaemon) start(build string) {
	d.t.Helper()
	k, err := supervisor.Open(supervisor.Config{Dir: d.dir, Arguments: []string{"router", build}, Build: build, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		d.t.Fatal(err)
	}
	d.Client = NewClient(k)
}

func (d *fakeDaemon) serve(replicas ...string) {
	d.t.Helper()
	d.table = Table{
		Certificates: d.table.Certificates,
		Routes: []Entry{{Stack: "shop", Service: "web", Route: swarm.Route{
			Name: "web", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}, Plain: true, TLS: true, Port: 80,
		}}},
		Targets: []Target{{Service: "web", Port: 80, Replicas: tasks(replicas...)}},
	}
	table := d.table
	if err := d.Serve(&table); err != nil {
		d.t.Fatal(err)
	}
}

// TestUpgradeDropsNoRequests replaces the router process under load. The old process must serve one
// more request on each keep-alive connection, keep receiving table updates and keep tunnels open.
func TestUpgradeDropsNoRequests(t *testing.T) {
	d := newFakeDaemon(t)
	d.table.Certificates = []Certificate{selfSignedCert(t, host)}
	var inFlight atomic.Int64 // requests in progress on the first replica
	resp := func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Upgrade") != "" {
			echoUpgrade(w, req)
			return
		}
		_, _ = io.Copy(w, req.Body)
	}
	first := startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		inFlight.Add(1)
		defer inFlight.Add(-1)
		resp(w, req)
	})
	d.serve(first)

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i := range 6 {
		clients.Go(func() {
			c := d.client(i%3 == 0)
			for n := 0; ctx.Err() == nil; n++ {
				body := fmt.Sprint(n)
				resp, err := c.Post("https://"+host, "text/plain", strings.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				if text, err := io.ReadAll(resp.Body); err != nil || string(text) != body {
					t.Errorf("got %q, %v; want %s", text, err, body)
				}
				resp.Body.Close()
				if i%2 == 0 {
					time.Sleep(30 * time.Millisecond)
				}
			}
		})
	}
	tunnel, in, err := d.dialUpgraded(true)
	if err != nil {
		t.Fatal(err)
	}
	idle := dialRouter(t, d.plain)
	if _, err := requestOn(idle); err != nil { //nolint:bodyclose // closed by requestOn
		t.Fatal(err)
	}
	for i, build := range []string{"two", "three"} {
		d.Leave()
		d.start(build)
		second := startUpstream(t, resp)
		d.serve(first, second)
		d.serve(second)
		if i == 0 { // the first process accepted this connection
			fmt.Fprintf(idle, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", host)
			resp, err := http.ReadResponse(bufio.NewReader(idle), nil)
			if err != nil || resp.StatusCode != http.StatusOK || !resp.Close {
				t.Errorf("idle connection: got %v, %v; want 200 with Connection: close", resp, err)
			}
		}
	}
	testutil.Await(t, "the tunnel to be the first replica's only request", func() bool { return inFlight.Load() == 1 })
	for range 3 {
		if _, err := io.WriteString(tunnel, "still there?\n"); err != nil {
			t.Error(err)
		}
		if line, err := in.ReadString('\n'); line != "still there?\n" {
			t.Errorf("tunnel: got %q, %v; want an echo", line, err)
		}
	}
	tunnel.Close()
	testutil.Await(t, "the tunnel to close", func() bool { return inFlight.Load() == 0 })
}

// TestProcessDropsPrivileges checks that a compromised router would have an unprivileged UID, no
// capabilities and no files.
func TestProcessDropsPrivileges(t *testing.T) {
	privileges.Require(t, privileges.Root)
	earlier := children(t) // routers of other tests may still be exiting
	d := newFakeDaemon(t)
	d.serve(startUpstream(t, respondWith("hello")))
	if status, text := d.get(d.client(false), "http://"+host); status != 200 || text != "hello" {
		t.Fatalf("got %d %q, want 200 hello", status, text)
	}
	replies, err := d.keeper.AskAll([]byte("\xa0"))
	if err != nil || len(replies) != 1 {
		t.Fatal(len(replies), err)
	}
	pids := slices.DeleteFunc(children(t), func(pid string) bool { return slices.Contains(earlier, pid) })
	if len(pids) == 0 {
		t.Fatal("the router is not a child of this process")
	}
	for _, pid := range pids {
		status, err := os.ReadFile("/proc/" + pid + "/status")
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{fmt.Sprintf("Uid:\t%d\t%[1]d\t%[1]d\t%[1]d\n", routerUID), "CapPrm:\t0000000000000000\n", "CapEff:\t0000000000000000\n"} {
			if !strings.Contains(string(status), line) {
				t.Errorf("process status is missing %q:\n%s", line, status)
			}
		}
		if files, _ := os.ReadDir("/proc/" + pid + "/root/"); len(files) > 0 {
			t.Errorf("root directory contains %v, want it empty", files)
		}
	}
}

// children returns the PIDs of this process's children.
func children(t *testing.T) []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()))
	if err != nil {
		t.Skip(err)
	}
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		more, _ := os.ReadFile("/proc/self/task/" + task.Name() + "/children")
		text = append(append(text, ' '), more...)
	}
	seen := map[string]bool{}
	var pids []string
	for _, pid := range strings.Fields(string(text)) {
		if !seen[pid] {
			seen[pid] = true
			pids = append(pids, pid)
		}
	}
	return pids
}
