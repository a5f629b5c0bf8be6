package manager

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/manager/notify"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// notifierFeedback adapts a Notifier to the manager's Feedback interface.
type notifierFeedback struct{ *notify.Notifier }

func (p notifierFeedback) Lead(ctx context.Context, _ func(context.Context, swarm.Digest) (*swarm.Stack, error)) error {
	return p.Notifier.Lead(ctx)
}

// The notifications come from the real commit pipeline.
func TestCommitOutcomesAreNotified(t *testing.T) {
	s := newSite(t)
	var mu sync.Mutex
	var received []string
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		_ = json.NewDecoder(r.Body).Decode(&message) // a decoding error leaves the text empty, which fails the test
		mu.Lock()
		defer mu.Unlock()
		received = append(received, message.Text)
	}))
	t.Cleanup(chat.Close)
	waitForMessage := func(want string) {
		t.Helper()
		s.until("a notification contains "+want, func(*store.View) bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.ContainsFunc(received, func(text string) bool { return strings.Contains(text, want) })
		})
	}

	notifier := notify.New(notify.Config{Store: s.config.Store, Log: slog.New(slog.DiscardHandler)})
	s.config.Feedback = notifierFeedback{notifier}
	s.lead()
	s.image("1")
	for _, event := range []swarm.NotificationEvent{swarm.NewsHealthy, swarm.NewsRefused, swarm.NewsRolledBack} { // one receiver per event, because each receiver is rate limited
		must(t, notifier.SetReceiver(t.Context(), swarm.Receiver{Name: string(event), URL: chat.URL + "/slack", On: []swarm.NotificationEvent{event}, Reasons: true}, "ana"))
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", "")})
	waitForMessage("stacks blog and shop are healthy: main@")

	s.push(map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n")})
	s.synced()
	waitForMessage("stack shop was refused: main@")
	waitForMessage("privileged")

	broken := strings.Replace(web("1", "    environment: {BROKEN: \"1\"}\n"), "monitor: 0s", "monitor: 1h", 1)
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": broken})
	s.synced()
	s.until("blog is rolled back", func(v *store.View) bool {
		record, _ := v.Stack("blog")
		for _, task := range v.Tasks("blog") {
			if record.Rollout.Phase == swarm.PhaseProgressing && task.Status.State == swarm.TaskHealthy && !task.Created.Before(record.Rollout.Began) {
				exit := 3
				s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{
					Task: task.ID, Status: swarm.TaskStatus{State: swarm.TaskFailed, Exit: &exit, Cause: swarm.CauseContent, Message: "exited with code 3"},
				}}}})
			}
		}
		return record.Rollout.Phase == swarm.PhaseRolledBack
	})
	waitForMessage("stack blog was rolled back: main@")
	waitForMessage("code 3")
}
