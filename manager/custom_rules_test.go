package manager

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	ruleFile = ".gitswarm/policies/team.yaml"
	teamRule = "rules: [{name: team, when: '!(\"team\" in service.labels)', message: add the label team}]\n"
)

// A new rule leaves running stacks alone and applies to later commits. A rejected stack proceeds
// once it has an exception.
func TestRepositoryRuleAppliesOnlyToChanges(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.healthy("shop")
	task := s.config.Store.View().Tasks("shop")[0].ID

	s.push(map[string]string{ruleFile: teamRule})
	s.synced()
	s.config.Grants = []swarm.Grant{{Stack: "blog", Rule: "privileged"}} // changing the grants re-evaluates all stacks
	s.lead()
	s.synced()
	if now := s.record("shop"); now.Problem != nil || now.Accepted != before.Accepted {
		t.Errorf("a new rule affected the running stack: %+v", now)
	}
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source})
	must(t, err)
	if len(plan.Stacks) != 1 || plan.Stacks[0].Problem != nil || !strings.Contains(textOf(plan.Stacks[0].Findings), "add the label team (rule at "+ruleFile+":1); the stack keeps running") {
		t.Errorf("plan does not list the violation: %+v", plan.Stacks)
	}

	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: other\n")})
	s.until("the change is rejected", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemPolicy && strings.Contains(record.Problem.Text, "service web: add the label team")
	})
	if now := s.record("shop"); now.Accepted != before.Accepted || now.Problem.Refuse[0].File != "shop/compose.yaml" {
		t.Errorf("record after a rejected commit = %+v", now)
	}
	if tasks := s.config.Store.View().Tasks("shop"); len(tasks) != 1 || tasks[0].ID != task || !tasks[0].Status.State.Live() {
		t.Errorf("a rejected commit replaced tasks: %+v", tasks)
	}

	s.push(map[string]string{ruleFile: teamRule + "exceptions: [{rule: team, stack: shop, owner: ana, until: 2999-12-31}]\n"})
	if after := s.healthy("shop"); after.Accepted.Content == before.Accepted.Content {
		t.Error("the stack was not accepted despite the exception")
	}
}

func TestInvalidRuleFileRejectsCommit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.healthy("shop")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: other\n"), ruleFile: "\nrules: [{name: team, when: service.lables}]\n"})
	s.until("the source reports the invalid rule", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Status.Problem, ruleFile+":2: ")
	})
	if now := s.record("shop"); now.Head != before.Head || now.Problem != nil {
		t.Errorf("the commit changed the stack: %+v", now)
	}
}

// The plan also reports that the proposed commit changes the rules.
func TestPlanUsesRulesOfTrackedBranch(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    labels: {team: blue}\n"), ruleFile: teamRule})
	s.healthy("shop")

	s.git(s.repo, "checkout", "-qb", "proposal")
	for name, text := range map[string]string{"shop/compose.yaml": strings.ReplaceAll(web("1", ""), "REGISTRY", s.registry), ruleFile: strings.ReplaceAll(teamRule, "name: team", "name: other")} {
		must(t, os.WriteFile(filepath.Join(s.repo, name), []byte(text), 0o600))
	}
	s.git(s.repo, "-c", "user.name=Eve", "-c", "user.email=eve@example.org", "commit", "-qam", "weaker")
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source, Ref: "proposal"})
	must(t, err)
	if plan.Rules != "adds other; removes team" {
		t.Errorf("plan.Rules = %q", plan.Rules)
	}
	if problem := plan.Stacks[0].Problem; problem == nil || problem.Kind != swarm.ProblemPolicy || problem.Refuse[0].Rule != "team" {
		t.Errorf("the proposed commit was checked against its own rules: %+v", plan.Stacks[0])
	}
}

func textOf(findings []swarm.Finding) string {
	var texts []string
	for _, f := range findings {
		texts = append(texts, f.Text)
	}
	return strings.Join(texts, "\n")
}

// Neither an exception nor a rule with the same name disables a cluster rule.
func TestRepositoryCannotOverrideClusterRule(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.healthy("shop")
	s.propose(store.Command{PutCluster: &swarm.Cluster{ID: "c1"}})
	configure := func(text string) {
		_, err := s.manager.Configure(t.Context(), control.Change{Policies: &text}, "ana")
		must(t, err)
	}
	invalid := "rules: [{name: team}]"
	if _, err := s.manager.Configure(t.Context(), control.Change{Policies: &invalid}, "ana"); err == nil || !strings.Contains(err.Error(), "line 1: rule team has no condition") {
		t.Errorf("Configure with invalid rules = %v", err)
	}
	configure(teamRule)

	own := strings.Replace(teamRule, "name: team, when: '", "name: team, when: 'false && ", 1)
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: other\n"), ruleFile: own + "exceptions: [{rule: team, stack: shop, owner: eve, until: 2999-12-31}]\n"})
	s.until("the change is rejected", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "(rule at the cluster's own rules:1)")
	})
	if now := s.record("shop"); now.Accepted != before.Accepted {
		t.Errorf("record after a rejected commit = %+v", now)
	}
	configure("")
	s.healthy("shop")
}
