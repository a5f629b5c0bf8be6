package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func rendered(digits string) swarm.Rendered {
	return swarm.Rendered{
		Revision: swarm.NewRevision("main", digits+strings.Repeat("0", 40-len(digits))), Content: swarm.Digest("of " + digits),
	}
}

// oneStack is a snapshot of stack shop with one replica of content.
func oneStackOf(r swarm.StackRecord, running ...swarm.Task) Snapshot {
	r.Name, r.Source = "shop", "stacks"
	return Snapshot{
		Sources: []swarm.Source{{ID: "stacks", Status: swarm.SourceStatus{Head: r.Head.Revision}}},
		Stacks:  []swarm.StackRecord{r},
		Nodes:   []swarm.Node{{ID: "n1", State: swarm.NodeReady}},
		Tasks:   map[swarm.StackName][]swarm.Task{"shop": running},
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			return &swarm.Stack{Services: []swarm.Service{{Name: "web", Spec: digest, Mode: swarm.Replicated, Replicas: 1}}}, true
		},
	}
}

func runningTask(content string, state swarm.TaskState) swarm.Task {
	return swarm.Task{
		ID: "shop/web.1.x", Service: "shop/web", Slot: 1, Node: "n1", Spec: swarm.Digest("of " + content),
		Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: state},
	}
}

func TestAWaitEndsAsItsRolloutDid(t *testing.T) {
	old, next := rendered("aaaa"), rendered("bbbb")
	at := func(phase swarm.Phase) swarm.StackRecord {
		return swarm.StackRecord{
			Head: next, Accepted: next, Healthy: old, Rollout: swarm.Rollout{ID: 2, To: next, Phase: phase, Why: "web.1 exited 1"},
		}
	}
	problem := func(kind swarm.ProblemKind) swarm.StackRecord {
		return swarm.StackRecord{
			Head: next, Accepted: old, Healthy: old, Problem: &swarm.Problem{Kind: kind, Text: "text", Plan: "plan-1"},
			Rollout: swarm.Rollout{ID: 1, To: old, Phase: swarm.PhaseHealthy},
		}
	}
	suspended := at(swarm.PhaseProgressing)
	suspended.Suspended = "sale"
	const goesOn = -1

	for _, test := range []struct {
		claim  string
		record swarm.StackRecord
		task   swarm.Task
		goal   Goal
		want   int
	}{
		{"healthy ends well", at(swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy), Goal{}, CodeHealthy},
		{"healthy with a replica of the old spec goes on: a restart was just asked for", at(swarm.PhaseHealthy), runningTask("aaaa", swarm.TaskHealthy), Goal{}, goesOn},
		{"progressing goes on", at(swarm.PhaseProgressing), runningTask("aaaa", swarm.TaskHealthy), Goal{}, goesOn},
		{"waiting goes on", at(swarm.PhaseWaiting), runningTask("aaaa", swarm.TaskHealthy), Goal{}, goesOn},
		{"rolling back goes on", at(swarm.PhaseRollingBack), runningTask("aaaa", swarm.TaskHealthy), Goal{}, goesOn},
		{"rolled back is a failure", at(swarm.PhaseRolledBack), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeFailed},
		{"a failed rollback is one", at(swarm.PhaseFailed), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeFailed},
		{"so is paused", at(swarm.PhasePaused), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeFailed},
		{"an earlier failure does not count", at(swarm.PhaseFailed), runningTask("aaaa", swarm.TaskHealthy), Goal{After: 2}, goesOn},
		{"what is not a stack is refused", problem(swarm.ProblemLoad), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeRefused},
		{"what policy denies is refused", problem(swarm.ProblemPolicy), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeRefused},
		{"what waits for approval is held", problem(swarm.ProblemApproval), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeHeld},
		{"what is in quarantine failed", problem(swarm.ProblemQuarantine), runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeFailed},
		{"a missing image solves itself", problem(swarm.ProblemWaiting), runningTask("aaaa", swarm.TaskHealthy), Goal{}, goesOn},
		{"a rollback by hand does not ask after the newest commit", problem(swarm.ProblemQuarantine), runningTask("aaaa", swarm.TaskHealthy), Goal{Accepted: true}, CodeHealthy},
		{"suspended is held", suspended, runningTask("aaaa", swarm.TaskHealthy), Goal{}, CodeHeld},
		{"a commit that was not seen goes on", at(swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy), Goal{Revision: "cccc"}, goesOn},
		{"the newest commit is its own revision", at(swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy), Goal{Revision: "main@bbbb"}, CodeHealthy},
		{"the same commit of another branch is not", at(swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy), Goal{Revision: "dev@bbbb"}, goesOn},
	} {
		shot := oneStackOf(test.record, test.task)
		var seen Progress
		seen.Add(shot, test.goal.Revision)
		outcome, pending, ok := shot.JudgeAll(test.goal, seen)
		got := outcome.Code
		if !ok {
			got = goesOn
		}
		if got != test.want {
			t.Errorf("%s: got %d (%+v, %q), want %d", test.claim, got, outcome, pending, test.want)
		}
		if ok == (len(pending) > 0) {
			t.Errorf("%s: ended is %v, pending %q", test.claim, ok, pending)
		}
	}
}

