package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// awaitingBuild returns a healthy stack whose next commit needs the given build and a queued one.
func awaitingBuild(build swarm.Build) Snapshot {
	running := swarm.Rendered{Revision: "main@sha1:b81e004", Content: "sha256:old"}
	problem := &swarm.Problem{Kind: swarm.ProblemBuilding, Builds: []string{"web", "api"}}
	if build.State == swarm.BuildFailed {
		problem.Kind = swarm.ProblemBuildFailed
	}
	build.Services, build.Node = []swarm.ServiceID{"other/private", "shop/web"}, "n1"
	builds := map[string]swarm.Build{"web": build, "api": {State: swarm.BuildQueued, Services: []swarm.ServiceID{"shop/api"}}}
	return Snapshot{
		Nodes: []swarm.Node{{ID: "n1"}},
		Stacks: []swarm.StackRecord{{
			Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:77aa102", Content: "sha256:new", Unbuilt: true}, Problem: problem,
			Accepted: running, Healthy: running, Rollout: swarm.Rollout{ID: 1, To: running, Phase: swarm.PhaseHealthy},
		}},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return &swarm.Stack{}, true },
		Build:   func(id string) (swarm.Build, bool) { return builds[id], true },
	}
}

func TestStatusAndWaitShowTheBlockingBuild(t *testing.T) {
	for _, c := range []struct {
		build      swarm.Build
		sync       Sync
		kind, text string
	}{
		{swarm.Build{State: swarm.BuildQueued, Error: "no node can build"}, Building, "WAIT", "waiting to build web: no node can build"},
		{swarm.Build{State: swarm.BuildRunning, Step: "RUN make"}, Building, "ROLL", "building web on n1: RUN make"},
		{swarm.Build{State: swarm.BuildCopying}, Building, "ROLL", "copying the image of web to a second node"},
		{swarm.Build{State: swarm.BuildSucceeded}, Building, "ROLL", "waiting to build api"},
		{
			swarm.Build{State: swarm.BuildFailed, File: "Dockerfile", Line: 4, Step: "RUN make", Error: "exit code 2"},
			BuildFailed, "FAIL", "failed to build web: Dockerfile:4: RUN make: exit code 2",
		},
	} {
		snap := awaitingBuild(c.build)
		page := New(snap)
		shown := slices.ContainsFunc(page.Problems, func(p Problem) bool { return p.Kind == c.kind && p.Text == "77aa102 "+c.text })
		if !shown || page.Stacks[0].Sync != c.sync {
			t.Errorf("%s: sync %s, problems %+v", c.build.State, page.Stacks[0].Sync, page.Problems)
		}
		outcome, ended := snap.Judge(snap.Stacks[0], Goal{}, Progress{})
		if ended != (c.sync == BuildFailed) || ended && outcome.Code != CodeFailed || !strings.Contains(outcome.Text, c.text) {
			t.Errorf("%s: outcome %+v, ended = %t", c.build.State, outcome, ended)
		}
	}
}

func TestCommandsWaitOnlyForTheirOwnBuilds(t *testing.T) {
	for command, prepare := range map[string]func(*swarm.StackRecord){
		"scale":    func(*swarm.StackRecord) {},
		"redeploy": func(r *swarm.StackRecord) { r.Head.Revision = r.Accepted.Revision },
		"apply":    func(r *swarm.StackRecord) { r.Applied = &swarm.Applied{} },
		"preview":  func(r *swarm.StackRecord) { r.Preview = &swarm.Preview{} },
	} {
		snap := awaitingBuild(swarm.Build{State: swarm.BuildRunning})
		prepare(&snap.Stacks[0])
		if outcome, ended := snap.Judge(snap.Stacks[0], Goal{Accepted: true, After: 1}, Progress{}); ended != (command == "scale") {
			t.Errorf("%s: outcome %+v, ended = %t", command, outcome, ended)
		}
	}
}

func TestHistoryShowsNoBuildForARollback(t *testing.T) {
	one, two := swarm.Rendered{Revision: "one", Content: "one"}, swarm.Rendered{Revision: "two", Content: "two"}
	finished := map[string]int64{"one": 9, "two": 19}
	snap := Snapshot{
		Content: func(d swarm.Digest) (*swarm.Stack, bool) {
			return &swarm.Stack{Services: []swarm.Service{{Name: "web", BuildID: string(d)}}}, true
		},
		Build: func(id string) (swarm.Build, bool) {
			return swarm.Build{ID: id, Revision: swarm.Revision(id), State: swarm.BuildSucceeded, Finished: time.Unix(finished[id], 0)}, true
		},
	}
	for _, rollout := range snap.History(swarm.StackRecord{Name: "shop", History: []swarm.Ended{
		{ID: 3, To: one, Began: time.Unix(30, 0)}, {ID: 2, To: two, Began: time.Unix(20, 0)}, {ID: 1, To: one, Began: time.Unix(10, 0)},
	}}) {
		if slices.Contains(rollout.Built, "web") == (rollout.ID == 3) {
			t.Errorf("rollout %d built %q", rollout.ID, rollout.Built)
		}
	}
}

func TestScaleIgnoresTheFailedBuildOfARedeployment(t *testing.T) {
	snap := awaitingBuild(swarm.Build{State: swarm.BuildFailed})
	snap.Stacks[0].Head.Revision = snap.Stacks[0].Accepted.Revision
	goal := Goal{Accepted: true, After: 1, Services: []string{"web"}}
	if outcome, ended := snap.Judge(snap.Stacks[0], goal, Progress{}); !ended || outcome.Code != CodeHealthy {
		t.Errorf("outcome %+v, ended = %t", outcome, ended)
	}
}

func TestRestartIgnoresTheFailedBuildOfARedeployment(t *testing.T) {
	snap := awaitingBuild(swarm.Build{State: swarm.BuildFailed})
	snap.Stacks[0].Head.Revision = snap.Stacks[0].Accepted.Revision
	for ignore, want := range map[bool]int{true: CodeHealthy, false: CodeFailed} {
		goal := Goal{Accepted: true, After: 1, IgnoreBuilds: ignore}
		if outcome, ended := snap.Judge(snap.Stacks[0], goal, Progress{}); !ended || outcome.Code != want {
			t.Errorf("IgnoreBuilds = %t: outcome %+v, ended = %t", ignore, outcome, ended)
		}
	}
}

func TestStatusAndWaitShowAnApplyThatWasRefusedAfterItsBuild(t *testing.T) {
	snap := awaitingBuild(swarm.Build{State: swarm.BuildSucceeded})
	r := &snap.Stacks[0]
	r.Applied, r.Head = &swarm.Applied{By: "ana"}, swarm.Rendered{Revision: "applied@sha1:0fc7607"}
	r.Problem = &swarm.Problem{Kind: swarm.ProblemWaiting, Text: "the volume is taken"}
	if problems := New(snap).Problems; !slices.ContainsFunc(problems, func(p Problem) bool { return p.Text == "0fc7607 refused: the volume is taken" }) {
		t.Errorf("problems = %+v", problems)
	}
	if outcome, ended := snap.Judge(*r, Goal{Accepted: true}, Progress{}); !ended || outcome.Code != CodeRefused {
		t.Errorf("outcome %+v, ended = %t", outcome, ended)
	}
}
