package reconciler

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// site plays the leader's observer for a fake cluster, once a second.
type site struct {
	*cluster
	watches     []swarm.ResponseWatch
	lastFailure time.Time

	quietAfterFailure bool // no more visitors come
	overdue           bool // some of their requests wait

	// root and visit return the status of a request. bad is for how long a bad version has served, or negative.
	root, visit func(bad time.Duration) int
}

// fails returns the responses of a release that is fine after a warm-up.
func fails(status int, warmUp time.Duration) func(time.Duration) int {
	return func(bad time.Duration) int {
		if bad >= 0 && bad < warmUp {
			return status
		}
		return 200
	}
}

const forever = 24 * time.Hour

func newSite() *site {
	s := &site{cluster: newCluster("n1"), root: fails(0, 0)}
	s.responses = map[string]observation.Result{}
	s.check = func(_ *cluster, d swarm.Decision) { s.watches = d.Watch }
	return s
}

// deploy accepts a stack in which env=bad or port=81 marks the bad version, and runs until its rollout is over.
func (s *site) deploy(t *testing.T, text string, limit time.Duration) swarm.Rollout {
	t.Helper()
	stack := parseStack(t, text)
	for i := range stack.Services {
		stack.Services[i].Task.Manifest = swarm.Digest(stack.Services[i].Task.Image)
	}
	s.accept("v", stack)
	for end := s.now.Add(limit); s.now.Before(end) && !s.over(); {
		s.tick()
	}
	if s.problem != "" {
		t.Fatal(s.problem)
	}
	return s.record.Rollout
}

func (s *site) tick() {
	s.run(time.Second, nil)
	results := map[string]observation.Result{}
	for _, w := range s.watches {
		r := s.responses[w.Service]
		if r.Key != w.Key {
			r = observation.Result{Key: w.Key, Began: s.now, CountedFrom: s.now}
		}
		r.At, r.Roots = s.now, []swarm.RootResponse{{Route: w.Service, URL: "shop/", Status: s.root(s.badFor(w.Task))}}
		if r.Roots[0].Status == 504 {
			r.Roots[0].Error = "no response in time"
		}
		if w.OldTask != "" {
			r.OldRoots = []swarm.RootResponse{{Route: w.Service, URL: "shop/", Status: s.root(s.badFor(w.OldTask))}}
		}
		for range number(s.visit != nil && (!s.quietAfterFailure || s.lastFailure.IsZero())) * (5 + 95*number(w.Baseline)) {
			request := swarm.ResponseCounts{Requests: 1, Failed: number(s.visit(s.badFor(w.Task)) >= 500)}
			if request.Failed > 0 {
				s.lastFailure = s.now
			}
			if r.Visitors = r.Visitors.Plus(request); s.now.Sub(r.Began) > w.WarmUp {
				r.Warm = r.Warm.Plus(request)
			}
		}
		r.Ongoing, r.Overdue = s.now.Sub(s.lastFailure) < observation.OngoingWindow, s.overdue
		results[w.Service] = r
	}
	s.responses = results
	s.settle()
}

func (s *site) badFor(id swarm.TaskID) time.Duration {
	own := s.tasks[id]
	if r := s.record.Rollout; r.Phase == swarm.PhaseProgressing && s.contents[r.To.Content] != nil {
		if web, _ := s.contents[r.To.Content].Service("web"); len(web.Routes) > 0 && web.Routes[0].Port == 81 {
			return s.now.Sub(r.Began)
		}
	}
	for _, t := range s.tasks {
		if (t == own || t.Service != own.Service) && t.Status.State == swarm.TaskHealthy && strings.HasPrefix(s.specs[t.Spec].Env["V"], "bad") {
			return s.now.Sub(t.Status.Healthy)
		}
	}
	return -1
}

