package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeCalled returns a stack whose service db mounts one volume, with an optional former name.
func volumeCalled(name, was string) string {
	text := strings.ReplaceAll(withVolume, "NAME", name)
	if was != "" {
		text = strings.Replace(text, name+": {}", name+": {x-gitswarm: {was: "+was+"}}", 1)
	}
	return text
}

// siteWithData runs stack shop on the volume shop/pg.
func siteWithData(t *testing.T) *site {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("pg", ""), "keep/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	return s
}

// pushApproved pushes files and approves what they remove. No approval may be about hidden data.
func (s *site) pushApproved(files map[string]string) {
	s.Helper()
	s.push(files)
	s.synced()
	plan := ""
	for _, record := range s.config.Store.View().Stacks() {
		if record.Held() { // until the other stacks are prepared
			continue
		}
		if p := record.Problem; p != nil && (p.Kind != swarm.ProblemApproval || strings.Contains(p.Text, "without its data") || strings.Contains(p.Text, "empty")) {
			s.Fatalf("stack %s: %s", record.Name, p.Text)
		} else if p != nil {
			plan = p.Plan
		}
	}
	if plan != "" {
		s.lead() // the transfer waits in the log
		_, err := s.manager.Approve(s.Context(), plan, "ana")
		must(s.T, err)
	}
}

// runsOnTheData checks that the only volume there has ever been has a name, and is in use by its stack.
func (s *site) runsOnTheData(name swarm.VolumeID) {
	s.Helper()
	stack := swarm.ServiceID(name).Stack()
	s.until("only "+string(stack)+" uses the volume", func(v *store.View) bool {
		if r, _ := v.Stack(stack); r.Rollout.Phase != swarm.PhaseHealthy || r.Healthy != r.Accepted || r.Problem != nil && r.Problem.Kind != swarm.ProblemQuarantine {
			return false
		}
		users := s.manager.mountedOn(v, "n1", []swarm.VolumeID{"shop/pg"})
		return len(users) == 1 && users[0].Service.Stack() == stack && !slices.ContainsFunc(v.Stacks(), func(r swarm.StackRecord) bool { return r.Removing })
	})
	view := s.config.Store.View()
	if volumes := view.Volumes(); len(volumes) != 1 || view.VolumeName(volumes[0].ID) != name || !volumes[0].Orphan.IsZero() {
		s.Fatalf("got volumes %+v with names %+v, want one named %s", volumes, view.VolumeNames(), name)
	}
}

func (s *site) refusedFor(stack swarm.StackName, text string) {
	s.Helper()
	s.synced()
	if p := s.record(stack).Problem; p == nil || p.Kind == swarm.ProblemApproval || !strings.Contains(p.Text, text) {
		s.Fatalf("stack %s has the problem %+v, want a refusal with %q", stack, p, text)
	}
}

func TestARenamedVolumeKeepsItsDataThroughRollbackAndRevert(t *testing.T) {
	s := siteWithData(t)
	s.pushApproved(map[string]string{"shop/compose.yaml": volumeCalled("data", "pg")})
	s.runsOnTheData("shop/data")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.runsOnTheData("shop/data")

	s.pushApproved(map[string]string{"shop/compose.yaml": volumeCalled("data", "")}) // x-gitswarm.was can now be removed
	s.runsOnTheData("shop/data")
	s.pushApproved(map[string]string{"shop/compose.yaml": volumeCalled("pg", "")})
	s.runsOnTheData("shop/pg")
}

func TestAVolumeIsHandedToAnotherStackAndBack(t *testing.T) {
	s := siteWithData(t)
	s.push(map[string]string{"db/compose.yaml": volumeCalled("main", "shop/pg")})
	s.refusedFor("db", "stack shop still declares volume shop/pg")

	s.pushApproved(map[string]string{"shop/compose.yaml": "", "db/compose.yaml": volumeCalled("main", "shop/pg") + "# again\n"})
	s.runsOnTheData("db/main")
	if expiry := s.manager.volumes.Expiry(t.Context(), s.config.Store.View(), time.Now().Add(2*swarm.VolumeKept)); len(expiry.Delete) > 0 {
		t.Errorf("%+v expires with its former stack", expiry.Delete)
	}
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("pg", "")})
	s.refusedFor("shop", "has become db/main")

	s.pushApproved(map[string]string{"shop/compose.yaml": volumeCalled("pg", "") + "# reverted\n", "db/compose.yaml": ""})
	s.runsOnTheData("shop/pg")
	s.push(map[string]string{"db/compose.yaml": volumeCalled("main", "")})
	s.refusedFor("db", "volume db/main has become shop/pg")
}

