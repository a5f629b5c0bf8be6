package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const withPassword = "    environment: {PASSWORD: $PASSWORD, MODE: plain}\n"

func siteWithVariables(t *testing.T) *site {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.setVariable("PASSWORD", "first")
	s.pushWeb("1", withPassword)
	s.runsWithPassword("first")
	return s
}

func (s *site) setVariable(name, value string) {
	s.Helper()
	s.changeVariables(control.VariablesRequest{Set: map[string]string{name: value}})
}

func (s *site) changeVariables(request control.VariablesRequest) {
	s.Helper()
	_, err := s.manager.ChangeVariables(s.Context(), "shop", request, "ana")
	must(s.T, err)
	s.variablesRendered()
}

func (s *site) variablesRendered() {
	s.Helper()
	s.until("the variables are rendered", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return !record.VariablesPending
	})
}

func (s *site) runsWithPassword(want string) (r swarm.StackRecord) {
	s.Helper()
	s.until("the accepted revision is healthy", func(v *store.View) bool {
		r, _ = v.Stack("shop")
		return r.Rollout.Phase == swarm.PhaseHealthy && r.Healthy.Content == r.Accepted.Content
	})
	spec := s.spec(r)
	part, _ := secretspec.Ref(&spec)
	secret, err := s.config.Blobs.Get(s.Context(), part)
	must(s.T, err)
	must(s.T, secretspec.Join(&spec, secret))
	if got := spec.Env["PASSWORD"]; got != want {
		s.Fatalf("PASSWORD = %q, want %q", got, want)
	}
	return r
}

func TestRollbackRestoresStoredVariables(t *testing.T) {
	s := siteWithVariables(t)
	s.setVariable("LATER", "unused")
	s.setVariable("PASSWORD", "second")
	record := s.runsWithPassword("second")
	if to := record.History[0].To; len(record.History) != 2 || to.Author != "ana" || to.Subject != "set variable PASSWORD" {
		t.Errorf("history = %+v", record.History)
	}
	live, err := s.manager.liveBlobs(t.Context(), s.config.Store.View())
	if must(t, err); !live[record.Head.Variables] || !live[record.History[1].To.Variables] {
		t.Error("garbage collection would delete variables")
	}
	s.rollBackPassword("")
	s.runsWithPassword("first")

	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withPassword+"    command: [$LATER]\n")})
	if record = s.runsWithPassword("first"); record.Problem != nil {
		t.Errorf("the next commit has the problem %+v", record.Problem)
	}
}

// The old password no longer works if the database has the new one.
func TestRevertEndsAFailedRollbackOfVariables(t *testing.T) {
	s := siteWithVariables(t)
	problems := func() []status.Problem {
		load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.manager.content(t.Context(), digest) }
		all := status.New(status.Read(s.config.Store.View(), s.manager.now(), load)).Problems
		return slices.DeleteFunc(all, func(p status.Problem) bool { return p.Subject != "shop" })
	}
	first := s.config.Store.View().Tasks("shop")[0].Spec
	s.setVariable("PASSWORD", "second")
	second := s.runsWithPassword("second")
	s.withAgentPaused(func() { s.crashing = first })
	s.rollBackPassword("")
	s.rolloutEnds(second.Rollout.ID+1, swarm.PhaseRolledBack)
	if got := problems(); len(got) != 1 || got[0].Command != "gitswarm var revert shop" ||
		!strings.HasPrefix(got[0].Text, "rollback of change (set variable PASSWORD) failed") {
		t.Errorf("problems after the rollback = %+v", got)
	}

	s.changeVariables(control.VariablesRequest{Revert: true})
	s.runsWithPassword("second")
	if got := problems(); len(got) > 0 {
		t.Errorf("problems after the revert = %+v", got)
	}
	s.pushWeb("2", withPassword)
	s.runsImageWithPassword("2", "second")
}