func TestReleaseIsComparedWithTheServiceBeforeIt(t *testing.T) {
	const web = "web image=web:1 port=80 "
	always := func(status int) func(time.Duration) int { return func(time.Duration) int { return status } }
	for name, c := range map[string]struct {
		from, to    string
		root, visit func(time.Duration) int
		want        swarm.Phase
		seconds     int // until the verdict, give or take a few
		why         string
	}{
		"a good release takes no longer": {want: swarm.PhaseHealthy, seconds: 5},
		"the root fails":                 {root: fails(500, forever), seconds: 30, why: "web: shop/ returns 500, against 200 before the change"},
		"only visitors' URLs fail":       {visit: fails(500, forever), seconds: 30, why: "against 0 of 100 before the change"},
		"a warm-up":                      {root: fails(500, 25*time.Second), visit: fails(500, 25*time.Second), want: swarm.PhaseHealthy, seconds: 39},
		"a slow start":                   {root: fails(502, 100*time.Second), want: swarm.PhaseHealthy, seconds: 100},
		"no start":                       {root: fails(502, forever), seconds: 120},
		"a new image migrates":           {to: "web image=web:2 port=80 env=bad", root: fails(503, 9*time.Minute), want: swarm.PhaseHealthy, seconds: 540},
		"a new image fails":              {to: "web image=web:2 port=80 env=bad", root: fails(500, forever), seconds: 30},
		"monitor extends the warm-up":    {to: web + "env=bad monitor=1m", root: fails(500, 50*time.Second), want: swarm.PhaseHealthy, seconds: 60},
		"a wrong port":                   {to: "web image=web:1 port=81", root: fails(502, forever), seconds: 5},
		"a rename":                       {to: "app image=web:1 port=80 env=bad", root: fails(500, forever), seconds: 30},
		"a change to the database":       {from: web + "\ndb group=data", to: web + "\ndb group=data env=bad", root: fails(500, forever), seconds: 30},
		"a new database image migrates": {
			from: web + "\ndb image=db:1 volume=data", to: web + "\ndb image=db:2 volume=data env=bad",
			root: fails(500, 3*time.Minute), want: swarm.PhaseHealthy, seconds: 180,
		},
		"a new service":        {from: "db", to: "db\n" + web + "env=bad", root: fails(500, forever), seconds: 30, why: "if that is intended"},
		"a new port":           {from: "web", to: "web publish=80 env=bad", root: fails(500, forever), seconds: 30, why: "if that is intended"},
		"a published port":     {from: "web publish=80", to: "web publish=80 env=bad", root: fails(500, forever), seconds: 30, why: "before the change"},
		"a renamed port owner": {from: "web publish=80", to: "app publish=80 env=bad", root: fails(500, forever), seconds: 30, why: "before the change"},
		"an unusual port":      {from: "web publish=2368", to: "web publish=2368 env=bad", root: fails(500, forever), seconds: 30, why: "before the change"},
		"a database's port":    {from: "web publish=6379", to: "web publish=6379 env=bad", root: fails(500, forever), want: swarm.PhaseHealthy, seconds: 5},
		"a database's image": {
			from: "web image=redis:7 publish=7000", to: "web image=redis:7 publish=7000 env=bad",
			root: fails(500, forever), want: swarm.PhaseHealthy, seconds: 5,
		},
		"a port without HTTP": {from: "web publish=80", to: "web publish=80 env=bad", root: always(502), want: swarm.PhaseHealthy, seconds: 5},
		"it was slow before":  {root: func(bad time.Duration) int { return 500 + 4*number(bad < 0) }, seconds: 30, why: "against a slow response"},
		"it stays slow":       {root: always(504), want: swarm.PhaseHealthy, seconds: 30},
		"it failed before":    {root: always(500), visit: always(500), want: swarm.PhaseHealthy, seconds: 30, why: "still fail"},
		"opted out":           {to: web + "env=bad rollback_on_errors=false", root: fails(500, forever), want: swarm.PhaseHealthy, seconds: 5},
		"continue":            {to: web + "env=bad on_failure=continue", root: fails(500, forever), want: swarm.PhaseHealthy, seconds: 30, why: "tolerated"},
		"old replicas stay":   {from: web + "replicas=3", to: web + "replicas=3 env=bad", root: fails(500, forever), seconds: 30, why: "on the old version"},
		"start-first":         {to: web + "env=bad order=start-first", root: fails(500, forever), seconds: 30, why: "on the old version"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite()
			s.deploy(t, cmp.Or(c.from, web), time.Hour)
			if s.visit = c.visit; c.root != nil {
				s.root = c.root
			}
			r, want := s.deploy(t, cmp.Or(c.to, web+"env=bad"), time.Hour), cmp.Or(c.want, swarm.PhaseRolledBack)
			took := int(cmp.Or(r.Turned, r.Over).Sub(r.Began).Seconds())
			if r.Phase != want || took < c.seconds || took > c.seconds+3 || !strings.Contains(r.Why, c.why) {
				t.Errorf("%s after %d s: %s\nwant %s after %d s: %s\n%s", r.Phase, took, r.Why, want, c.seconds, c.why, &s.out)
			}
			if quarantined := len(s.record.Quarantine) > 0; quarantined != (want == swarm.PhaseRolledBack) {
				t.Errorf("quarantined = %t", quarantined)
			}
		})
	}
}

