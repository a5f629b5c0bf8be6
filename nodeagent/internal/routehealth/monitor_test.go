package routehealth

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

// node is a Monitor with one route, whose proxy keeps a real sample.
type node struct {
	*Monitor
	recorder                 outcomes.Recorder
	failed                   chan []swarm.ServiceID
	root, requests, reported atomic.Int32
}

var routes = []swarm.Route{{Name: "web", Port: 80, TLS: true}}

func (n *node) Failed() <-chan []swarm.ServiceID { return n.failed }

func (n *node) Outcomes(_ swarm.ServiceID, window time.Duration) ([]outcomes.Summary, error) {
	summary := n.recorder.Summarize(time.Now().Add(-window))
	summary.Route = "web"
	return []outcomes.Summary{summary}, nil
}

func (n *node) RequestRoot(_ context.Context, route swarm.Route, _ string, _ swarm.RoutePort) (swarm.RootResponse, bool) {
	n.requests.Add(1)
	root := swarm.RootResponse{Route: route.Name, Status: int(n.root.Load())}
	root.Error = map[int]string{502: "refused", 504: "no response in time"}[root.Status]
	return root, true
}

func (n *node) deploy(task swarm.TaskID) {
	n.SetServices([]swarm.AssignedService{{ID: "shop/web", Routes: routes, Backends: []swarm.Backend{{Task: task, Entrance: "10.0.0.2"}}}})
}

// visit sends one request a second.
func (n *node) visit(seconds int, url string, status int) {
	for range seconds {
		if n.recorder.Add(outcomes.Request{Start: time.Now(), URL: url, Status: status}, nil) {
			n.failed <- []swarm.ServiceID{"shop/web"}
		}
		time.Sleep(time.Second)
	}
}

func (n *node) expect(t *testing.T, after time.Duration, failing bool) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := n.Failing(); len(got) > 0 != failing {
		t.Fatalf("failing routes: %+v, want any: %t", got, failing)
	}
}

func withNode(t *testing.T, test func(*testing.T, *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &node{failed: make(chan []swarm.ServiceID)}
		n.Monitor = New(n, filepath.Join(t.TempDir(), "failing"), func() { n.reported.Add(1) })
		n.root.Store(200)
		n.deploy("a")
		var running sync.WaitGroup
		running.Go(func() { _ = n.Run(t.Context()) })
		t.Cleanup(running.Wait) // it writes to the temporary directory
		test(t, n)
	})
}

func TestOutageIsReportedOnceAndEnds(t *testing.T) {
	for name, end := range map[string]func(*node){
		"with successes":   func(n *node) { n.visit(5, "/cart", 200) },
		"with a new task":  func(n *node) { n.deploy("b") },
		"without visitors": func(*node) { time.Sleep(expireAfter) },
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(t *testing.T, n *node) {
				n.visit(100, "/cart", 200)
				start := time.Now()
				n.visit(10, "/cart", 500)
				n.expect(t, 0, false)
				n.visit(600, "/cart", 500)
				n.expect(t, 0, true)
				if got := n.Failing()[0]; got.Percent != 100 || !got.Since.Equal(start) || n.reported.Load() != 1 {
					t.Errorf("got %+v in %d reports, want 100%% since %v in one", got, n.reported.Load(), start)
				}
				end(n)
				n.expect(t, 4*time.Second, false)
			})
		})
	}
}

func TestAbandonedRequestsAreAnOutageOnlyIfTheRootHangsToo(t *testing.T) {
	for root, hangs := range map[int32]bool{200: false, 504: true} {
		withNode(t, func(t *testing.T, n *node) {
			n.visit(100, "/cart", 200)
			n.root.Store(root)
			for range 30 {
				if n.recorder.Abandon(time.Now().Add(-15*time.Second), nil) {
					n.failed <- []swarm.ServiceID{"shop/web"}
				}
				time.Sleep(time.Second)
			}
			n.expect(t, 0, hangs)
		})
	}
}

func TestWithheldRouteIsRequestedButRaisesNoCondition(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.root.Store(500)
		reserved := []swarm.Route{{Name: "port only", Port: 80}}
		n.SetServices([]swarm.AssignedService{{ID: "shop/web", Routes: reserved, Backends: []swarm.Backend{{Task: "a", Entrance: "10.0.0.2"}}}})
		q := &observation.Query{Service: "shop/web", Task: "a", Routes: wire.RoutesDigest(reserved), Withheld: routes, Timeout: time.Second}
		if report, err := n.Observe(t.Context(), q); err != nil || len(report.Roots) != 1 || report.Roots[0].Status != 500 {
			t.Fatalf("got %+v, %v", report, err)
		}
		n.expect(t, time.Minute, false)
	})
}

