package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestARepositoryIsNamedByItsURL(t *testing.T) {
	for address, want := range map[string]string{
		"https://git.example.org/team/Shop.git": "shop",
		"https://git.example.org/team/shop/":    "shop",
		"git@git.example.org:team/shop.git":     "shop",
		"git@git.example.org:shop.git":          "shop",
		"ssh://git@git.example.org/shop":        "shop",
		"/srv/git/shop.git":                     "shop",
		"/home/ana/shop/.git":                   "shop",
	} {
		if got := repositoryName(address); got != want {
			t.Errorf("%s is called %q, want %q", address, got, want)
		}
	}
}

func TestANewStackDeepInTheTreeWaitsUnlessOneBesideItWasApproved(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/docker-stack.yml": web("1", ""), "stacks/chat/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("chat") // the first commit was approved as a whole

	s.push(map[string]string{"stacks/wiki/wiki.yml": web("1", ""), "infra/ci/runner/compose.yaml": web("1", ""), "tests/docker-compose.yml": web("1", "")})
	s.healthy("wiki")
	s.until("runner waits", func(v *store.View) bool {
		record, _ := v.Stack("runner")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemApproval
	})
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source})
	if err != nil || len(plan.Stacks) != 4 {
		t.Errorf("the plan speaks of %+v, %v; want the four stacks", plan.Stacks, err)
	}
	source, _ := s.config.Store.View().Source(s.source)
	if len(source.Status.PassedOver) != 1 || source.Status.PassedOver[0].File != "tests/docker-compose.yml" {
		t.Errorf("passed over are %+v, want the file for tests", source.Status.PassedOver)
	}
	if _, err := s.manager.Approve(t.Context(), s.record("runner").Problem.Plan, "ana"); err != nil {
		t.Fatal(err)
	}
	s.healthy("runner")

	s.push(map[string]string{"compose.yaml": web("1", "")})
	s.healthy("repo")
	for _, name := range []swarm.StackName{"shop", "chat", "wiki", "runner"} {
		if record := s.record(name); record.Removing || record.Problem != nil {
			t.Errorf("a Compose file above %s made its record %+v", name, record)
		}
	}
}

func TestACommitWithManyNewStacksIsApprovedAtOnce(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")

	s.push(map[string]string{"apps/a/chat/compose.yaml": web("1", ""), "apps/b/wiki/compose.yaml": web("1", "")})
	for _, name := range []swarm.StackName{"chat", "wiki"} {
		s.until(string(name)+" waits", func(v *store.View) bool {
			record, _ := v.Stack(name)
			return record.Problem != nil && record.Problem.Kind == swarm.ProblemApproval
		})
	}
	approved, err := s.manager.Approve(t.Context(), s.record("chat").Head.Revision.Commit()[:7], "ana")
	if err != nil || len(approved) != 2 {
		t.Fatalf("approved are %v, %v; want both", approved, err)
	}
	s.healthy("chat")
	s.healthy("wiki")
}

func TestASourceKeepsTheRuleItWasAddedUnder(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"blog/compose.yaml": web("1", ""), "shop/docker-stack.yml": web("1", "")})
	s.healthy("shop")
	source, _ := s.config.Store.View().Source(s.source)
	source.Discovery = swarm.DiscoverFirstLevel // as an earlier release left it
	s.propose(store.Command{PutSource: &source})
	s.push(map[string]string{"chat/docker-stack.yml": web("1", ""), "wiki/compose.yaml": web("1", "")})
	s.healthy("wiki")
	if record := s.record("chat"); record.Name != "" {
		t.Errorf("an upgrade found %+v", record)
	}
	source, _ = s.config.Store.View().Source(s.source)
	var said []string
	for _, finding := range source.Status.PassedOver {
		said = append(said, finding.File+" "+finding.Text)
	}
	if text := strings.Join(said, "\n"); !strings.Contains(text, "chat/docker-stack.yml the source finds stacks by the rule of an earlier release") {
		t.Errorf("it says %s", text)
	}
}

func TestASourceIsChangedInPlace(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "more/blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.healthy("blog")
	s.git(s.repo, "checkout", "-qb", "release")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: released\n")})
	s.git(s.repo, "checkout", "-q", "main")

	branch, before := "release", s.record("shop")
	change := control.SourceChange{Branch: &branch, Credential: control.CredentialChange{Username: "ana", Password: "new"}}
	must(t, s.manager.SetSource(t.Context(), s.source, change, "ana"))
	s.synced()
	if now := s.record("shop"); now.Accepted.Revision.Branch() != "release" || now.Accepted.Content == before.Accepted.Content {
		t.Errorf("once it follows another branch, shop's record is %+v", now)
	}
	source, _ := s.config.Store.View().Source(s.source)
	if credential, err := sources.Credential(t.Context(), s.manager.blobs, source.Credential); err != nil || credential.Password != "new" || credential.Username != "ana" {
		t.Errorf("its credential is %+v, %v", credential, err)
	}

	path := "more"
	must(t, s.manager.SetSource(t.Context(), s.source, control.SourceChange{Path: &path}, "ana"))
	s.synced()
	if record := s.record("shop"); record.Removing || record.Problem == nil || record.Problem.Kind != swarm.ProblemApproval {
		t.Errorf("a change of the path takes shop away unasked: %+v", record)
	}
	if record := s.record("blog"); record.Problem != nil || record.Healthy.Content == "" {
		t.Errorf("blog's record is %+v", record)
	}
}
