package manager

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// imageWith pushes an image with the given configuration under a reference such as "db:1".
func (s *site) imageWith(reference string, config v1.Config) {
	s.Helper()
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64", Config: config})
	must(s.T, err)
	ref, err := name.ParseReference(s.registry + "/" + reference)
	must(s.T, err)
	must(s.T, remote.Write(ref, image))
}

// planIn returns the plan that a request needs approval for, and checks that its message has the words.
func (s *site) planIn(err error, words string) string {
	s.Helper()
	failed, ok := errors.AsType[*failure.Failure](err)
	if !ok || failed.Code != control.CodeNotApproved || !strings.Contains(failed.Detail, words) {
		s.Fatalf("got %v, want a request for approval with %q", err, words)
	}
	return regexp.MustCompile(`gitswarm approve (p-\w+)`).FindStringSubmatch(failed.Detail)[1]
}

// asks waits until a stack needs approval for a reason that has the words, and returns the plan.
func (s *site) asks(stack swarm.StackName, words string) (plan string) {
	s.Helper()
	s.until(string(stack)+" needs approval: "+words, func(v *store.View) bool {
		record, _ := v.Stack(stack)
		if p := record.Problem; p != nil && p.Kind == swarm.ProblemApproval && strings.Contains(p.Text, words) {
			plan = p.Plan
		}
		return plan != ""
	})
	return plan
}

func (s *site) approve(plan string) {
	s.Helper()
	_, err := s.manager.Approve(s.Context(), plan, "ana")
	must(s.T, err)
}

// settlesOn waits until a stack is healthy with the given mount.
func (s *site) settlesOn(stack swarm.StackName, source string) {
	s.Helper()
	s.until(string(stack)+" runs on "+source, func(v *store.View) bool {
		r, _ := v.Stack(stack)
		return r.Rollout.Phase == swarm.PhaseHealthy && r.Healthy.Content == r.Accepted.Content && s.spec(r).Mounts[0].Source == source
	})
}

func TestRollbackAndRetryAcrossVolumesNeedApproval(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(database("former"))
	s.healthy("shop")
	s.push(database("latter"))
	s.approve(s.asks("shop", "shop/former"))
	s.settlesOn("shop", "latter")

	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	plan := s.planIn(err, "shop/latter")
	s.settlesOn("shop", "latter")
	s.approve(plan)
	s.settlesOn("shop", "former")
	_, err = s.manager.Approve(t.Context(), plan, "ana")
	s.refuses(err, "no plan with this ID")

	s.approve(s.planIn(s.manager.Retry(t.Context(), "shop", "ana"), "shop/former"))
	s.settlesOn("shop", "latter")
}

func TestApprovalCoversOnlyTheVolumesThatItsMessageNamed(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(database("first"))
	s.healthy("shop")
	s.push(database("second"))
	s.approve(s.asks("shop", "shop/first"))
	s.settlesOn("shop", "second")
	s.push(database("third"))
	plan := s.asks("shop", "shop/second")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	s.approve(s.planIn(err, "shop/second"))
	s.settlesOn("shop", "first")

	_, err = s.manager.Approve(t.Context(), plan, "ana")
	s.approve(s.planIn(err, "remains in volume shop/first"))
	s.settlesOn("shop", "third")
}

func TestVariableThatHidesDataNeedsApproval(t *testing.T) {
	for kind, c := range map[string]struct{ first, second, named string }{
		"volume":         {"./postgres", "./data", "volume shop/"},
		"host directory": {"/srv/postgres", "/srv/data", "host directory /srv/postgres"},
	} {
		t.Run(kind, func(t *testing.T) {
			s := newSite(t)
			s.image("1")
			s.setVariable("LOCATION", c.first)
			s.pushWeb("1", "    volumes: [\"${LOCATION}:/data\"]\n")
			before := s.healthy("shop").Accepted
			s.setVariable("LOCATION", c.second)
			if s.asks("shop", c.named); s.record("shop").Accepted != before {
				t.Errorf("%s was deployed", c.second)
			}
		})
	}
}