func TestRollbackRestoresStoredVariablesWhileTheNewestCommitIsBlocked(t *testing.T) {
	s := siteWithVariables(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withPassword)})
	s.healthy("shop")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.runsImageWithPassword("1", "first")
	for _, password := range []string{"second", "wrong"} {
		s.setVariable("PASSWORD", password)
		s.runsImageWithPassword("1", password)
	}
	s.rollBackPassword("")
	s.runsImageWithPassword("1", "second")
	s.until("the newest commit has the restored variables", func(v *store.View) bool {
		r, _ := v.Stack("shop")
		return r.Head.Variables == r.Accepted.Variables
	})
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.runsImageWithPassword("2", "second")
}

func TestVariablesSayWhyTheyMissAppliedFiles(t *testing.T) {
	s := siteWithVariables(t)
	_, err := s.apply(map[string]string{"shop/compose.yaml": web("1", withPassword+"    command: [hotfix]\n")}, nil)
	must(t, err)
	s.waitForImage("shop", "1")
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withPassword+"    privileged: true\n")})
	must(t, s.manager.Resume(t.Context(), "shop", "ana"))
	s.setVariable("PASSWORD", "second")
	s.until("the stack has a warning", func(v *store.View) bool {
		r, _ := v.Stack("shop")
		return slices.ContainsFunc(r.Warnings, func(f swarm.Finding) bool { return strings.Contains(f.Text, "run `gitswarm stack apply` again") })
	})
}

func TestVariablesThatComeWithARefusedCommitReachTheRunningRevision(t *testing.T) {
	s := siteWithVariables(t)
	_, err := s.manager.putVariables(t.Context(), "shop", control.VariablesRequest{Set: map[string]string{"PASSWORD": "second"}}, "ana")
	must(t, err)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withPassword+"    privileged: true\n")})
	s.runsImageWithPassword("1", "second")
}

func TestVariablesDoNotUndoTheRollbackOfACommit(t *testing.T) {
	s := siteWithVariables(t)
	s.pushAndSync(map[string]string{"shop/compose.yaml": web("2", withPassword)})
	s.healthy("shop")
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.setVariable("PASSWORD", "second")
	s.runsImageWithPassword("1", "second")
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.runsImageWithPassword("2", "second")
}

func TestNewLeaderDeploysPendingVariables(t *testing.T) {
	s := siteWithVariables(t)
	_, err := s.manager.putVariables(t.Context(), "shop", control.VariablesRequest{Set: map[string]string{"PASSWORD": "second"}}, "ana")
	must(t, err)
	s.lead()
	s.variablesRendered()
	s.runsWithPassword("second")
}

func TestVariableOfAStoppedStackIsDeployedOnlyOnceItStarts(t *testing.T) {
	s := siteWithVariables(t)
	expect := func(when string, want bool) {
		t.Helper()
		list, err := s.manager.Variables(t.Context(), func(swarm.StackName, swarm.SourceID) bool { return true })
		if must(t, err); len(list) != 1 || list[0].Deployed != want {
			t.Errorf("%s: got %+v, want deployed: %t", when, list, want)
		}
	}
	must(t, s.manager.SetStopped(t.Context(), "shop", true, "ana"))
	expect("after the stop", true)
	s.setVariable("PASSWORD", "second")
	expect("after the change", false)
	must(t, s.manager.SetStopped(t.Context(), "shop", false, "ana"))
	s.runsWithPassword("second")
	expect("after the start", true)
}

func TestVariablesStayWithTheirSource(t *testing.T) {
	s := siteWithVariables(t)
	if view := s.config.Store.View(); view.Variables("other", "shop", false) != "" || view.Variables(s.source, "shop", true) != "" {
		t.Error("another source or a preview would get the variables")
	}
}

func TestUnmergedPlanCannotExposeVariables(t *testing.T) {
	s := siteWithVariables(t)
	s.setVariable("OWNER", "nobody")
	s.pullRequest("feature", map[string]string{"shop/compose.yaml": web("1", "    user: $OWNER\n")})
	problem := func(fork bool) string {
		plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "feature", Foreign: fork})
		must(t, err)
		return fmt.Sprint(plan.Stacks[0].Problem)
	}
	if got := problem(false); !strings.Contains(got, "gitswarm var expose shop OWNER") {
		t.Errorf("problem = %s", got)
	}
	s.changeVariables(control.VariablesRequest{Expose: []string{"OWNER"}})
	if own, fork := problem(false), problem(true); own != "<nil>" || !strings.Contains(fork, "from a fork") {
		t.Errorf("problems = %s and, for a fork, %s", own, fork)
	}
}

