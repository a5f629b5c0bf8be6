package manager

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/util/errtext"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// apply writes files to a temporary directory and applies it, as an operator would during a git
// outage.
func (s *site) apply(files map[string]string, change func(*control.ApplyRequest)) (control.Applied, error) {
	s.Helper()
	dir := s.TempDir()
	for name, text := range files {
		must(s.T, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))
		must(s.T, os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "REGISTRY", s.registry)), 0o600))
	}
	request := control.ApplyRequest{Dir: dir, Reason: "git is down"}
	if change != nil {
		change(&request)
	}
	return s.manager.Apply(s.Context(), request, "ben")
}

// waitForImage waits until the stack is healthy with the given image tag and returns its record.
func (s *site) waitForImage(name swarm.StackName, tag string) (record swarm.StackRecord) {
	s.Helper()
	s.until(string(name)+" runs image "+tag, func(v *store.View) bool {
		record, _ = v.Stack(name)
		if record.Rollout.Phase != swarm.PhaseHealthy || record.Healthy.Content != record.Accepted.Content {
			return false
		}
		stack, err := s.manager.content(s.Context(), record.Healthy.Content)
		return err == nil && stack != nil && strings.HasSuffix(stack.Services[0].Task.Image, ":"+tag)
	})
	return record
}

func TestAppliedStackRunsUntilGitMatches(t *testing.T) {
	s := newSite(t)
	for _, tag := range []string{"1", "2", "3"} {
		s.image(tag)
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")

	applied, err := s.apply(map[string]string{"shop/compose.yaml": web("2", ""), "blog/compose.yaml": web("2", "")}, func(r *control.ApplyRequest) { r.Path = "shop" })
	must(t, err)
	if len(applied.Stacks) != 1 || applied.Stacks[0] != "shop" || applied.Revision.Branch() != "applied" {
		t.Errorf("Apply = %+v, want only shop on branch applied", applied)
	}
	record := s.waitForImage("shop", "2")
	if by := record.Accepted; by.Author != "ben" || by.Subject != "git is down" || record.History[0].To != by {
		t.Errorf("accepted revision = %+v, want the author and reason of the apply", by)
	}

	s.push(map[string]string{"shop/compose.yaml": web("3", ""), "blog/compose.yaml": web("3", "")})
	s.synced()
	s.waitForImage("blog", "3")
	if record = s.waitForImage("shop", "2"); record.Problem == nil || record.Problem.Kind != swarm.ProblemApplied || record.Head.Revision.Branch() != "main" {
		t.Errorf("problem = %+v, want the commit held back", record.Problem)
	}
	task := s.config.Store.View().Tasks("shop")
	s.push(map[string]string{"shop/compose.yaml": web("2", "")})
	s.synced()
	record = s.healthy("shop")
	if now := s.config.Store.View().Tasks("shop"); record.Applied != nil || record.Accepted.Revision.Branch() != "main" || now[len(now)-1].ID != task[len(task)-1].ID {
		t.Errorf("record = %+v, want the matching commit accepted without replacing tasks", record)
	}
	s.push(map[string]string{"shop/compose.yaml": web("3", "")})
	s.synced()
	s.waitForImage("shop", "3")
}

func TestApplyDecryptsFiles(t *testing.T) {
	s := newSite(t)
	s.withSecrets()
	s.image("1")
	files := map[string]string{"shop/compose.yaml": web("1", "    env_file: app.env\n"), "shop/app.env": s.encrypted("encrypted/app.env")}
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	_, err := s.apply(files, nil)
	must(t, err)
	s.until("the applied stack is healthy", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Applied != nil && record.Rollout.Phase == swarm.PhaseHealthy && record.Healthy.Content == record.Accepted.Content
	})
	spec := s.spec(s.record("shop"))
	if _, has := secretspec.Ref(&spec); !has || spec.Env["USER"] != secretspec.Redacted {
		t.Errorf("task spec env = %v, want encrypted values hidden", spec.Env)
	}
}