func TestCommitIsRetriedWhenAnOutageThatRolledItBackEnds(t *testing.T) {
	s, outage := newSite(), false
	s.deploy(t, "web port=80", time.Hour)
	s.root = func(bad time.Duration) int {
		outage = outage || bad >= 0
		return 200 + 300*number(outage)
	}
	s.nodes["n1"].Description.FailingRoutes = []swarm.FailingRoute{{Service: "shop/web"}}
	r := s.deploy(t, "web port=80 env=bad", time.Hour)
	if r.Phase != swarm.PhaseRolledBack || !strings.Contains(r.Why, "the cause is elsewhere") || len(s.record.Quarantine) > 0 {
		t.Fatalf("want a rollback without quarantine:\n%s", &s.out)
	}
	for range 600 {
		s.tick()
	}
	if s.record.Rollout.ID != r.ID {
		t.Fatalf("retried during the outage:\n%s", &s.out)
	}
	s.root, s.nodes["n1"].Description.FailingRoutes = fails(0, 0), nil
	for range 20 {
		s.tick()
	}
	if s.record.Healthy.Content != r.To.Content {
		t.Errorf("not deployed after the outage:\n%s", &s.out)
	}
}

func TestErrorsThatOutlastTheRollbackOfAMigrationQuarantineItsCommit(t *testing.T) {
	for name, bad := range map[string]string{
		"pre_start":       "web port=80 env=bad pre_start=migrate:1",
		"awaited service": "migrate reversible=true\nweb port=80 env=bad depends=migrate:completed",
	} {
		t.Run(name, func(t *testing.T) {
			s, damaged := newSite(), false
			s.deploy(t, "web port=80", time.Hour)
			s.root = func(bad time.Duration) int {
				damaged = damaged || bad >= 0
				return 200 + 300*number(damaged)
			}
			r := s.deploy(t, bad, time.Hour)
			if r.Phase != swarm.PhaseRolledBack || !strings.Contains(r.Why, "did not undo the migration") || len(s.record.Quarantine) == 0 {
				t.Fatalf("want a rollback with quarantine:\n%s", &s.out)
			}
			s.root = fails(0, 0) // the data is restored
			for range 600 {
				s.tick()
			}
			if s.record.Rollout.ID != r.ID {
				t.Errorf("the migration ran again:\n%s", &s.out)
			}
		})
	}
}

func TestMigrationThatBreaksBothVersionsFailsItsCommit(t *testing.T) {
	const web = "web port=80 replicas=2 checked order=start-first "
	s := newSite()
	s.deploy(t, web, time.Hour)
	s.visit = func(time.Duration) int { return 200 + 300*number(len(s.record.Rollout.PreStart) > 0) }
	watch := s.check
	s.check = func(c *cluster, d swarm.Decision) {
		watch(c, d)
		for _, a := range c.record.Rollout.Analyses {
			alike := swarm.RequestCounts{Requests: 50, Failed: 16}
			c.traffic = map[string]swarm.TrafficReport{"web": {Analysis: a.ID, Traffic: swarm.Traffic{New: alike, Old: alike, Expected: 16 * swarm.ShareScale}}}
		}
	}
	r := s.deploy(t, web+"env=2 pre_start=migrate:1", time.Hour)
	if r.Phase != swarm.PhaseRolledBack || !strings.Contains(r.Why, "did not undo the migration web.pre_start[0]") || len(s.record.Quarantine) == 0 {
		t.Errorf("want a rollback with quarantine:\n%s", &s.out)
	}
}