func TestAWaitForARestartOutlastsTheCrashBeforeIt(t *testing.T) {
	now := rendered("aaaa")
	for generation, wantEnded := range []bool{true, false} {
		shot := oneStackOf(swarm.StackRecord{
			Head: now, Accepted: now, Healthy: now, Rollout: swarm.Rollout{ID: 1, To: now, Phase: swarm.PhaseHealthy},
			Generation: map[string]uint64{"web": uint64(generation)},
		}, runningTask("aaaa", swarm.TaskFailed))
		shot.Now = time.Unix(0, 0)
		shot.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
			never := swarm.RestartPolicy{Condition: swarm.RestartNone}
			return &swarm.Stack{Services: []swarm.Service{{Name: "web", Spec: digest, Mode: swarm.Replicated, Replicas: 1, Restart: never}}}, true
		}
		if outcome, ended := shot.Judge(shot.Stacks[0], Goal{Accepted: true, After: 1}, Progress{}); ended != wantEnded {
			t.Errorf("after %d restarts: ended is %v: %+v", generation, ended, outcome)
		}
	}
}

// TestARevisionIsNotAwaitedOfOtherRepositories: shop is at the commit, blog is of
// another repository, and docs of another source of the same one.
func TestARevisionIsNotAwaitedOfOtherRepositories(t *testing.T) {
	at := func(digits string) swarm.StackRecord {
		r := rendered(digits)
		return swarm.StackRecord{Head: r, Accepted: r, Healthy: r, Rollout: swarm.Rollout{ID: 1, To: r, Phase: swarm.PhaseHealthy}}
	}
	const shops, blogs = "https://example.com/shops.git", "https://example.com/blogs.git"
	for _, test := range []struct {
		why      string
		revision string
		url      string // of the second source
		want     string // of the outcome, or of what it waits for
	}{
		{"it has it", "bbbb", blogs, "all stacks are healthy"},
		{"it has yet to see it", "bbbb", shops, "source others is at main@aaaa000; bbbb has not been fetched yet"},
		{"nobody has seen it", "cccc", blogs, "source stacks is at main@bbbb000; cccc has not been fetched yet"},
	} {
		shot := oneStackOf(at("bbbb"), runningTask("bbbb", swarm.TaskHealthy))
		other := at("aaaa")
		other.Name, other.Source = "blog", "others"
		shot.Stacks = append(shot.Stacks, other)
		shot.Sources[0].URL = shops
		shot.Sources = append(shot.Sources, swarm.Source{ID: "others", URL: test.url, Status: swarm.SourceStatus{Head: other.Head.Revision}})
		var seen Progress
		seen.Add(shot, test.revision)
		outcome, pending, ok := shot.JudgeAll(Goal{Revision: test.revision}, seen)
		if got := append(pending, outcome.Text)[0]; got != test.want || ok != (len(pending) == 0) {
			t.Errorf("%s: %v, %q, want %q", test.why, ok, got, test.want)
		}
	}
}