func TestAnApprovalCallsARenamedVolumeByItsCurrentName(t *testing.T) {
	s := siteWithData(t)
	s.pushApproved(map[string]string{"shop/compose.yaml": volumeCalled("data", "pg")})
	s.runsOnTheData("shop/data")
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("fresh", "")})
	s.synced()
	if p := s.record("shop").Problem; p == nil || !strings.Contains(p.Text, "remains in volume shop/data") {
		t.Errorf("got the problem %+v, want one about shop/data", p)
	}
}

func TestATransferNeverReplacesData(t *testing.T) {
	s := siteWithData(t)
	s.push(map[string]string{"db/compose.yaml": volumeCalled("main", "")})
	s.healthy("db")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "db/compose.yaml": volumeCalled("main", "shop/pg")})
	s.refusedFor("db", "db/main, which has data")
}

func TestARenamedStackKeepsItsVolumesVariablesAndKeys(t *testing.T) {
	s := siteWithData(t)
	s.setVariable("PASSWORD", "first")
	s.putKey("shop")
	needsPassword := strings.Replace(volumeCalled("pg", ""), "db: {", "db: {environment: {PASSWORD: '${PASSWORD:?}'}, ", 1)
	carried := func(stack swarm.StackName) {
		t.Helper()
		s.runsOnTheData(swarm.NewVolumeID(stack, "pg"))
		view := s.config.Store.View()
		if len(view.Stacks()) != 2 || len(view.AllVariables()) != 1 || view.AllVariables()[0].Stack != stack || view.Keyspace(stack).KeyCount() != 1 {
			t.Fatalf("got %d stacks, variables %+v and %d keys, want all of it in %s", len(view.Stacks()), view.AllVariables(), view.Keyspace(stack).KeyCount(), stack)
		}
	}
	s.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + needsPassword})
	carried("store")
	_, err := s.manager.Rollback(t.Context(), "store", "", "ana") // to a revision of shop
	must(t, err)
	carried("store")

	s.push(map[string]string{"store/compose.yaml": "x-gitswarm: {was: shop}\n" + strings.Replace(needsPassword, "{PASSWORD", "{MORE: '1', PASSWORD", 1)})
	s.synced()
	carried("store")
	s.push(map[string]string{"shop/compose.yaml": needsPassword, "store/compose.yaml": ""})
	carried("shop")
}

func TestAPlanShowsATransferAndDoesNotCarryItOut(t *testing.T) {
	s := siteWithData(t)
	s.pullRequest("rename", map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + volumeCalled("pg", "")})
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "rename"})
	must(t, err)
	var steps []string
	for _, stack := range result.Stacks {
		if stack.Problem != nil {
			t.Errorf("%s: %s", stack.Name, stack.Problem.Text)
		}
		for _, step := range stack.Plan.Steps {
			steps = append(steps, string(step.Verb)+" "+step.Target()+": "+step.Why)
		}
	}
	text := strings.Join(steps, "\n")
	if !strings.Contains(text, "volume shop/pg becomes store/pg") || !strings.Contains(text, "replace store/db") || strings.Contains(text, "remove") {
		t.Errorf("got the plan\n%s", text)
	}
	s.runsOnTheData("shop/pg")
}

func TestAVolumeOfTheNewestCommitIsNotDeleted(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.push(map[string]string{"shop/compose.yaml": volumeCalled("pg", "")})
	s.synced()
	s.healthy("shop")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.until("the rollback is complete", func(v *store.View) bool {
		r, _ := v.Stack("shop")
		return r.Healthy.Content == r.Accepted.Content && len(s.manager.mountedOn(v, "n1", []swarm.VolumeID{"shop/pg"})) == 0
	})
	s.refuses(s.manager.RemoveVolume(t.Context(), "shop/pg", "", "ana"), "the newest commit of stack shop")
}

