package manager

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	keepsData        = "    volumes: [\"data:/data\"]\nvolumes: {data: {}}\n"
	generates        = "x-gitswarm: {generate: {PASSWORD: {length: 20, alphabet: hex}}}\n"
	generatedForData = withPassword + keepsData + generates
	fixedForData     = "    environment: {PASSWORD: old-secret}\n" + keepsData
)

func siteThatGenerates(t *testing.T) *site {
	s := newSite(t)
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level, n.Description.Volumes = swarm.Level, &swarm.VolumeReport{} })
	s.image("1")
	s.image("2")
	return s
}

// passwordOf returns what the containers of a stack's web service get, once it runs its newest commit.
func (s *site) passwordOf(stack swarm.StackName) string {
	s.Helper()
	var record swarm.StackRecord
	s.until(string(stack)+" runs its newest commit", func(v *store.View) bool {
		record, _ = v.Stack(stack)
		return record.Problem == nil && !record.VariablesPending && record.Head.Content != "" && record.Healthy.Content == record.Head.Content
	})
	content, err := s.manager.content(s.Context(), record.Healthy.Content)
	must(s.T, err)
	content, err = s.manager.renderer.unsealed(s.Context(), content)
	must(s.T, err)
	service, _ := content.Service("web")
	if value, err := s.manager.Variable(s.Context(), stack, "PASSWORD", false); err != nil || value != service.Task.Env["PASSWORD"] {
		s.Fatalf("%s runs with %q, but stores %q (%v)", stack, service.Task.Env["PASSWORD"], value, err)
	}
	return service.Task.Env["PASSWORD"]
}

func (s *site) wantPassword(stack swarm.StackName, want, after string) {
	s.Helper()
	if got := s.passwordOf(stack); got != want {
		s.Fatalf("after %s, %s has the password %q, want %q", after, stack, got, want)
	}
}

// pushEvenIfItAsks pushes a commit, and approves what it waits for.
func (s *site) pushEvenIfItAsks(files map[string]string) {
	s.Helper()
	s.pushAndSync(files)
	for _, record := range s.config.Store.View().Stacks() {
		if plan := pendingPlan(s.record(record.Name)); plan != "" {
			s.approve(plan)
		}
	}
}

func TestGeneratedValueOutlastsEveryChangeOfItsStack(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", generatedForData), "blog/compose.yaml": web("1", generatedForData)})
	password := s.passwordOf("shop")
	if !regexp.MustCompile(`^[0-9a-f]{20}$`).MatchString(password) || password == s.passwordOf("blog") {
		t.Fatalf("shop has %q, and blog %q", password, s.passwordOf("blog"))
	}
	if v := s.variable("PASSWORD"); !v.Generated || !v.Deployed {
		t.Errorf("listed as %+v", v)
	}
	if s.spec(s.record("shop")).Env["PASSWORD"] == password {
		t.Error("the value is in the public part of the spec")
	}

	s.setVariable("PASSWORD", "by-the-user")
	s.wantPassword("shop", "by-the-user", "var set")
	s.changeVariables(control.VariablesRequest{Set: map[string]string{"OTHER": "x"}, Replace: true})
	s.wantPassword("shop", "by-the-user", "var import --replace")
	s.rollBackPassword("")
	s.wantPassword("shop", password, "a rollback")
	s.changeVariables(control.VariablesRequest{Replace: true})
	_, err := s.manager.ChangeVariables(t.Context(), "shop", control.VariablesRequest{Remove: []string{"PASSWORD"}}, "ana")
	s.refuses(err, "the stack's data may depend on it")

	s.lead()
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", generatedForData)})
	s.wantPassword("shop", password, "a new leader and commit")

	s.pushEvenIfItAsks(map[string]string{"shop/compose.yaml": ""})
	s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
	must(t, s.manager.expireGenerated(t.Context()))
	live, err := s.manager.liveBlobs(t.Context(), s.config.Store.View())
	if stored := generatedOf(s.config.Store.View(), "shop"); err != nil || !live[stored.Content] || !stored.Orphan.IsZero() {
		t.Errorf("garbage collection would delete %+v (%v)", stored, err)
	}
	s.pushEvenIfItAsks(map[string]string{"shop/compose.yaml": web("1", generatedForData)})
	s.wantPassword("shop", password, "removal and return")

	renamed := strings.Replace(generatedForData, "x-gitswarm: {", "x-gitswarm: {was: shop, ", 1)
	s.pushEvenIfItAsks(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": web("1", renamed)})
	s.wantPassword("store", password, "a rename")
	if left := generatedOf(s.config.Store.View(), "shop"); left.Content != "" {
		t.Errorf("the former name still has %+v", left)
	}

	receives := strings.Replace(generatedForData, "{data: {}}", "{data: {x-gitswarm: {was: store/data}}}", 1)
	s.pushEvenIfItAsks(map[string]string{"store/compose.yaml": web("1", ""), "db/compose.yaml": web("1", receives)})
	s.wantPassword("db", password, "a handover of the volume")
}

func TestFailedFirstDeploymentKeepsItsValue(t *testing.T) {
	s := siteThatGenerates(t)
	s.withAgentPaused(func() {
		s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", generatedForData)})
		s.until("a task exists", func(v *store.View) bool { return len(v.Tasks("shop")) > 0 })
		s.crashing = s.config.Store.View().Tasks("shop")[0].Spec
	})
	s.until("the task has failed on its volume", func(v *store.View) bool {
		return hasData(v, "shop/data") && slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool { return t.Status.State == swarm.TaskFailed })
	})
	first, err := s.manager.Variable(t.Context(), "shop", "PASSWORD", false)
	must(t, err)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", generatedForData)})
	s.wantPassword("shop", first, "the fix")
}