func TestAPauseInTheErrorsDoesNotClearAMigration(t *testing.T) {
	s := newSite()
	s.deploy(t, "web port=80", time.Hour)
	s.visit, s.quietAfterFailure = fails(500, forever), true
	s.deploy(t, "web port=80 env=bad pre_start=migrate:1", 25*time.Second)
	s.quietAfterFailure = false
	for range 60 {
		s.tick()
	}
	if s.record.Rollout.Phase != swarm.PhaseRolledBack {
		t.Errorf("want a rollback:\n%s", &s.out)
	}
}

func TestRollbackAfterACrashIsVerifiedToo(t *testing.T) {
	for outage, wantQuarantine := range map[time.Duration]bool{20 * time.Second: true, forever: false} {
		s := newSite()
		s.deploy(t, "web port=80", time.Hour)
		s.acts = append(s.acts, parseAct(t, "web:2: dies after 2s exit 3"))
		s.root = func(time.Duration) int {
			turned := s.record.Rollout.Turned
			return 200 + 300*number(!turned.IsZero() && s.now.Sub(turned) < outage)
		}
		r := s.deploy(t, "web port=80 image=web:2", time.Hour)
		quarantined, blamed := len(s.record.Quarantine) > 0, !strings.Contains(r.Why, "the cause is elsewhere")
		if r.Phase != swarm.PhaseRolledBack || r.Over.Sub(r.Turned) < 20*time.Second || quarantined != wantQuarantine || blamed != quarantined {
			t.Errorf("with errors for %s after the rollback, want quarantine = %t:\n%s", outage, wantQuarantine, &s.out)
		}
	}
}

func TestNewLeaderKeepsTheBaseline(t *testing.T) {
	s := newSite()
	s.root = fails(500, forever)
	s.deploy(t, "web port=80", time.Hour)
	s.deploy(t, "web port=80 env=bad", 20*time.Second)
	clear(s.responses) // only the old leader had them
	for end := s.now.Add(time.Minute); !s.over() && s.now.Before(end); {
		s.tick()
	}
	if r := s.record.Rollout; r.Phase != swarm.PhaseRolledBack || !strings.Contains(r.Why, "against 200 before the change") {
		t.Errorf("want a rollback:\n%s", &s.out)
	}
}

func TestSecondBadCommitIsComparedWithTheLastGoodOne(t *testing.T) {
	s := newSite()
	s.root = fails(500, forever)
	s.deploy(t, "web port=80", time.Hour)
	s.deploy(t, "web port=80 env=bad", 15*time.Second)
	if r := s.deploy(t, "web port=80 env=bad2", time.Hour); r.Phase != swarm.PhaseRolledBack {
		t.Errorf("want a rollback:\n%s", &s.out)
	}
}

func TestFirstDeploymentFailsUntilItServes(t *testing.T) {
	s := newSite()
	s.root, s.nodes["n1"].Description.FailingRoutes = fails(500, 2*time.Minute), []swarm.FailingRoute{{Service: "shop/web"}}
	s.deploy(t, "web port=80 env=bad", time.Hour)
	for range 120 {
		if s.tick(); s.record.Rollout.Phase != swarm.PhaseFailed {
			t.Fatalf("want it to stay failed:\n%s", &s.out)
		}
	}
	s.nodes["n1"].Description.FailingRoutes = nil
	for range 10 {
		s.tick()
	}
	if s.record.Rollout.Phase != swarm.PhaseHealthy {
		t.Errorf("want it to recover:\n%s", &s.out)
	}
}

