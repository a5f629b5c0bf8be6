package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFailingRequestsAreExplainedAndColorTheirRoute(t *testing.T) {
	now := time.Date(2026, 6, 1, 12, 30, 0, 0, time.UTC)
	rendered := swarm.Rendered{Content: "sha256:1", Revision: "main@sha1:77aa10200000"}
	const began = ". This began at 2026-06-01 12:28:00 UTC, 3m after the rollout of 77aa102"
	const accessLog = "gitswarm logs --access shop/web --since 10m --grep ' (499|5[0-9][0-9]) '"
	for _, c := range []struct {
		report        swarm.FailingRoute
		text, command string
		runtime       Runtime
	}{
		{swarm.FailingRoute{Percent: 20}, "web: 20% of requests fail", accessLog, RuntimeDegraded},
		{swarm.FailingRoute{Percent: 100}, "web: 100% of requests fail", accessLog, RuntimeDown},
		{swarm.FailingRoute{Root: swarm.RootResponse{URL: "shop/", Status: 500}}, "web: shop/ returns 500", "gitswarm logs shop/web", RuntimeDown},
		{swarm.FailingRoute{}, "web: requests failed until a moment ago", "gitswarm logs shop/web", RuntimeDegraded},
	} {
		c.report.Service, c.report.Route, c.report.Since = "shop/web", "site", now.Add(-2*time.Minute)
		s := Snapshot{
			Now:   now,
			Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{FailingRoutes: []swarm.FailingRoute{c.report}}}},
			Stacks: []swarm.StackRecord{{
				Name: "shop", Accepted: rendered, Healthy: rendered,
				History: []swarm.Ended{{To: rendered, Began: now.Add(-6 * time.Minute), Over: now.Add(-5 * time.Minute)}},
			}},
			Content: func(swarm.Digest) (*swarm.Stack, bool) {
				return &swarm.Stack{Services: []swarm.Service{{Name: "web", Replicas: 1}}}, true
			},
		}
		if got := s.failingRequestProblems(); len(got) != 1 || got[0].Text != c.text+began || got[0].Action.command != c.command {
			t.Errorf("got %+v\nwant %q and %q", got, c.text+began, c.command)
		}
		service := Resource{Runtime: RuntimeHealthy}
		for route, want := range map[string]Runtime{"site": c.runtime, "other": RuntimeHealthy} {
			if got := s.routeResource("shop/web", swarm.Route{Name: route}, service).Runtime; got != want {
				t.Errorf("%s: route %s is %s, want %s", c.text, route, got, want)
			}
		}
	}
}

func TestWaitDoesNotRepeatTheWarmUpOfARollout(t *testing.T) {
	now := time.Now()
	over, stillFailed := now.Add(-time.Second), []swarm.Verification{{Service: "web", FailingSince: now.Add(-time.Second)}}
	for name, c := range map[string]struct {
		rollout swarm.Rollout
		since   time.Time
		final   bool
	}{
		"the errors outlasted a commit": {swarm.Rollout{Over: over, Verifications: stillFailed}, now.Add(-30 * time.Second), true},
		"the errors returned":           {swarm.Rollout{Over: over, Verifications: stillFailed}, now, false},
		"a restart":                     {swarm.Rollout{Over: over, Verifications: stillFailed, Operator: "restart"}, now.Add(-time.Hour), false},
		"the rollout saw no errors":     {swarm.Rollout{Over: over}, now.Add(-30 * time.Second), false},
	} {
		failing := swarm.NodeDescription{FailingRoutes: []swarm.FailingRoute{{Service: "shop/web", Percent: 100, Since: c.since}}}
		s := Snapshot{Now: now, Nodes: []swarm.Node{{State: swarm.NodeReady, Description: failing}}}
		if _, final := s.failsRequests(swarm.StackRecord{Name: "shop", Rollout: c.rollout}, swarm.Service{Name: "web"}); final != c.final {
			t.Errorf("%s: final is %t", name, final)
		}
	}
}

func TestRollbackOnErrorsDecidesWhetherFailingRequestsHoldAWait(t *testing.T) {
	failing := swarm.NodeDescription{FailingRoutes: []swarm.FailingRoute{{Service: "shop/web", Percent: 100}}}
	for _, c := range []struct {
		cluster bool
		service *bool
		want    bool
	}{{true, nil, true}, {false, nil, false}, {true, new(false), false}, {false, new(true), true}} {
		s := Snapshot{Nodes: []swarm.Node{{State: swarm.NodeReady, Description: failing}}, acceptsErrors: !c.cluster}
		service := swarm.Service{Name: "web", Routes: []swarm.Route{{}}, RollbackOnErrors: c.service}
		if cause, _ := s.failsRequests(swarm.StackRecord{Name: "shop"}, service); cause != "" != c.want {
			t.Errorf("%+v: got %q", c, cause)
		}
	}
}