func TestCommandsStartNoContainerAgainstPolicy(t *testing.T) {
	s := siteWithSettings(t)
	grant := swarm.Grant{Stack: "shop", Rule: "privileged"}
	s.changeSettings(control.Change{Grant: &grant})
	s.pushWeb("1", "    privileged: true\n")
	s.healthy("shop")
	s.changeSettings(control.Change{Revoke: &grant})

	ctx, remedy := t.Context(), "gitswarm policy grant shop/web privileged"
	s.refuses(s.manager.Restart(ctx, "shop", nil, "ana"), remedy)
	s.refuses(s.manager.Scale(ctx, "shop", map[string]int{"web": 2}, "ana"), remedy)
	_, err := s.manager.StartRun(ctx, control.RunOrder{Service: "shop/web"}, "ana")
	s.refuses(err, remedy)
	must(t, s.manager.SetStopped(ctx, "shop", true, "ana"))
	s.refuses(s.manager.SetStopped(ctx, "shop", false, "ana"), remedy)

	s.pushWeb("1", "")
	must(t, s.manager.SetStopped(ctx, "shop", false, "ana"))
	s.healthy("shop")
	_, err = s.manager.Rollback(ctx, "shop", "", "ana")
	s.refuses(err, remedy)
}

// monitored is a service whose rollout lasts until failNextTask ends it.
func monitored(image, more string) map[string]string {
	return map[string]string{"shop/compose.yaml": strings.Replace(web(image, more), "monitor: 0s", "monitor: 1h", 1)}
}

func (s *site) runsImageWithPassword(tag, password string) {
	s.Helper()
	if image := s.spec(s.runsWithPassword(password)).Image; !strings.HasSuffix(image, ":"+tag) {
		s.Fatalf("%s runs, want tag %s", image, tag)
	}
}

func TestVariableReachesTheRevisionThatRuns(t *testing.T) {
	for name, block := range map[string]func(*site){
		"rolled back": func(s *site) { s.pushFailing("shop", monitored("2", withPassword)) },
		"refused":     func(s *site) { s.pushWeb("2", withPassword+"    privileged: true\n") },
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithVariables(t)
			block(s)
			for _, password := range []string{"second", "third"} {
				s.setVariable("PASSWORD", password)
				s.runsImageWithPassword("1", password)
			}
			s.setVariable("UNUSED", "value")
			if r := s.record("shop"); r.Problem == nil || r.Head.Revision == r.Accepted.Revision {
				t.Errorf("the newest commit is no longer blocked: %+v", r)
			}
		})
	}
}

func TestVariableReachesAStackThatGitNoLongerHas(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"removal waits":  {"shop/compose.yaml": ""},
		"rename refused": {"shop/compose.yaml": "", "store/compose.yaml": web("1", "    privileged: true\nx-gitswarm: {was: shop}\n")},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithVariables(t)
			s.pushAndSync(files)
			before := s.record("shop").Problem
			s.setVariable("PASSWORD", "second")
			if r := s.runsWithPassword("second"); before != nil && (r.Problem == nil || r.Problem.Plan != before.Plan) {
				t.Errorf("the problem %+v became %+v", before, r.Problem)
			}
		})
	}
}

func TestHostDirectoryStaysWithARenamedService(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("n2", "n3")
	service := func(name string) string {
		return strings.Replace(web("1", "    volumes: [/srv/db:/data]\n"), "  web:", "  "+name+":", 1)
	}
	nodeOf := func(id swarm.ServiceID) swarm.NodeID {
		tasks := s.config.Store.View().Tasks(id.Stack())
		return tasks[slices.IndexFunc(tasks, func(t swarm.Task) bool { return t.Service == id })].Node
	}
	s.push(map[string]string{"shop/compose.yaml": service("db"), "data/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("data")
	home := nodeOf("shop/db")
	s.pushAndSync(map[string]string{"shop/compose.yaml": service("postgres")})
	if s.healthy("shop"); nodeOf("shop/postgres") != home {
		t.Errorf("the service left its directory on %s for %s", home, nodeOf("shop/postgres"))
	}

	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "data/compose.yaml": service("postgres")})
	s.approve(s.asks("data", "services are removed within a day"))
	if s.healthy("data"); nodeOf("data/postgres") != home {
		t.Errorf("in another stack, the service left its directory on %s for %s", home, nodeOf("data/postgres"))
	}

	elsewhere := strings.Replace(service("postgres"), "deploy: {", "deploy: {placement: {constraints: [node.id != "+string(home)+"]}, ", 1)
	s.push(map[string]string{"shop/compose.yaml": elsewhere, "data/compose.yaml": web("1", "")})
	s.asks("shop", "which has the data of data/postgres in the host directory /srv/db")
}

