package manager

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// readByAnotherBuild makes the state what a build leaves that read the stack's
// files differently and remembered nothing of them.
func (s *site) readByAnotherBuild(name swarm.StackName, differently func(*swarm.Stack)) swarm.StackRecord {
	s.Helper()
	record := s.record(name)
	stack, err := s.manager.content(s.Context(), record.Head.Content)
	must(s.T, err)
	other := *stack
	other.Services = slices.Clone(stack.Services)
	differently(&other)
	for i := range other.Services {
		must(s.T, s.manager.assignSpec(s.Context(), &other, &other.Services[i]))
	}
	head := record.Head
	head.Content, err = s.manager.put(s.Context(), other)
	must(s.T, err)
	source, _ := s.config.Store.View().Source(s.source)
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: s.source, Status: source.Status, Stacks: []store.AcceptStack{{Name: name, Path: record.Path, Head: head}}}})
	return s.healthy(name)
}

func otherCommand(stack *swarm.Stack) { stack.Services[0].Task.Command = []string{"as", "it", "was"} }

// commitMeanwhile is a commit that nobody hears of until the next leader.
func (s *site) commitMeanwhile(files map[string]string) {
	s.Helper()
	s.stop()
	s.push(files)
}

func TestAnUpgradeChangesNothingUntilItIsApproved(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", ""), "chat/compose.yaml": web("1", "")})
	for _, name := range []swarm.StackName{"shop", "blog", "chat"} {
		s.healthy(name)
	}
	shop, chat := s.readByAnotherBuild("shop", otherCommand), s.readByAnotherBuild("chat", func(*swarm.Stack) {})
	task := s.config.Store.View().Tasks("shop")[0].ID

	s.config.Build = "next"
	s.commitMeanwhile(map[string]string{"blog/compose.yaml": web("1", "    hostname: blog\n")})
	s.lead()
	s.until("blog has the new commit", func(v *store.View) bool {
		record, _ := v.Stack("blog")
		return record.Head.Revision != shop.Head.Revision && record.Healthy == record.Head
	})
	s.until("what differs is noted", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Reread != nil })
	now := s.record("shop")
	if now.Accepted != shop.Accepted || now.Problem != nil || s.config.Store.View().Tasks("shop")[0].ID != task {
		t.Errorf("an upgrade made shop's record %+v", now)
	}
	if !strings.Contains(now.Reread.Why, "web: command") {
		t.Errorf("it says %q, want it to name web's command", now.Reread.Why)
	}
	if now := s.record("chat"); now.Accepted != chat.Accepted || now.Reread != nil || now.Inputs.Build != "next" {
		t.Errorf("chat is read as before, and its record is %+v", now)
	}

	for ref, want := range map[string]int{"": 1, "main": 0} { // what an approval would do, and what a commit does
		plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source, Stack: "shop", Ref: ref})
		if err != nil || len(plan.Stacks) != 1 || len(plan.Stacks[0].Plan.Steps) != want {
			t.Errorf("the plan of %q is %+v, %v; want %d steps", ref, plan.Stacks, err, want)
		}
	}

	names, err := s.manager.Approve(t.Context(), now.Reread.Plan, "ana")
	if err != nil || !slices.Equal(names, []swarm.StackName{"shop"}) {
		t.Errorf("approved %v, %v, want shop", names, err)
	}
	if now := s.healthy("shop"); now.Accepted.Content == shop.Accepted.Content || now.Reread != nil || now.Accepted.Revision != shop.Accepted.Revision {
		t.Errorf("once approved, shop's record is %+v", now)
	}
}

// TestACorrectedReadingOfAKeyWaits: to earlier builds the first of ro and rw counted, and a date
// was no limit.
func TestACorrectedReadingOfAKeyWaits(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    tmpfs: [\"/run:ro,rw\"]\n"), "blog/compose.yaml": web("1", "")})
	s.healthy("shop")
	blog := s.healthy("blog")
	s.push(map[string]string{"blog/compose.yaml": web("1", "    mem_limit: 2024-01-01\n")})
	s.until("blog is refused", func(v *store.View) bool { record, _ := v.Stack("blog"); return record.Problem != nil })
	source, _ := s.config.Store.View().Source(s.source)
	blog.Head.Revision = s.record("blog").Head.Revision
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: s.source, Status: source.Status, Stacks: []store.AcceptStack{{Name: "blog", Path: "blog", Head: blog.Head}}}})
	was := map[swarm.StackName]swarm.StackRecord{"blog": s.healthy("blog"), "shop": s.readByAnotherBuild("shop", func(stack *swarm.Stack) {
		stack.Services[0].Task.Mounts = []swarm.Mount{{Kind: swarm.MountTmpfs, Target: "/run", ReadOnly: true}}
	})}

	s.config.Build = "next"
	s.lead()
	for name, says := range map[swarm.StackName]string{"shop": "web: volumes (/run)", "blog": "2024-01-01 is parsed as a date"} {
		s.until("what differs is noted", func(v *store.View) bool { record, _ := v.Stack(name); return record.Reread != nil })
		now := s.record(name)
		if now.Accepted != was[name].Accepted || now.Problem != nil || !strings.Contains(now.Reread.Why, says) {
			t.Errorf("%s: the record is %+v and says %q, want %q and what ran", name, now, now.Reread.Why, says)
		}
	}
	_, err := s.manager.Approve(t.Context(), s.record("shop").Reread.Plan, "ana")
	must(t, err)
	if mounts := s.spec(s.healthy("shop")).Mounts; len(mounts) != 1 || mounts[0].ReadOnly {
		t.Errorf("once approved, shop mounts %+v", mounts)
	}
}