func TestTheFormerOwnerOfAVolumeCanBeRenamedAndRemoved(t *testing.T) {
	s := siteWithData(t)
	s.pushApproved(map[string]string{"shop/compose.yaml": web("1", ""), "db/compose.yaml": volumeCalled("main", "shop/pg")})
	s.runsOnTheData("db/main")
	s.pushApproved(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + web("1", "")})
	s.healthy("store")
	s.pushApproved(map[string]string{"shop/compose.yaml": web("1", ""), "store/compose.yaml": ""})
	s.healthy("shop")
	s.pushApproved(map[string]string{"shop/compose.yaml": ""})
	s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
	s.runsOnTheData("db/main")
}

func TestAStackIsRenamedByAVariableOfItsEnvironment(t *testing.T) {
	s := siteWithData(t)
	s.setVariable("PASSWORD", "first")
	s.push(map[string]string{
		"gitswarm.yaml":     "environments: {live: {stacks: [{path: keep}, {path: shop, name: store, variables: {OLD: shop}}]}}",
		"shop/compose.yaml": "x-gitswarm: {was: '${OLD}'}\n" + volumeCalled("pg", ""),
	})
	s.runsOnTheData("store/pg")
	if all := s.config.Store.View().AllVariables(); len(all) != 1 || all[0].Stack != "store" {
		t.Errorf("got the variables %+v, want those of store", all)
	}
}

// The command line looks for the names of the plan in the list of volumes.
func TestAFailoverPlanCallsARenamedVolumeByItsCurrentName(t *testing.T) {
	s, _ := siteWithDisks(t, manualPolicy)
	renamed := strings.NewReplacer("POLICY", manualPolicy, "store: {}", "main: {x-gitswarm: {was: store}}", "store:/", "main:/").Replace(standbyStack)
	s.pushApproved(map[string]string{"shop/compose.yaml": renamed})
	s.healthy("shop")
	if plan := s.failOver("n1", control.FailoverOptions{DryRun: true}); !slices.Contains(plan.Volumes, "shop/main") {
		t.Errorf("got the volumes %v, want shop/main among them", plan.Volumes)
	}
}

func TestUnreadableRevisionIsNotTakenForAUserOfAVolume(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(database("store"))
	s.healthy("shop")
	mounts := []swarm.Mount{{Kind: swarm.MountVolume, Source: "shop/store", Target: "/data"}}
	blog := &swarm.Stack{Name: "blog", Services: []swarm.Service{{Name: "db", Task: swarm.TaskSpec{Mounts: mounts}}}}
	needed := s.manager.neededNetworks(t.Context(), s.config.Store.View(), nil, blog)
	needed.healthy = func(swarm.StackName) (*swarm.Stack, error) { return s.manager.content(t.Context(), "sha256:lost") }
	if why, err := needed.blockReason("shop", nil); err == nil {
		t.Errorf("blockReason = %q, want the read error", why)
	}
}

func TestAnotherEnvironmentIsNotToldToMountTheVolume(t *testing.T) {
	s := siteWithData(t)
	s.pullRequest("move", map[string]string{
		"gitswarm.yaml":   "environments: {test: {stacks: [{path: db}]}}",
		"db/compose.yaml": volumeCalled("pg", "shop/pg"),
	})
	test, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Environment: "test"}, "")
	must(t, err)
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: test, Ref: "move"})
	must(t, err)
	if p := result.Stacks[0].Problem; p == nil || !strings.Contains(p.Text, "was: ${APP}/pg") || strings.Contains(p.Text, "external") {
		t.Errorf("got the problem %+v", p)
	}
}

func TestARollbackOntoAMovedDatabaseAdvisesARevert(t *testing.T) {
	s := siteBeforeMove(t, withDatabase("{}"))
	s.pushAndApprove(map[string]string{"shop/compose.yaml": web("1", ""), "next/compose.yaml": withDatabase(wasShopVolume)})
	s.healthy("next")
	s.moveIsOver()
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	if err == nil || !strings.HasSuffix(err.Error(), "revert the commit that moved it to stack next") {
		t.Errorf("rollback = %v, want a refusal that advises a revert", err)
	}
}