func TestStackThatWasNeverHealthyKeepsTheVersionThatServes(t *testing.T) {
	const web = "web image=web:1 port=80 order=start-first "
	s := newSite()
	s.root, s.acts = fails(500, forever), []act{parseAct(t, "crash:1: dies after 1s exit 1")}
	servesOnlyGood := func(when string) {
		t.Helper()
		for range 120 {
			s.tick()
		}
		var versions []string
		for _, task := range s.tasks {
			if task.Service.Name() == "web" && task.Status.State.Live() {
				versions = append(versions, s.specs[task.Spec].Env["V"])
			}
		}
		if len(versions) != 1 || versions[0] != "good" || s.record.Rollout.Phase != swarm.PhaseFailed {
			t.Fatalf("%s, web runs %q:\n%s", when, versions, &s.out)
		}
	}
	s.deploy(t, web+"env=good\nworker image=crash:1", time.Hour)
	s.deploy(t, web+"env=bad\nworker image=crash:1", time.Hour)
	servesOnlyGood("while the worker crashes")

	id := s.deploy(t, web+"env=bad\nworker image=worker:1", time.Hour).ID
	servesOnlyGood("after the worker's repair")
	if s.record.Rollout.ID != id || len(s.record.Quarantine) != 1 {
		t.Errorf("want the bad version quarantined:\n%s", &s.out)
	}
}

func TestBackgroundErrorsCauseNoRollback(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for _, rate := range []float64{0.02, 0.2} {
		for range 50 {
			s := newSite()
			s.visit = func(time.Duration) int { return 200 + 300*number(random.Float64() < rate) }
			s.deploy(t, "web port=80", time.Hour)
			if r := s.deploy(t, "web port=80 env=2", time.Hour); r.Phase != swarm.PhaseHealthy {
				t.Fatalf("at an error rate of %v: %s: %s", rate, r.Phase, r.Why)
			}
		}
	}
}

func TestFewFailedRequestsHoldARolloutOnlyBriefly(t *testing.T) {
	s := newSite()
	s.deploy(t, "web port=80", time.Hour)
	s.visit = func(bad time.Duration) int {
		if bad < 0 {
			return 200
		}
		s.visit = func(time.Duration) int { return 200 }
		return 500
	}
	s.quietAfterFailure = true
	if r := s.deploy(t, "web port=80 env=bad", time.Hour); r.Phase != swarm.PhaseHealthy || r.Over.Sub(r.Began) > 20*time.Second {
		t.Errorf("want it to continue once the failures have ended:\n%s", &s.out)
	}
}

func TestRestartWaitsForTheRootButNeverFailsOnIt(t *testing.T) {
	s := newSite()
	s.deploy(t, "web port=80 env=bad", time.Hour)
	s.root, s.record.Generation = fails(500, forever), map[string]uint64{"web": 1}
	for s.tick(); !s.over(); {
		s.tick()
	}
	if r := s.record.Rollout; r.Phase != swarm.PhaseHealthy || r.Over.Sub(r.Began) < defaultWarmUp {
		t.Errorf("want it to leave the nodes time to report the errors:\n%s", &s.out)
	}
}

func TestMovedPortIsComparedWithItsFormerNumber(t *testing.T) {
	port := func(name string, status int) swarm.RootResponse {
		return swarm.RootResponse{Route: name, URL: name, Status: status}
	}
	before, broken := swarm.Responses{Roots: []swarm.RootResponse{port("port 8080", 200)}}, port("port 8081", 500)
	if _, worked := workingRoot(withMovedPort(before, []swarm.RootResponse{broken}).Roots, broken); !worked {
		t.Error("a moved port has no baseline")
	}
	if _, worked := workingRoot(withMovedPort(before, []swarm.RootResponse{before.Roots[0], broken}).Roots, broken); worked {
		t.Error("an added port is compared with another one")
	}
}

func TestOverdueRequestsHoldARolloutUntilTheyFailOrEnd(t *testing.T) {
	for status, want := range map[int]swarm.Phase{200: swarm.PhaseHealthy, 500: swarm.PhaseRolledBack} {
		s := newSite()
		s.visit = fails(0, 0)
		s.deploy(t, "web port=80", time.Hour)
		s.overdue = true
		if r := s.deploy(t, "web port=80 env=bad", 10*time.Second); r.Phase != swarm.PhaseProgressing {
			t.Fatalf("want it to wait:\n%s", &s.out)
		}
		for s.overdue, s.visit = false, fails(status, forever); !s.over(); {
			s.tick()
		}
		if s.record.Rollout.Phase != want {
			t.Errorf("with status %d, want %s:\n%s", status, want, &s.out)
		}
	}
}