func TestApplyUsesEnvironmentKey(t *testing.T) {
	s := newSite(t)
	keyholder := s.withSecrets()
	s.image("1")
	const environments = "environments: {production: {stacks: [{path: shop}]}}\n"
	s.push(map[string]string{"gitswarm.yaml": environments, "shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	source, _ := s.config.Store.View().Source(s.source)
	source.Environment = "production"
	s.propose(store.Command{PutSource: &source})
	keys, err := keyholder.Recipients(t.Context(), "production")
	must(t, err)
	_, err = s.apply(map[string]string{
		"gitswarm.yaml":     environments,
		"shop/compose.yaml": web("1", "    secrets: [key]\nsecrets: {key: {file: key.age}}\n"), "shop/key.age": encryptFor(t, keys[0].Recipient, "only in production"),
	}, nil)
	must(t, err)
}

func TestResumeRevertsAppliedStackToGit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	for _, name := range []string{"shop", "new"} {
		_, err := s.apply(map[string]string{name + "/compose.yaml": web("2", "")}, nil)
		must(t, err)
		s.waitForImage(swarm.StackName(name), "2")
	}
	s.push(map[string]string{"blog/compose.yaml": web("2", "")}) // the repository never contained stack "new"
	s.synced()
	s.waitForImage("new", "2")

	for _, name := range []swarm.StackName{"shop", "new"} {
		must(t, s.manager.Resume(t.Context(), name, "ana"))
	}
	s.waitForImage("shop", "1")
	plan := ""
	s.until("removing the new stack needs approval, as it would for a commit", func(v *store.View) bool {
		record, _ := v.Stack("new")
		if record.Problem != nil {
			plan = record.Problem.Plan
		}
		return plan != ""
	})
	_, err := s.manager.Approve(t.Context(), plan, "ana")
	must(t, err)
	s.until("the new stack is removed", func(v *store.View) bool { _, found := v.Stack("new"); return !found })
}

func TestApplyIsValidatedLikeCommit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const data = "    volumes: [\"data:/data\"]\nvolumes: {data: {}}\n"
	db := strings.Replace(web("1", ""), "web:\n", "db:\n", 1) + strings.Replace(data, "\nvolumes", "\n  web: {image: \"REGISTRY/web:1\"}\nvolumes", 1)
	s.push(map[string]string{"shop/compose.yaml": db, "held/compose.yaml": web("1", "")})
	s.healthy("shop")
	must(t, s.manager.Suspend(t.Context(), "held", "for the sale", "ana"))
	before := s.record("shop")

	at := func(path string) func(*control.ApplyRequest) { return func(r *control.ApplyRequest) { r.Path = path } }
	for _, tt := range []struct {
		name   string
		files  map[string]string
		change func(*control.ApplyRequest)
		want   string
	}{
		{"unknown key", map[string]string{"shop/compose.yaml": web("1", "    colour: red\n")}, nil, "shop/compose.yaml:5: services.web.colour"},
		{"policy violation", map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n")}, nil, "shop/compose.yaml:5"},
		{"missing image", map[string]string{"shop/compose.yaml": web("7", "")}, nil, "web:7"},
		{"directory without a stack", map[string]string{"shop/readme": "hello"}, at("shop"), "gitswarm validate"},
		{"missing path", map[string]string{"shop/compose.yaml": web("1", "")}, at("shoop"), "shoop"},
		{"suspended stack", map[string]string{"held/compose.yaml": web("1", "    hostname: a\n")}, nil, "gitswarm stack resume held"},
		{"unknown source", map[string]string{"shop/compose.yaml": web("1", "")}, func(r *control.ApplyRequest) { r.Source = "other" }, "source not found"},
		{"one of two stacks is rejected", map[string]string{"shop/compose.yaml": web("1", "    hostname: a\n"), "two/compose.yaml": web("7", "")}, nil, "two: "},
	} {
		if _, err := s.apply(tt.files, tt.change); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
	if now := s.record("shop"); now.Accepted != before.Accepted || now.Applied != nil {
		t.Errorf("a rejected apply changed the stack: %+v", now)
	}

	without := map[string]string{"shop/compose.yaml": web("1", "")} // drops the service that mounts the volume
	_, err := s.apply(without, nil)
	var failed *failure.Failure
	if !errors.As(err, &failed) || failed.Code != control.CodeNotApproved {
		t.Fatalf("removing a service with a volume: got %v, want approval required", err)
	}
	unapproved, _ := errors.AsType[*control.PlanError](err)
	plan := unapproved.Plan
	_, err = s.apply(without, func(r *control.ApplyRequest) { r.Approve = strings.Fields(plan)[0] })
	must(t, err)
	s.until("the stack is applied", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Applied != nil })
}

// The earlier failure may have had a cause outside the stack's files.
func TestDockerMigrationRetriesQuarantinedContent(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.waitForImage("shop", "1").Accepted.Revision
	move := map[string]string{"shop/compose.yaml": web("2", "")}
	_, err := s.apply(move, nil)
	must(t, err)
	s.waitForImage("shop", "2")
	_, err = s.manager.Rollback(t.Context(), "shop", before, "ana")
	must(t, err)
	if q := s.waitForImage("shop", "1").Quarantine; len(q) != 1 || !q[0].Manual || q[0].Why != swarm.ManualRollback+" by ana" {
		t.Errorf("quarantine = %+v, want a manual rollback by ana", q)
	}

	if _, err := s.apply(move, nil); err == nil || !strings.Contains(err.Error(), "has the same content that failed") {
		t.Errorf("applying quarantined content: got %v, want a rejection", err)
	}
	_, err = s.apply(move, func(r *control.ApplyRequest) { r.FromDocker = true })
	must(t, err)
	if record := s.record("shop"); len(record.Quarantine) > 0 || record.Accepted.Revision.Branch() != "applied" {
		t.Errorf("stack was not retried: accepted %+v, quarantine %+v", record.Accepted, record.Quarantine)
	}
}

func TestHoldForAppliedNamesRemedy(t *testing.T) {
	for want, applied := range map[string]*swarm.Applied{
		"different content was applied by ana: git is down; commit the same content, or run `gitswarm stack resume shop`": {By: "ana", Reason: "git is down"},
		"the stack is running in Docker; run `gitswarm import move shop`":                                                 {By: "root", Reason: swarm.InDocker, FromDocker: true},
	} {
		c := &candidate{record: swarm.StackRecord{Name: "shop", Applied: applied}, head: swarm.Rendered{Content: "new"}}
		if c.holdForApplied(); c.problem == nil || c.problem.Text != want {
			t.Errorf("got %+v, want %q", c.problem, want)
		}
	}
}

func TestAnApprovalOfAnApplyConfirmsOnlyTheMessageThatWasShown(t *testing.T) {
	s := siteWithData(t)
	files := map[string]string{"shop/compose.yaml": web("1", ""), "db/compose.yaml": volumeCalled("main", "shop/pg")}
	planOf := func(err error) string {
		t.Helper()
		_, plan, found := strings.Cut(fmt.Sprint(err), errtext.ApproveFlag)
		if !found {
			t.Fatalf("got %v, want a request for approval", err)
		}
		return strings.Fields(plan)[0]
	}
	_, err := s.apply(files, nil)
	both := planOf(err)
	_, err = s.apply(files, func(r *control.ApplyRequest) { r.Path, r.Approve = "shop", both }) // abandons the data
	if planOf(err) == both {
		t.Errorf("two messages have the plan %s", both)
	}
	_, err = s.apply(files, func(r *control.ApplyRequest) { r.Approve = both })
	must(t, err)
	s.runsOnTheData("db/main")
}