func TestExistingDataNeedsADecision(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", fixedForData)})
	s.healthy("shop")
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", generatedForData)})
	const remedy = "out of volume shop/data; set the old value with `gitswarm var set shop PASSWORD`, " +
		"or allow a new one with `gitswarm var set shop PASSWORD --generate`"
	s.refusedFor("shop", remedy)
	if f := s.record("shop").Problem.Refuse[0]; f.File != "shop/compose.yaml" || f.Line == 0 || len(s.config.Store.View().AllGenerated()) > 0 {
		t.Errorf("finding %+v, stored %+v", f, s.config.Store.View().AllGenerated())
	}
	s.setVariable("PASSWORD", "old-secret")
	s.wantPassword("shop", "old-secret", "var set")

	s.changeVariables(control.VariablesRequest{Remove: []string{"PASSWORD"}})
	s.refusedFor("shop", remedy)
	s.changeVariables(control.VariablesRequest{Generate: []string{"PASSWORD"}})
	if got := s.passwordOf("shop"); len(got) != 20 {
		t.Errorf("after --generate, the password is %q", got)
	}
}

func TestDataOutsideOfNamedVolumesNeedsADecision(t *testing.T) {
	s := siteThatGenerates(t)
	s.imageWith("web:volume", v1.Config{Volumes: map[string]struct{}{"/db": {}}})
	const fixed = "    environment: {PASSWORD: old-secret}\n"
	s.pushAndSync(map[string]string{"anonymous/compose.yaml": web("volume", fixed), "seeded/compose.yaml": web("1", fixed)})
	s.healthy("anonymous")
	s.healthy("seeded")
	s.pushAndSync(map[string]string{"anonymous/compose.yaml": web("volume", withPassword+generates), "seeded/compose.yaml": web("1", generatedForData)})
	s.refusedFor("anonymous", "the anonymous volume at /db")
	s.refusedFor("seeded", "the data that web has written to /data")
}

func TestNewClusterDoesNotGenerateForItsBackups(t *testing.T) {
	s := siteThatGenerates(t)
	s.propose(store.Command{PutBackup: &swarm.Backup{Volume: "shop/data", ID: "b1", Ended: time.Now()}})
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", generatedForData)})
	s.refusedFor("shop", "the backups of volume shop/data")
}