// TestARevisionThatWasOvertakenIsNotAwaited: the wait begins when its source is past it.
func TestARevisionThatWasOvertakenIsNotAwaited(t *testing.T) {
	const repository = "https://example.com/shops.git"
	for why, past := range map[string]func(*Snapshot){
		"the source remembers it": func(shot *Snapshot) { shot.Sources[0].Status.Overtaken = []swarm.Revision{rendered("aaaa").Revision} },
		"another stack had it": func(shot *Snapshot) {
			shot.Stacks[1].History = []swarm.Ended{{ID: 1, To: rendered("aaaa"), Phase: swarm.PhaseSuperseded}}
		},
		"its first digits are asked of": func(shot *Snapshot) { shot.Sources[0].Status.Overtaken = []swarm.Revision{rendered("aaaa0").Revision} },
	} {
		newest := rendered("bbbb")
		shot := oneStackOf(swarm.StackRecord{Head: newest, Accepted: newest, Healthy: newest, Rollout: swarm.Rollout{ID: 2, To: newest, Phase: swarm.PhaseHealthy}}, runningTask("bbbb", swarm.TaskHealthy))
		shot.Sources[0].URL = repository
		other := shot.Stacks[0]
		other.Name = "blog"
		shot.Stacks = append(shot.Stacks, other)
		task := runningTask("bbbb", swarm.TaskHealthy)
		task.ID, task.Service = "blog/web.1.x", "blog/web"
		shot.Tasks["blog"] = []swarm.Task{task}
		if _, _, ok := judgedFor(shot, "aaaa"); ok {
			t.Errorf("a wait for a commit that nobody knows ended")
		}
		past(&shot)
		if outcome, pending, ok := judgedFor(shot, "aaaa"); !ok || outcome.Code != CodeHealthy && outcome.Code != CodeSuperseded {
			t.Errorf("%s: %+v, waits for %q", why, outcome, pending)
		}
	}
}

func judgedFor(shot Snapshot, revision string) (Outcome, []string, bool) {
	var seen Progress
	seen.Add(shot, revision)
	return shot.JudgeAll(Goal{Revision: revision}, seen)
}

func TestHistoryAnswersForRevisionsThatAreOver(t *testing.T) {
	newest := rendered("dddd")
	record := swarm.StackRecord{
		Head: newest, Accepted: newest, Rollout: swarm.Rollout{ID: 9, To: newest, Phase: swarm.PhaseProgressing},
		History: []swarm.Ended{
			{ID: 4, To: rendered("cccc"), Phase: swarm.PhaseSuperseded},
			{ID: 3, To: rendered("bbbb"), Phase: swarm.PhaseRolledBack, Why: "web.1 exited 1"},
			{ID: 2, To: rendered("aaaa"), Phase: swarm.PhaseHealthy},
		},
	}
	for digits, want := range map[string]int{"aaaa": CodeSuperseded, "bbbb": CodeFailed, "cccc": CodeSuperseded} {
		outcome, _, ok := oneStackOf(record).JudgeAll(Goal{Revision: digits}, Progress{})
		if !ok || outcome.Code != want {
			t.Errorf("%s: %+v, %v; want %d", digits, outcome, ok, want)
		}
	}
}

func TestARevisionOfThePastIsHealthyOnlyWhileWhatFollowedIs(t *testing.T) {
	newest := rendered("dddd")
	record := swarm.StackRecord{
		Head: newest, Accepted: newest, Healthy: newest, Rollout: swarm.Rollout{ID: 9, To: newest, Phase: swarm.PhaseHealthy},
		History: []swarm.Ended{{ID: 2, To: rendered("aaaa"), Phase: swarm.PhaseHealthy}},
	}
	for state, want := range map[swarm.TaskState]int{swarm.TaskHealthy: CodeHealthy, swarm.TaskFailed: CodeSuperseded} {
		outcome, _, ok := oneStackOf(record, runningTask("dddd", state)).JudgeAll(Goal{Revision: "aaaa"}, Progress{})
		if !ok || outcome.Code != want {
			t.Errorf("while the replica is %s: %+v, %v; want %d", state, outcome, ok, want)
		}
	}
}