func TestUnmergedPlanCannotPrintShortValues(t *testing.T) {
	s := siteWithVariables(t)
	s.setVariable("DOOR_CODE", "48213")
	for i, keys := range []string{`ports: ["$DOOR_CODE:80"]`, `command: ["${UNSET:?$DOOR_CODE}"]`} {
		branch := fmt.Sprint("feature", i)
		s.pullRequest(branch, map[string]string{"shop/compose.yaml": web("1", "    "+keys+"\n")})
		plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: branch})
		must(t, err)
		if problem := plan.Stacks[0].Problem; problem == nil || strings.Contains(fmt.Sprint(problem), "48213") {
			t.Errorf("%s: problem = %v", keys, problem)
		}
	}
}

func TestEncryptedValueHidesNoOtherVariables(t *testing.T) {
	s := newSite(t)
	keys, err := s.withSecrets().Recipients(t.Context(), "")
	must(t, err)
	s.image("1")
	s.push(map[string]string{"shop/.env": encryptFor(t, keys[0].Recipient, "PASSWORD=x1\n"), "shop/compose.yaml": web("1", withPassword)})
	record := s.healthy("shop")
	stack, err := s.manager.content(t.Context(), record.Accepted.Content)
	must(t, err)
	if shown := fmt.Sprint(status.Snapshot{}.InspectStack(record, stack).Content); !strings.Contains(shown, "MODE:plain PASSWORD:(encrypted)") {
		t.Errorf("inspect shows %s", shown)
	}
	s.pullRequest("feature", map[string]string{"shop/compose.yaml": web("1", strings.Replace(withPassword, "plain", "other", 1))})
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: "feature"})
	if must(t, err); plan.Stacks[0].Plan.Steps[0].Why != "environment (MODE) changed" {
		t.Errorf("plan = %s", plan.Stacks[0].Plan)
	}

	s.readByAnotherBuild("shop", func(stack *swarm.Stack) { stack.Services[0].Env, stack.Services[0].SealedRest = nil, "" })
	s.config.Build = "newer"
	s.lead()
	s.until("the upgrade has read the stack", func(*store.View) bool { return s.record("shop").Inputs.Build == "newer" })
	if reread := s.record("shop").Reread; reread != nil {
		t.Errorf("an upgrade reports a difference: %s", reread.Why)
	}
}

func (s *site) variable(name string) control.Variable {
	s.Helper()
	list, err := s.manager.Variables(s.Context(), func(swarm.StackName, swarm.SourceID) bool { return true })
	must(s.T, err)
	return list[slices.IndexFunc(list, func(v control.Variable) bool { return v.Name == name })]
}

// variablesEnd changes variables, and checks the outcome of the change that this must record.
func (s *site) variablesEnd(request control.VariablesRequest, want changelog.Outcome) {
	s.Helper()
	id := s.config.Store.View().LastChange() + 1
	s.changeVariables(request)
	var change changelog.Change
	s.until("the change has ended or waits", func(v *store.View) bool {
		change, _ = v.Change(id)
		return change.State().Outcome.Final() || change.State().Outcome == changelog.Waiting
	})
	if change.Kind != changelog.Variables || change.State().Outcome != want {
		s.Fatalf("the %q change is %+v, want %s", change.Kind, change.State(), want)
	}
}

func passwordRequest(value string) control.VariablesRequest {
	return control.VariablesRequest{Set: map[string]string{"PASSWORD": value}}
}