func TestPlanAnnouncesAValueWithoutGeneratingIt(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", keepsData)})
	s.healthy("shop")
	addsDatabase := web("1", withPassword+fmt.Sprintf("    volumes: [\"data:/data\"]\n"+
		"  db: {image: %s/web:1, environment: [PASSWORD], volumes: [\"db:/db\"]}\nvolumes: {data: {}, db: {}}\n", s.registry)+generates)
	commit := s.pullRequest("database", map[string]string{"shop/compose.yaml": addsDatabase})
	result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: commit})
	must(t, err)
	announces := func(step swarm.Step) bool { return step.Why == "variable PASSWORD will be generated" }
	if plan := result.Stacks[0]; plan.Problem != nil || !slices.ContainsFunc(plan.Plan.Steps, announces) || len(s.config.Store.View().AllGenerated()) > 0 {
		t.Fatalf("plan = %+v, problem %+v", plan, plan.Problem)
	}
	s.pushAndSync(map[string]string{"shop/compose.yaml": addsDatabase})
	s.passwordOf("shop")
	result, err = s.manager.Plan(t.Context(), control.PlanRequest{Ref: s.pullRequest("comment", map[string]string{"shop/compose.yaml": addsDatabase + "# x\n"})})
	if must(t, err); len(result.Stacks[0].Plan.Steps) > 0 {
		t.Errorf("a comment changes %+v", result.Stacks[0].Plan.Steps)
	}
}

// Each attempt draws another value, which the approval must not depend on.
func TestApplyWithANewValueCanBeApproved(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", keepsData)})
	s.healthy("shop")
	files := map[string]string{"shop/compose.yaml": web("1", strings.ReplaceAll(withPassword+keepsData, "data:", "other:")+generates)}
	_, err := s.apply(files, func(*control.ApplyRequest) {})
	asked, ok := errors.AsType[*control.PlanError](err)
	if !ok || len(s.config.Store.View().AllGenerated()) > 0 {
		t.Fatalf("got %v, and stored %+v", err, s.config.Store.View().AllGenerated())
	}
	_, err = s.apply(files, func(request *control.ApplyRequest) { request.Approve = asked.Plan })
	must(t, err)
}

func TestStacksShareAValue(t *testing.T) {
	s := siteThatGenerates(t)
	const shares = "x-gitswarm: {generate: {PASSWORD: {shared: true}}}\n"
	client, database := web("1", withPassword+shares), web("1", withPassword+keepsData+shares)
	s.pushAndSync(map[string]string{"api/compose.yaml": client, "db/compose.yaml": database, "own/compose.yaml": web("1", generatedForData)})
	password := s.passwordOf("db")
	s.wantPassword("api", password, "one commit")
	s.pushAndSync(map[string]string{"later/compose.yaml": client})
	s.wantPassword("later", password, "a later commit")
	if s.passwordOf("own") == password {
		t.Error("a stack that does not share the variable has the shared value")
	}
	s.setVariable("PASSWORD", "by-the-user")
	s.pushAndSync(map[string]string{"shop/compose.yaml": client})
	if s.passwordOf("shop"); !s.hasWarning("shop", "has another value for PASSWORD") {
		t.Errorf("warnings = %+v", s.record("shop").Warnings)
	}
}

func TestClientWaitsForTheValueOfASharedDatabase(t *testing.T) {
	s := siteThatGenerates(t)
	const shares = "x-gitswarm: {generate: {PASSWORD: {shared: true}}}\n"
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", fixedForData)})
	s.healthy("shop")
	s.pushAndSync(map[string]string{"api/compose.yaml": web("1", withPassword+shares), "shop/compose.yaml": web("1", withPassword+keepsData+shares)})
	s.refusedFor("api", "PASSWORD is shared with stack shop")
	s.setVariable("PASSWORD", "old-secret")
	s.wantPassword("api", "old-secret", "var set")
}

func TestGeneratedValuesExpireAfterTheirData(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("1", withPassword+generates), "blog/compose.yaml": web("1", withPassword+generates)})
	s.passwordOf("shop")
	s.pushEvenIfItAsks(map[string]string{"shop/compose.yaml": ""})
	s.until("shop is removed", func(v *store.View) bool { _, exists := v.Stack("shop"); return !exists })
	for range 2 {
		must(t, s.manager.expireGenerated(t.Context()))
	}
	view := s.config.Store.View()
	stored := generatedOf(view, "shop")
	if stored.Content == "" || stored.Orphan.IsZero() {
		t.Fatalf("right after the removal: %+v", stored)
	}
	stored.Orphan = stored.Orphan.Add(-swarm.VolumeKept)
	s.propose(store.Command{PutGenerated: &store.PutGenerated{Next: stored, Seen: view.Index()}})
	must(t, s.manager.expireGenerated(t.Context()))
	if all := s.config.Store.View().AllGenerated(); len(all) != 1 || all[0].Stack != "blog" {
		t.Errorf("left: %+v", all)
	}
}

