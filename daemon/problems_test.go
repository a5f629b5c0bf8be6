package daemon

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// alertingLeader evaluates alerts as the leader does, in virtual time.
type alertingLeader struct {
	now      time.Time
	tracker  news.Tracker
	notified map[string]string
	told     string    // the runtime of shop that was last reported
	since    time.Time // when the runtime began to differ from told
}

func newAlertingLeader() *alertingLeader {
	l := &alertingLeader{now: time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC), notified: map[string]string{}}
	l.watch(nil)
	return l
}

// watch keeps a cluster in one state for ten minutes, and returns its last status and all alerts. The tracker is
// replaced halfway, as by a change of the leader.
func (l *alertingLeader) watch(arrange func(*problemCluster)) (last status.Status, alerts []news.Alert) {
	for step := range 40 {
		if l.now = l.now.Add(15 * time.Second); step == 30 {
			l.tracker = news.Tracker{}
		}
		c := newProblemCluster(l.now)
		if arrange != nil {
			arrange(c)
		}
		c.stack().Rollout.Began, c.stack().Told = c.stack().Rollout.Began.Truncate(24*time.Hour), l.told
		change := c.NewsOf(*c.stack(), l.since)
		if l.since = change.Since; change.Runtime != "" {
			l.told, c.stack().Told = string(change.Runtime), string(change.Runtime)
		}
		states, found, _ := l.tracker.Evaluate(news.SituationOf(c.Snapshot), l.notified)
		maps.Copy(l.notified, states)
		maps.DeleteFunc(l.notified, func(_, state string) bool { return state == "" })
		last, alerts = status.New(c.Snapshot), append(alerts, found...)
	}
	return last, alerts
}

type problemCollector status.Status

func (problemCollector) Describe(to chan<- *prometheus.Desc)   { meters{}.Describe(to) }
func (c problemCollector) Collect(to chan<- prometheus.Metric) { collectProblems(to, status.Status(c)) }

// streamedProblems returns the problems in the first message of the web UI's live stream.
func streamedProblems(t *testing.T, s status.Status) []status.Problem {
	t.Helper()
	response := httptest.NewRecorder()
	new(page.Live).Serve(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/live", nil), page.View{
		Read: func() page.Contents { return page.Contents{Status: s} }, Once: true,
		Changes: func() <-chan struct{} { return nil }, Answers: func() bool { return true },
	})
	for line := range strings.Lines(response.Body.String()) {
		var message struct {
			Set struct {
				Cluster *status.Status `json:"cluster/"`
			}
		}
		if json.Unmarshal([]byte(strings.TrimPrefix(line, "data:")), &message) == nil && message.Set.Cluster != nil {
			return message.Set.Cluster.Problems
		}
	}
	t.Fatalf("the stream has no status: %s", response.Body)
	return nil
}

// presented returns the codes in a status, in its metrics and in the web UI's live stream.
func presented(t *testing.T, s status.Status) map[string][]status.Code {
	t.Helper()
	codes := map[string][]status.Code{"status": nil, "metrics": nil, "web UI": nil}
	for _, p := range s.Problems {
		codes["status"] = append(codes["status"], p.Code)
	}
	for _, p := range streamedProblems(t, s) {
		codes["web UI"] = append(codes["web UI"], p.Code)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(problemCollector(s))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			for _, label := range metric.GetLabel() {
				if label.GetName() == "code" {
					codes["metrics"] = append(codes["metrics"], status.Code(label.GetValue()))
				}
			}
		}
	}
	return codes
}

func TestEveryProblemIsPresentedEverywhereAndCleared(t *testing.T) {
	for _, definition := range status.Definitions() {
		code := definition.Code
		t.Run(string(code), func(t *testing.T) {
			scenario, ok := problemScenarios[code]
			if !ok {
				t.Fatal("the code has no entry in problemScenarios")
			}
			leader := newAlertingLeader()
			raised, alerts := leader.watch(scenario.raise)
			for place, codes := range presented(t, raised) {
				if !slices.Contains(codes, code) {
					t.Errorf("%s has only %v", place, codes)
				}
			}
			receiver := swarm.Receiver{On: []swarm.NotificationEvent{definition.Event}}
			alerts = slices.DeleteFunc(alerts, func(a news.Alert) bool { return a.Problem.Code != string(code) || !a.Concerns(receiver) })
			if len(alerts) != 1 {
				t.Fatalf("got %d alerts, want 1: %+v", len(alerts), alerts)
			}
			if alerts[0].Concerns(swarm.Receiver{}) == (definition.Event == swarm.NewsInfo) {
				t.Errorf("a receiver without filters must get all events except info")
			}

			cleared, alerts := leader.watch(scenario.fix)
			for place, codes := range presented(t, cleared) {
				if len(codes) > 0 {
					t.Errorf("after the fix, %s has %v", place, codes)
				}
			}
			for key, state := range leader.notified {
				if !strings.HasPrefix(state, "healthy ") {
					t.Errorf("after the fix, the alert %q is %q", key, state)
				}
			}
			endsSilently := code == "image-update-failed" || code == "failed-over"
			if !endsSilently && !slices.ContainsFunc(alerts, func(a news.Alert) bool { return a.Event == swarm.NewsHealthy }) {
				t.Errorf("no notification says that it is resolved: %+v", alerts)
			}
		})
	}
}