func TestACommitToAStackTakesTheNewReadingUnasked(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    env_file: ../common/web.env\n"), "common/web.env": "A=1\n"})
	s.healthy("shop")
	before := s.readByAnotherBuild("shop", otherCommand)
	s.config.Build = "next"
	s.commitMeanwhile(map[string]string{"common/web.env": "A=2\n"})
	s.lead()
	s.until("the commit is accepted", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Revision != before.Accepted.Revision
	})
	stack, err := s.manager.content(t.Context(), s.healthy("shop").Accepted.Content)
	must(t, err)
	if command := stack.Services[0].Task.Command; command != nil {
		t.Errorf("the command is %q, want the image's own", command)
	}
}

func TestWhatAnEarlierBuildRefusedWaitsForAnApproval(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	record := s.healthy("shop")
	source, _ := s.config.Store.View().Source(s.source)
	refused := store.AcceptStack{Name: "shop", Path: "shop", Head: swarm.Rendered{Revision: record.Head.Revision}, Problem: &swarm.Problem{Kind: swarm.ProblemLoad, Text: "it is not known"}}
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: s.source, Status: source.Status, Stacks: []store.AcceptStack{refused}}})
	s.config.Build = "next"
	s.lead()
	s.until("shop waits for an approval", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemApproval
	})
	_, err := s.manager.Approve(t.Context(), s.record("shop").Problem.Plan, "ana")
	must(t, err)
	s.healthy("shop")
}

func TestAFileThatThisBuildRefusesKeepsRunning(t *testing.T) {
	c := &candidate{touch: touchNo, record: swarm.StackRecord{Name: "shop"}, problem: &swarm.Problem{Kind: swarm.ProblemLoad, Text: "compose.yaml:3: no"}}
	if !c.stays(false) {
		t.Error("a stack is refused that no commit touched")
	}
	a := &accepter{renderer: &renderer{clusterState: new(clusterState)}}
	note, err := a.reread(t.Context(), c)
	if err != nil || note.Reread == nil || note.Reread.Plan != "" || !strings.Contains(note.Reread.Why, "compose.yaml:3") {
		t.Errorf("noted %+v, %v, want the refusal with nothing to approve", note, err)
	}
	c.problem.Kind = swarm.ProblemPolicy
	if c.stays(true) {
		t.Error("a grant that was taken back is not heeded")
	}
}

func TestAStackKeepsWaitingForWhatIsOutside(t *testing.T) {
	waits := &swarm.Problem{Kind: swarm.ProblemWaiting, Since: time.Now()}
	if c := (&candidate{touch: touchNo, record: swarm.StackRecord{Name: "shop", Problem: waits}}); c.stays(false) {
		t.Error("a stack whose image has come does not go on")
	}
}

func TestACommitOfManyFilesTouchesOnlyStacksThatReadThem(t *testing.T) {
	found := gitsync.Found{Name: "shop", Dir: "shop", Files: []string{"shop/compose.yaml"}}
	var reads []string
	for i := range 200 { // more than a stack's record names
		reads = append(reads, fmt.Sprintf("env/%d.env", i))
	}
	treeWith := func(changed string) *gitsync.Tree {
		dir := t.TempDir()
		for _, name := range slices.Concat(reads, found.Files, []string{"env/other.env"}) {
			must(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700))
			must(t, os.WriteFile(filepath.Join(dir, name), fmt.Append(nil, name == changed), 0o600))
		}
		commit, err := gitsync.FromDir(dir)
		must(t, err)
		return commit.Tree
	}
	old := &sourceCache{tree: treeWith(""), found: map[swarm.StackName]gitsync.Found{"shop": found}, reads: map[swarm.StackName][]string{"shop": reads}}
	inputs, err := gitsync.InputsOf(old.tree, found, reads)
	must(t, err)
	for changed, want := range map[string]touch{"env/other.env": touchNo, "env/7.env": touchYes, "shop/compose.yaml": touchYes} {
		p := progress{tree: treeWith(changed), old: old, all: true}
		if got := p.touch(found, swarm.StackRecord{Name: "shop", Inputs: inputs}); got != want {
			t.Errorf("a change of %s gives touch %d, want %d", changed, got, want)
		}
	}
}