func TestPreviewHasItsOwnValuesAsLongAsItsData(t *testing.T) {
	const shares = "x-gitswarm: {generate: {PASSWORD: {shared: true}}}\n"
	files := func(tag string) fileSet {
		return fileSet{"api/compose.yaml": web(tag, withPassword+shares), "db/compose.yaml": web(tag, withPassword+keepsData+shares)}
	}
	s, none := newPreviewSite(t, nil), control.PreviewOrder{}
	s.reportVolumes("n1", swarm.VolumeReport{})
	s.pushAndSync(files("1"))
	production := s.passwordOf("db")
	ofPreviews := func() []store.Generated {
		return slices.DeleteFunc(s.config.Store.View().AllGenerated(), func(g store.Generated) bool { return g.Preview == "" })
	}

	refused := files("2")
	refused["db/compose.yaml"] = web("2", "    privileged: true\n")
	if _, err := s.apply(refused, none); err == nil || len(ofPreviews()) > 0 {
		t.Fatalf("a refused request returned %v, and left %+v", err, ofPreviews())
	}
	s.deploy(files("2"), none, "api", "db")
	password := s.passwordOf("pr-1-db")
	s.wantPassword("pr-1-api", password, "the first request")
	s.deploy(files("3"), none, "api", "db")
	s.wantPassword("pr-1-db", password, "a push")
	renamed := files("3")
	renamed["db/compose.yaml"], renamed["store/compose.yaml"] = "", web("3", withPassword+keepsData+"x-gitswarm: {was: db, generate: {PASSWORD: {}}}\n")
	s.deploy(renamed, none, "api", "store")
	s.wantPassword("pr-1-store", password, "a rename")

	_, err := s.runner.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-2", Ref: s.head}, "ben")
	must(t, err)
	if other := s.passwordOf("pr-2-api"); password == production || other == production || other == password {
		t.Errorf("production has %q, and the previews %q and %q", production, password, other)
	}
	for _, name := range []string{"pr-1", "pr-2"} {
		_, err = s.runner.EndPreview(t.Context(), "", name, "ben")
		must(t, err)
	}
	s.until("the previews and their values are gone", func(v *store.View) bool { return len(v.Previews())+len(ofPreviews()) == 0 })
	_, err = s.apply(files("2"), none)
	if must(t, err); s.passwordOf("pr-1-api") == password {
		t.Error("a reopened preview has the value of its predecessor")
	}
	s.wantPassword("db", production, "the previews")
}

func TestPreviewWithDataNeedsADecision(t *testing.T) {
	s, none := newPreviewSite(t, fileSet{"shop/compose.yaml": web("1", fixedForData)}, "shop"), control.PreviewOrder{}
	s.deploy(fileSet{"shop/compose.yaml": web("2", fixedForData)}, none, "shop")
	_, err := s.apply(fileSet{"shop/compose.yaml": web("2", generatedForData)}, none)
	s.refuses(err, "`gitswarm var set --preview shop PASSWORD --generate`")
	s.changeVariables(control.VariablesRequest{Preview: true, Generate: []string{"PASSWORD"}})
	s.deploy(nil, none, "shop")
	if got := s.passwordOf("pr-1-shop"); len(got) != 20 {
		t.Errorf("the password is %q", got)
	}
}

func TestValueThatStaysInUseAfterAMoveMustBeShared(t *testing.T) {
	s := siteThatGenerates(t)
	s.pushAndSync(fileSet{"shop/compose.yaml": web("1", generatedForData)})
	s.healthy("shop")
	const moved = "    volumes: [\"data:/data\"]\nvolumes: {data: {x-gitswarm: {was: shop/data}}}\n"
	const shares = "x-gitswarm: {generate: {PASSWORD: {shared: true}}}\n"
	for name, test := range map[string]struct {
		giver, receiver string
		warns           bool
	}{
		"unshared":    {withPassword + generates, generates, true},
		"half-shared": {withPassword + generates, shares, true},
		"shared":      {withPassword + shares, shares, false},
		"unused":      {"", generates, false},
	} {
		commit := s.pullRequest(name, fileSet{"shop/compose.yaml": web("1", test.giver), "db/compose.yaml": web("1", withPassword+moved+test.receiver)})
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: commit})
		must(t, err)
		if got := fmt.Sprintf("%+v", result.Stacks); strings.Contains(got, "stack shop still uses PASSWORD") != test.warns {
			t.Errorf("%s: got the plan %s", name, got)
		}
	}
}
