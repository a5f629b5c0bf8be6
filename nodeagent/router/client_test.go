package router

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestClientQueriesRouterProcess(t *testing.T) {
	d := newFakeDaemon(t)
	address := startUpstream(t, respondWith("hello"))
	route := func(name, closed string) swarm.Route {
		return swarm.Route{Name: name, Rule: rule(swarm.MatchHost, name), Plain: true, Port: 80, Closed: closed}
	}
	serve := func(target Target) {
		t.Helper()
		target.Service, target.Port = "pr-1/web", 80
		routes := []Entry{{Stack: "pr-1", Service: "pr-1/web", Route: route(host, "")}, {Stack: "z", Service: "z/web", Route: route("z", "unsupported")}}
		if err := d.Serve(&Table{Routes: routes, Targets: []Target{target}, Settings: &Settings{Access: true}}); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second table is an empty delta
		serve(Target{Replicas: tasks(address), Idling: swarm.MayIdle})
	}
	start := time.Now()
	d.getAndRelease()

	if counts, err := d.Counts(); err != nil || len(counts) != 2 || counts[0].Codes[2] != 1 || counts[0].Sent != 5 || len(counts[0].Durations) != len(Bounds())+1 {
		t.Errorf("Counts = %+v, %v; want one response of 5 bytes on the first route", counts, err)
	}
	for _, want := range []int{1, 0} {
		if records, lost, err := d.Access(); err != nil || lost != 0 || len(records) != want || len(d.Waiting()) != 0 {
			t.Errorf("Access = %+v, %d, %v; want %d records and no waiting preview", records, lost, err, want)
		}
	}
	if faults, err := d.Faults(); err != nil || !slices.Equal(faults, []string{"route z/z is closed: unsupported"}) {
		t.Errorf("Faults = %q, %v; want the closed route", faults, err)
	}
	if idle, err := d.Quiet([]swarm.StackName{"unknown", "pr-1"}); err != nil || len(idle) != 2 || idle[0] != 0 || idle[1] <= 0 || idle[1] > time.Since(start) {
		t.Errorf("Quiet = %v, %v; want 0 and the time since the request", idle, err)
	}
	if found, err := d.Find("http://" + host); err != nil || found.Service != "pr-1/web" || len(found.Replicas) != 1 {
		t.Errorf("Find = %+v, %v; want the preview's route", found, err)
	}

	serve(Target{Idling: swarm.IsIdle})
	response := make(chan string, 1)
	go func() { response <- d.getAndRelease() }()
	testutil.Await(t, "a wake-up request", func() bool {
		_, _, _ = d.Access() // polls, as the daemon does
		return len(d.Waiting()) > 0
	})
	if got := <-d.Waiting(); !slices.Equal(got, []swarm.StackName{"pr-1"}) {
		t.Errorf("Waiting = %v, want pr-1", got)
	}
	serve(Target{Replicas: tasks(address), Idling: swarm.MayIdle})
	if got := receive(t, response, "the response"); !strings.HasSuffix(got, "hello") {
		t.Errorf("got %q after waking, want the upstream's response", got)
	}

	plain, secure := netip.MustParseAddrPort(d.plain), netip.MustParseAddrPort(d.secure)
	d.Listen([]netip.AddrPort{plain}, nil)
	serve(Target{})
	if !d.Holds(PortAt(plain)) || d.Holds(PortAt(secure)) {
		t.Errorf("Holds = %v and %v, want only the HTTP port", d.Holds(PortAt(plain)), d.Holds(PortAt(secure)))
	}
	if found, err := d.Find("https://" + host); err != nil || !strings.Contains(found.Silent, "not listening for https") {
		t.Errorf("Find without an HTTPS listener = %+v, %v", found, err)
	}
	if unavailable := d.Listen([]netip.AddrPort{plain}, []netip.AddrPort{secure}); len(unavailable) != 0 {
		t.Errorf("the router process did not release the HTTPS port: %v", unavailable)
	}

	if err := d.Serve(&Table{}); err != nil {
		t.Fatal(err)
	}
	if got := d.getAndRelease(); !strings.HasPrefix(got, "HTTP/1.1 404") {
		t.Errorf("got %q after the route was removed, want 404", got)
	}
}

func TestServerRejectsUndecodableMessages(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	if _, err := h.Answer([]byte("\xff")); err == nil {
		t.Error("Answer accepted an invalid query")
	}
	if err := h.loadTable([]byte("\xff")); err == nil || !strings.HasSuffix(h.getAndRelease(), "hello") {
		t.Errorf("loadTable = %v, want an error and the previous table still in effect", err)
	}
}