func TestFailedCommitIsRetriedForAVariableThatOnlyItUses(t *testing.T) {
	s := siteWithVariables(t)
	failed := s.pushFailing("shop", monitored("2", withPassword+"    command: [\"${ARGUMENT:-}\"]\n")).Accepted
	s.setVariable("ARGUMENT", "value")
	if r := s.record("shop"); r.Problem != nil || r.Accepted.Revision != failed.Revision || r.Accepted.Content == failed.Content {
		t.Errorf("the commit was not tried again: %+v", r)
	}
}

func TestVariableKeepsScale(t *testing.T) {
	s := siteWithVariables(t)
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 3}, "ana"))
	s.setVariable("PASSWORD", "second")
	if r := s.runsWithPassword("second"); r.Scale["web"] != 3 {
		t.Errorf("scale = %v", r.Scale)
	}
}

func TestUndoingARollbackLeavesNoHold(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.pushWeb("1", "")
	s.healthy("shop")
	s.pushWeb("1", "    environment: {LEVEL: debug}\n")
	newest := s.healthy("shop").Accepted
	for _, to := range []swarm.Revision{"", newest.Revision} {
		_, err := s.manager.Rollback(t.Context(), "shop", to, "ana")
		must(t, err)
		s.until("the rollback has ended", func(v *store.View) bool {
			r, _ := v.Stack("shop")
			return r.Healthy.Content == r.Accepted.Content && r.Rollout.Phase == swarm.PhaseHealthy
		})
	}
	if r := s.record("shop"); r.Accepted.Content != newest.Content || r.Problem != nil || len(r.Quarantine) > 0 {
		t.Errorf("got %s with problem %+v and quarantine %+v, want the newest commit without a hold", r.Accepted.Revision, r.Problem, r.Quarantine)
	}
}

func TestCommitAfterFailedPullKeepsTheImageThatRuns(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.pushWeb("1", "")
	good := s.spec(s.healthy("shop")).Manifest
	s.push(monitored("1", "")) // replaces no container
	s.synced()
	s.healthy("shop")
	s.imageWith("web:1", v1.Config{Cmd: []string{"false"}})
	must(t, s.manager.Redeploy(t.Context(), "shop", nil, true, "ana"))
	s.failNextTask("shop", swarm.PhaseRolledBack)

	s.pushWeb("1", "    environment: {LEVEL: debug}\n")
	if got := s.spec(s.healthy("shop")).Manifest; got != good {
		t.Errorf("the commit runs %s, want %s", got, good)
	}
}

func TestPullAfterARollbackReachesTheRevisionThatRuns(t *testing.T) {
	s := siteWithVariables(t)
	old := s.spec(s.record("shop")).Manifest
	s.pushFailing("shop", monitored("2", withPassword))
	s.imageWith("web:1", v1.Config{Cmd: []string{"patched"}})
	must(t, s.manager.Redeploy(t.Context(), "shop", nil, true, "ana"))
	s.runsImageWithPassword("1", "first")
	if r := s.record("shop"); s.spec(r).Manifest == old || r.Problem == nil {
		t.Errorf("the old image runs, or the failed commit is no longer blocked: %+v", r)
	}
}

// withDatabase returns a stack with a web server, and with a database if its volume is given.
func withDatabase(volume string) string {
	if volume == "" {
		return web("1", "")
	}
	return web("1", "  db: {image: REGISTRY/db:1, volumes: [pg:/data], deploy: {update_config: {monitor: 0s}}}\nvolumes: {pg: "+volume+"}\n")
}