func TestAWaitForSomeStacksEndsWithThese(t *testing.T) {
	shot := oneStackOf(swarm.StackRecord{Accepted: rendered("aaaa"), Healthy: rendered("aaaa"), Rollout: swarm.Rollout{To: rendered("aaaa"), Phase: swarm.PhaseHealthy}},
		runningTask("aaaa", swarm.TaskHealthy))
	broken := shot.Stacks[0]
	broken.Name, broken.Rollout.ID, broken.Rollout.Phase = "blog", 1, swarm.PhaseFailed
	shot.Stacks = append(shot.Stacks, broken)
	for name, test := range map[string]struct {
		goal Goal
		want int
	}{
		"every stack": {Goal{}, CodeFailed},
		"the healthy": {Goal{Stacks: []swarm.StackName{"shop"}}, CodeHealthy},
		"the removed": {Goal{Stacks: []swarm.StackName{"gone"}}, CodeHealthy},
		"one unknown": {Goal{Stack: "gone"}, CodeError},
	} {
		if outcome, _, ok := shot.JudgeAll(test.goal, Progress{}); !ok || outcome.Code != test.want {
			t.Errorf("%s: %+v, %v; want %d", name, outcome, ok, test.want)
		}
	}
}

func TestOfSeveralStacksTheWorstEndCounts(t *testing.T) {
	order := []int{CodeHealthy, CodeSuperseded, CodeHeld, CodeRefused, CodeFailed}
	for i, better := range order {
		for _, bad := range order[i+1:] {
			if !worse(bad, better) || worse(better, bad) {
				t.Errorf("%d does not hide %d", bad, better)
			}
		}
	}
}

func TestServicesThatAreMeantToEndAreWellOnceTheyHave(t *testing.T) {
	for _, test := range []struct {
		claim   string
		service swarm.Service
		state   swarm.TaskState
		want    Runtime
	}{
		{"a job that completed", swarm.Service{Mode: swarm.ReplicatedJob}, swarm.TaskComplete, RuntimeHealthy},
		{"a one-shot that completed", swarm.Service{Mode: swarm.Replicated, Restart: swarm.RestartPolicy{Condition: swarm.RestartOnFailure}}, swarm.TaskComplete, RuntimeHealthy},
		{"a server that ended", swarm.Service{Mode: swarm.Replicated, Restart: swarm.RestartPolicy{Condition: swarm.RestartAny}}, swarm.TaskComplete, RuntimeDown},
		{"a job that failed", swarm.Service{Mode: swarm.ReplicatedJob}, swarm.TaskFailed, RuntimeDown},
	} {
		test.service.Name, test.service.Replicas, test.service.Spec = "web", 1, "of "
		shot := oneStackOf(swarm.StackRecord{})
		if got := shot.ServiceOf(shot.Stacks[0], test.service, []swarm.Task{runningTask("", test.state)}).Runtime; got != test.want {
			t.Errorf("%s is %s, want %s", test.claim, got, test.want)
		}
	}
}

func TestManagersThatDoNotAnswerAreNamedInOrder(t *testing.T) {
	lost := Leaderless{Managers: Count{Well: 1, Of: 3}, Unreachable: []string{"n3 (10.0.0.3:2377)", "n2 (10.0.0.2:2377)"}}
	if lost.Say(); !strings.Contains(lost.Text, "n2 (10.0.0.2:2377), n3 (10.0.0.3:2377)") {
		t.Error(lost.Text)
	}
}

func TestAVolumeThatIsTakenEndsTheWait(t *testing.T) {
	taken := &swarm.Problem{Kind: swarm.ProblemWaiting, Refuse: []swarm.Finding{{Rule: "volumes.data", Class: swarm.Refused, Text: "it is taken"}}}
	shot := oneStackOf(swarm.StackRecord{Head: rendered("aaaa"), Problem: taken}, runningTask("aaaa", swarm.TaskHealthy))
	if outcome, ok := shot.Judge(shot.Stacks[0], Goal{}, Progress{}); !ok || outcome.Code != CodeRefused {
		t.Errorf("got %+v, ended = %t, want a refusal", outcome, ok)
	}
	owner := shot.Stacks[0]
	owner.Name, owner.Problem = "db", &swarm.Problem{Kind: swarm.ProblemWaiting, Text: "the image is missing"}
	shot.Stacks = append(shot.Stacks, owner)
	if outcome, ok := shot.Judge(shot.Stacks[0], Goal{}, Progress{}); ok {
		t.Errorf("got %+v while the commit of the volume's owner is not loaded yet", outcome)
	}
}