func loseDatabaseNode(c *problemCluster) {
	c.backUp(time.Minute).Node = "w1"
	pushedImage("w1", "w2")(c)
	c.makeQuorumGroup(0)
	c.lose(1)
}

func messageFor(r swarm.Receiver, alerts []news.Alert) string {
	var box swarm.Outbox
	for _, a := range alerts {
		if a.Concerns(r) {
			box = news.Enqueue(box, a.Notification)
		}
	}
	if len(box.News) == 0 {
		return ""
	}
	return news.Compose(box, false).Text()
}

func TestDeadNodeIsOneProblemAndOneAlert(t *testing.T) {
	leader := newAlertingLeader()
	got, alerts := leader.watch(loseDatabaseNode)
	if len(got.Problems) != 6 || got.Problems[0].Code != "node-down" {
		t.Fatalf("got %+v, want node-down and five consequences", got.Problems)
	}
	for _, p := range got.Problems[1:] {
		if p.Cause != got.Problems[0].ID {
			t.Errorf("%s has the cause %q", p.ID, p.Cause)
		}
	}
	const want = "node w1 is unreachable\n  affects shop (stack-degraded), shop/data (volume-unavailable), "
	if text := messageFor(swarm.Receiver{}, alerts); !strings.HasPrefix(text, want) || strings.Count(text, "\n") != 1 {
		t.Errorf("got the message %q, want two lines that start with %q", text, want)
	}
	team := swarm.Receiver{Stacks: []string{"shop"}}
	if text := messageFor(team, alerts); !strings.Contains(text, "stack shop lost replicas") {
		t.Errorf("a receiver for one stack got %q", text)
	}

	_, alerts = leader.watch(freshBackup)
	if text := messageFor(swarm.Receiver{}, alerts); text != "node w1 became reachable again" {
		t.Errorf("got the recovery %q", text)
	}
	if text := messageFor(team, alerts); !strings.Contains(text, "stack shop is healthy again") {
		t.Errorf("a receiver for one stack got the recovery %q", text)
	}
}

func TestConsequenceThatOutlastsItsCauseGetsItsOwnAlert(t *testing.T) {
	leader := newAlertingLeader()
	leader.watch(func(c *problemCluster) { c.lose(2) })
	_, alerts := leader.watch(problemScenarios["stack-degraded"].raise)
	if text := messageFor(swarm.Receiver{}, alerts); !strings.Contains(text, "stack shop lost replicas") {
		t.Errorf("got %q", text)
	}
	if text := messageFor(swarm.Receiver{Stacks: []string{"shop"}}, alerts); text != "" {
		t.Errorf("a receiver that already had the alert got %q", text)
	}
}

func TestCrashLoopDoesNotHideThatTheSiteIsDown(t *testing.T) {
	leader := newAlertingLeader()
	leader.watch(problemScenarios["crash-loop"].raise)
	_, alerts := leader.watch(func(c *problemCluster) {
		problemScenarios["crash-loop"].raise(c)
		problemScenarios["stack-down"].raise(c)
		c.task(len(c.Tasks["shop"]) - 1).Status.State = swarm.TaskFailed
	})
	if text := messageFor(swarm.Receiver{}, alerts); !strings.Contains(text, "stack shop is down") {
		t.Errorf("got %q", text)
	}
}

func TestProblemThatComesAndGoesAlertsOnce(t *testing.T) {
	step := 0
	_, alerts := newAlertingLeader().watch(func(c *problemCluster) {
		if step++; step%6 < 4 {
			problemScenarios["api-port-in-use"].raise(c)
		}
	})
	if len(alerts) != 1 {
		t.Errorf("got %+v, want one alert", alerts)
	}
}

// The states are those that the last release stores for the same cluster.
func TestUpgradeRepeatsNoAlert(t *testing.T) {
	leader := newAlertingLeader()
	leader.told, leader.notified = "degraded", map[string]string{
		"node w2": "down", "replicas of shop": "degraded", "commit of shop": "refused main@sha1:2222222", "source apps": "unreadable",
		"data backup location of shop/data in shop": "backup-at-risk",
	}
	_, alerts := leader.watch(func(c *problemCluster) {
		freshBackup(c)
		c.lose(2)
		c.push(swarm.ProblemPolicy)
		c.Sources[0].Status.Problem = "timed out"
	})
	if len(alerts) > 0 {
		t.Errorf("got %+v", alerts)
	}
}