const shopVolume = "{external: true, name: shop/pg}"

func siteWithDatabase(t *testing.T) *site {
	s := newSite(t)
	s.image("1")
	s.imageWith("db:1", v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	s.push(map[string]string{"shop/compose.yaml": withDatabase("{}"), "data/compose.yaml": withDatabase("")})
	s.healthy("shop")
	s.healthy("data")
	return s
}

func TestDatabaseMovesToAnotherStackUnderOneApproval(t *testing.T) {
	s := siteWithDatabase(t)
	s.agentMu.Lock()
	s.observe = func(v *store.View) {
		var servers []swarm.TaskID
		for _, task := range v.AllTasks() {
			if task.Service.Name() == "db" && task.Status.State.Live() {
				servers = append(servers, task.ID)
			}
		}
		if len(servers) > 1 {
			t.Errorf("%v are live at once", servers)
		}
	}
	s.agentMu.Unlock()
	move := map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": withDatabase(shopVolume)}
	s.pullRequest("move", move)
	planned, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "move"})
	must(t, err)
	for _, stack := range planned.Stacks {
		if stack.Problem == nil || stack.Problem.Kind != swarm.ProblemApproval {
			t.Errorf("the plan for %s has no approval: %+v", stack.Name, stack.Problem)
		}
	}

	s.push(move)
	plan := s.asks("shop", "shop/db")
	if other := s.asks("data", "stack shop"); other != plan {
		t.Fatalf("the stacks wait for %s and %s", plan, other)
	}
	s.approve(plan)
	s.healthy("shop")
	s.healthy("data")

	_, err = s.manager.Rollback(t.Context(), "shop", "", "ana")
	s.refuses(err, "db would write volume shop/pg while data/db does too")
}

func TestStacksOfAPlanAreJudgedAgainWhenOneChanges(t *testing.T) {
	s := siteWithDatabase(t)
	s.push(map[string]string{"shop/compose.yaml": withDatabase(""), "data/compose.yaml": web("1", "    command: [a]\n")})
	s.asks("data", "stack shop")
	s.pushAndSync(map[string]string{"data/compose.yaml": web("1", "    command: [b]\n")})
	if shop, data := s.asks("shop", "shop/pg"), s.asks("data", "stack shop"); shop != data {
		t.Fatalf("the stacks wait for %s and %s", shop, data)
	}
	s.push(map[string]string{"shop/compose.yaml": withDatabase("{}")})
	if command := s.spec(s.healthy("data")).Command; len(command) != 1 || command[0] != "b" {
		t.Errorf("data runs %v", command)
	}
}

func TestSecondDatabaseOnAVolumeIsRefused(t *testing.T) {
	s := siteWithDatabase(t)
	s.pushAndSync(map[string]string{"data/compose.yaml": withDatabase(shopVolume)})
	if p := s.record("data").Problem; p == nil || !strings.Contains(p.Text, "while shop/db does too") {
		t.Fatalf("problem = %+v", p)
	}
	s.pushAndSync(map[string]string{"data/compose.yaml": strings.Replace(withDatabase(shopVolume), "pg:/data", "pg:/data:ro", 1)})
	s.healthy("data")
}

func TestRestoredStackIsNotTakenForARenameOfAnotherRemovedStack(t *testing.T) {
	s := newSite(t)
	s.image("1")
	file := database("store")["shop/compose.yaml"]
	s.push(map[string]string{"shop/compose.yaml": file, "blog/compose.yaml": file, "wiki/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("blog")
	s.pushApproved(map[string]string{"shop/compose.yaml": "", "blog/compose.yaml": ""})
	s.until("both are removed", func(v *store.View) bool { return len(v.Stacks()) == 1 })

	s.pushAndSync(database("store"))
	if problem := s.record("shop").Problem; problem != nil {
		t.Fatalf("the restored stack waits: %s", problem.Text)
	}
	s.push(map[string]string{"news/compose.yaml": file})
	s.asks("news", "would start with an empty volume store")
}