func TestFailingRootIsReportedUntilItWorks(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.root.Store(500)
		q := &observation.Query{Service: "shop/web", Task: "b", Routes: wire.RoutesDigest(routes), Timeout: time.Second}
		if _, err := n.Observe(t.Context(), q); !errors.Is(err, errOutdated) {
			t.Fatalf("for an unknown task: %v", err)
		}
		n.deploy("b")
		if report, err := n.Observe(t.Context(), q); err != nil || report.Roots[0].Status != 500 {
			t.Fatalf("got %+v, %v", report, err)
		}
		n.expect(t, 20*time.Second, true)
		n.expect(t, time.Hour, true)
		n.root.Store(200)
		n.expect(t, 15*time.Second, false)
	})
}

func TestReportFollowsARenamedRoute(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.root.Store(500)
		n.visit(1, "/", 500)
		n.expect(t, time.Minute, true)
		renamed := []swarm.Route{{Name: "other", Port: 80, TLS: true}}
		n.SetServices([]swarm.AssignedService{{ID: "shop/web", Routes: renamed, Backends: []swarm.Backend{{Task: "a", Entrance: "10.0.0.2"}}}})
		n.expect(t, 5*time.Minute, true)
		n.root.Store(200)
		n.expect(t, time.Minute, false)
	})
}

func TestOneFailureOnAQuietSiteIsCheckedAgainstTheRoot(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.visit(100, "/broken", 500)
		n.expect(t, time.Minute, false)
		if requests := n.requests.Load(); requests > 10 {
			t.Errorf("a scanner caused %d requests for the root in 100 seconds", requests)
		}
		n.root.Store(500)
		n.visit(1, "/cart", 500)
		n.expect(t, 20*time.Second, true)
	})
}

func TestBaselineLeavesOutTheErrorsOfEarlierReplicas(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.visit(30, "/", 500)
		n.deploy("b")
		n.visit(2, "/", 200)
		report, err := n.Observe(t.Context(), &observation.Query{Service: "shop/web", Window: observation.MaxWindow, Baseline: true})
		if err != nil || report.Visitors != (swarm.ResponseCounts{Requests: 2}) {
			t.Errorf("got %+v, %v, want two successes", report, err)
		}
	})
}

func TestPublishedPortIsJudgedOnceItHasServedHTTP(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		observe := func(target uint16, status int32) []swarm.RootResponse {
			n.root.Store(status)
			n.SetServices([]swarm.AssignedService{{
				ID: "shop/web", Ports: []swarm.Port{{Published: 8080, Target: target}}, Backends: []swarm.Backend{{Task: "a"}},
			}})
			q := &observation.Query{Service: "shop/web", Task: "a", Routes: wire.RoutesDigest(nil), Timeout: time.Second}
			report, err := n.Observe(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			return report.Roots
		}
		if observe(5432, 200); n.requests.Load() > 0 {
			t.Error("a database got a request")
		}
		observe(80, 504)
		if len(observe(81, 502)) != 1 {
			t.Error("a wrong target was not requested after a slow response")
		}
		n.expect(t, time.Minute, false)
		if roots := observe(80, 500); roots[0].Atypical {
			t.Error("an error page was excused because the port has never worked")
		}
		observe(80, 200)
		if roots := observe(81, 502); len(roots) != 1 || roots[0].String() != "port 8080 returns 502 (refused)" {
			t.Errorf("with a wrong target: %v", roots)
		}
		n.expect(t, time.Minute, true)
	})
}

func TestOccasionalErrorsCauseNoReport(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		random := rand.New(rand.NewPCG(1, 2))
		n.visit(fewRequests, "/", 200)
		for range 20000 {
			status := 200
			if random.IntN(50) == 0 {
				status = 500
			}
			n.visit(1, "/", status)
		}
		n.visit(200, "/broken", 500)
		if n.reported.Load() != 0 || n.requests.Load() > 5 {
			t.Errorf("%d reports and %d requests for 400 errors, want none and hardly any", n.reported.Load(), n.requests.Load())
		}
	})
}

func TestBrokenQuietSiteIsStillReportedAfterRestarts(t *testing.T) {
	withNode(t, func(t *testing.T, before *node) {
		before.root.Store(500)
		before.visit(1, "/", 500)
		before.expect(t, 20*time.Second, true)

		n := &node{failed: make(chan []swarm.ServiceID)}
		n.Monitor = New(n, before.file, func() {})
		n.root.Store(500)
		go func() { _ = n.Run(t.Context()) }()
		n.expect(t, time.Minute, true)
		n.deploy("a")
		n.expect(t, 3*time.Second, true)

		n.SetServices([]swarm.AssignedService{{ID: "shop/web", Routes: routes}})
		n.expect(t, time.Minute, false)
		n.deploy("b")
		n.expect(t, 20*time.Second, true)
		n.root.Store(200)
		n.expect(t, 15*time.Second, false)
	})
}
