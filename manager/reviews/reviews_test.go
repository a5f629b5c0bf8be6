package reviews

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var noon = time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)

func TestNextActions(t *testing.T) {
	seven := PullRequest{Number: 7, Commit: "c1", Base: "b1"}
	fork := PullRequest{Number: 8, Commit: "f1", Fork: true}
	running := Running{Name: "pr-7", Commit: "c1", URLs: []string{"https://pr-7.example.org"}, Healthy: true, Login: true}
	both := State{Now: noon, Comment: true, Preview: true}
	stateWith := func(change func(*State)) State {
		s := both
		change(&s)
		return s
	}
	// commented simulates posting the next comment on a pull request and returns the resulting
	// review record.
	commented := func(s State, number int) swarm.Review {
		for _, action := range s.Next() {
			if action.For.Number == number && action.Act == Comment {
				action.Before.About, action.Before.Comment = action.About, 70
				return action.Before
			}
		}
		t.Fatalf("no comment action for pull request %d", number)
		return swarm.Review{}
	}

	for _, tc := range []struct {
		name string
		s    State
		want string
	}{
		{"no actions when disabled", State{Now: noon, Open: []PullRequest{seven}}, ""},
		{"preview starts before the comment", stateWith(func(s *State) { s.Open = []PullRequest{seven} }), "start 7"},
		{"comment only when previews are disabled", stateWith(func(s *State) { s.Preview, s.Open = false, []PullRequest{seven} }), "comment 7"},
		{"preview only when comments are disabled", stateWith(func(s *State) {
			s.Comment, s.Open, s.Running, s.Done = false, []PullRequest{seven}, []Running{running}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), ""},
		{"fork gets a comment but no preview", stateWith(func(s *State) { s.Open = []PullRequest{fork} }), "comment 8: review this commit and run `gitswarm preview apply --name pr-8 --ref f1`"},
		{"manually started fork preview is shown", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{fork}, []Running{{Name: "pr-8", Commit: "f1", URLs: []string{"https://x"}, Healthy: true}}
		}), "comment 8: - https://x"},
		{"new fork commit needs another review", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{fork}, []Running{{Name: "pr-8", Commit: "f0", URLs: []string{"https://x"}, Healthy: true}}
		}), "comment 8: review this commit"},
		{"comment includes the URL", stateWith(func(s *State) {
			s.Open, s.Running, s.Done = []PullRequest{seven}, []Running{running}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "comment 7: - https://pr-7.example.org"},
		{"idle preview is reported as idle", stateWith(func(s *State) {
			idle := running
			idle.Idle = true
			s.Open, s.Running, s.Done = []PullRequest{seven}, []Running{idle}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "comment 7: **The preview is idle.**"},
		{"comment includes the URL of a CI preview", stateWith(func(s *State) {
			s.Preview, s.Open, s.Running = false, []PullRequest{seven}, []Running{running}
		}), "comment 7: - https://pr-7.example.org"},
		{"outdated CI preview names its commit", stateWith(func(s *State) {
			s.Preview, s.Open, s.Running = false, []PullRequest{{Number: 7, Commit: "c2"}}, []Running{running}
		}), "comment 7: It serves `c1`, not the latest commit `c2`."},
		{"unchanged comment is not reposted", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{seven}, []Running{running}
			s.Done = []swarm.Review{commented(*s, 7)}
		}), ""},
		{"plan blocked on an image backs off", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{{Number: 7, Commit: "c1", Waits: noon.Add(-time.Minute)}}, []Running{running}
			s.Done = []swarm.Review{commented(*s, 7)}
			s.Done[0].About = Waiting(s.Done[0].About)
		}), ""},
		{"plan blocked on an image is retried", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{seven}, []Running{running}
			s.Done = []swarm.Review{commented(*s, 7)}
			s.Done[0].About = Waiting(s.Done[0].About)
		}), "comment 7"},
		{"comment is updated when the base changes", stateWith(func(s *State) {
			s.Open, s.Running = []PullRequest{seven}, []Running{running}
			s.Done, s.Open = []swarm.Review{commented(*s, 7)}, []PullRequest{{Number: 7, Commit: "c1", Base: "b2"}}
		}), "comment 7"},
		{"new commit updates the preview", stateWith(func(s *State) {
			s.Open, s.Running, s.Done = []PullRequest{{Number: 7, Commit: "c2"}}, []Running{running}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "start 7"},
		{"expired preview is not restarted", stateWith(func(s *State) {
			s.Open, s.Done = []PullRequest{seven}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "comment 7: has expired"},
		{"commit that changes no stack needs no preview", stateWith(func(s *State) {
			s.Open, s.Done = []PullRequest{seven}, []swarm.Review{{Number: 7, Preview: "c1", Refused: Unchanged}}
		}), "comment 7"},
		{"preview failure is reported immediately", stateWith(func(s *State) {
			s.Open, s.Done = []PullRequest{{Number: 7, Commit: "c1", Refused: noon}}, []swarm.Review{{Number: 7, Preview: "c1", Refused: "no image\n@all"}}
		}), "comment 7:     no image\n    @all"},
		{"failed preview is retried", stateWith(func(s *State) {
			s.Open, s.Done = []PullRequest{{Number: 7, Commit: "c1", Refused: noon.Add(-TryAgain)}}, []swarm.Review{{Number: 7, Preview: "c1", Refused: "no image"}}
		}), "start 7"},
		{"failed plan backs off", stateWith(func(s *State) {
			s.Preview, s.Open = false, []PullRequest{{Number: 7, Commit: "c1", Unplanned: noon.Add(-time.Minute)}, fork}
		}), "comment 8"},
		{"pull request closed: preview is removed", stateWith(func(s *State) {
			s.Running, s.Done = []Running{running}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "end 7, over, with its preview"},
		{"pull request closed: externally managed preview is kept", stateWith(func(s *State) {
			s.Preview, s.Running, s.Done = false, []Running{running}, []swarm.Review{{Number: 7}}
		}), "end 7, over"},
		{"disabling previews removes them", stateWith(func(s *State) {
			s.Preview, s.Open, s.Running, s.Done = false, []PullRequest{seven}, []Running{running}, []swarm.Review{{Number: 7, Preview: "c1"}}
		}), "end 7, with its preview"},
		{"disabling everything ends all reviews", State{Now: noon, Running: []Running{running}, Done: []swarm.Review{{Number: 7, Preview: "c1"}}}, "end 7, over, with its preview"},
	} {
		var got []string
		for _, action := range tc.s.Next() {
			got = append(got, formatAction(action))
		}
		text := strings.Join(got, "; ")
		prefix, substr, _ := strings.Cut(tc.want, ": ")
		if !strings.HasPrefix(text, prefix) || !strings.Contains(text, substr) || (text == "") != (tc.want == "") || len(got) > 1 {
			t.Errorf("%s: got %q, want %q", tc.name, text, tc.want)
		}
	}
}

// A commit to the base branch can queue many other pull requests for replanning.
func TestNewCommitsAreHandledFirst(t *testing.T) {
	state := State{Now: noon, Comment: true, Open: []PullRequest{{Number: 9, Commit: "c"}, {Number: 8, Commit: "c", New: true}, {Number: 7, Commit: "c"}}}
	state.Done = []swarm.Review{{Number: 1, Comment: 5}}
	var order []string
	for _, action := range state.Next() {
		order = append(order, action.Name())
	}
	if got := strings.Join(order, ", "); got != "end 1, comment 8, comment 9, comment 7" {
		t.Errorf("got order %s, want cleanup first, then new commits", got)
	}
}

func TestPlanIsInvalidatedOnlyByItsInputs(t *testing.T) {
	needs := []string{"shop/compose.yaml", "shop/static/", "docs"}
	for file, want := range map[string]bool{
		"shop/compose.yaml": true, "shop/static/a/b": true, "shop": true, "docs/a": true,
		"shop/other.yaml": false, "blog/compose.yaml": false, "shop/compose.yaml.bak": false,
	} {
		if got := Concerns([]string{"README.md", file}, needs); got != want {
			t.Errorf("Concerns(%s) = %t, want the opposite", file, got)
		}
	}
	if !Concerns([]string{"x"}, []string{"/"}) || Concerns(nil, needs) {
		t.Error("want any change to affect a plan that needs the whole tree, and an empty change to affect none")
	}
}

func formatAction(action Action) string {
	text := fmt.Sprintf("%s %d", action.Act, action.For.Number)
	if action.Over {
		text += ", over"
	}
	if action.Runs {
		text += ", with its preview"
	}
	if action.Text != "" {
		text += ": " + action.Text
	}
	return text
}

func TestCommentIsTruncatedAndSanitized(t *testing.T) {
	long := codeBlock(strings.Repeat("é", 5000) + "\r@all\x00")
	if len(long) > maxReasonSize+20 || strings.ContainsAny(long, "\r\x00") {
		t.Errorf("got %d bytes, want truncated text without control characters", len(long))
	}
	if got := Text("production", "It changes nothing.\n", ""); got != "**production**: It changes nothing.\n"+separator {
		t.Errorf("%q", got)
	}
}