func TestRollbackAsksBeforeItRevivesARemovedPassword(t *testing.T) {
	const optional = "    environment: {PASSWORD: '${PASSWORD:-removed}', OTHER: $OTHER}\n"
	s := siteWithVariables(t)
	s.setVariable("OTHER", "value")
	s.pushWeb("1", optional)
	good := s.healthy("shop").Accepted.Revision
	s.pushWeb("2", optional)
	s.healthy("shop")
	remove := control.VariablesRequest{Remove: []string{"PASSWORD"}}
	s.variablesEnd(remove, changelog.Succeeded)
	s.rollBackPassword(good)
	s.runsImageWithPassword("1", "first")
	s.storesVariable("PASSWORD", "first")
	s.variablesRendered()
	s.variablesEnd(remove, changelog.Succeeded)
	s.runsImageWithPassword("1", "removed")
}

func TestRetryStoresTheFailedValueAgain(t *testing.T) {
	s := siteWithVariables(t)
	s.variablesEnd(passwordRequest("second"), changelog.Succeeded)
	second := s.spec(s.record("shop"))
	s.variablesEnd(passwordRequest("first"), changelog.Succeeded)
	digest, err := s.manager.put(t.Context(), second)
	must(t, err)
	s.withAgentPaused(func() { s.crashing = digest })
	s.variablesEnd(passwordRequest("second"), changelog.RolledBack)
	s.storesVariable("PASSWORD", "first")
	s.withAgentPaused(func() { s.crashing = "" })
	must(t, s.manager.Retry(t.Context(), "shop", "ana"))
	s.runsWithPassword("second")
	s.storesVariable("PASSWORD", "second")
}

func TestRolledBackVariableCanBeSetAgain(t *testing.T) {
	for name, block := range map[string]func(*site){
		"newest commit":  func(*site) {},
		"earlier commit": func(s *site) { s.pushFailing("shop", monitored("2", withPassword)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithVariables(t)
			block(s)
			s.variablesEnd(passwordRequest("second"), changelog.Succeeded)
			second := s.config.Store.View().Tasks("shop")
			s.rollBackPassword("")
			s.runsWithPassword("first")
			s.variablesRendered()

			live := slices.IndexFunc(second, func(t swarm.Task) bool { return t.Status.State.Live() })
			s.withAgentPaused(func() { s.crashing = second[live].Spec })
			s.variablesEnd(passwordRequest("second"), changelog.RolledBack)
			s.variablesEnd(passwordRequest("second"), changelog.RolledBack)
			s.storesVariable("PASSWORD", "first")
			s.withAgentPaused(func() { s.crashing = "" })
			s.variablesEnd(passwordRequest("second"), changelog.Succeeded)
			s.runsImageWithPassword("1", "second")
		})
	}
}

func TestRepeatedVariableOfAnAppliedStackStillWaits(t *testing.T) {
	s := siteWithVariables(t)
	_, err := s.apply(map[string]string{"shop/compose.yaml": web("2", withPassword)}, nil)
	must(t, err)
	s.waitForImage("shop", "2")
	s.variablesEnd(passwordRequest("second"), changelog.Waiting)
	s.variablesEnd(passwordRequest("second"), changelog.Waiting)
}

func TestUnusedVariableIsNotDeployed(t *testing.T) {
	s := siteWithVariables(t)
	s.setVariable("LEVEL", "debug")
	if v := s.variable("LEVEL"); v.Deployed || !v.Unused {
		t.Errorf("before a service uses it: %+v", v)
	}
	s.pushWeb("1", "    environment: [LEVEL]\n")
	s.healthy("shop")
	if v := s.variable("LEVEL"); !v.Deployed || v.Unused {
		t.Errorf("once a service uses it: %+v", v)
	}
}

func TestUnusedVariableDoesNotShareTheFailureOfACommit(t *testing.T) {
	s := siteWithVariables(t)
	s.pushFailing("shop", monitored("2", withPassword))
	for _, name := range []string{"UNUSED", "PASSWORD", "OTHER"} {
		s.variablesEnd(control.VariablesRequest{Set: map[string]string{name: "second"}}, changelog.Succeeded)
	}
	s.runsImageWithPassword("1", "second")
	commit, _ := s.config.Store.View().CommitResult(s.source, s.record("shop").Head.Revision.Commit())
	if got := commit.State(); got.Outcome != changelog.RolledBack {
		t.Errorf("the failed commit is now %+v", got)
	}
}
