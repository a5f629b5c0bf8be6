package notify

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// chat is a receiver that responds with status to the messages that it dislikes.
type chat struct {
	fakeWebhook
	shown string
}

func newChat(status int, dislikes func(body string) bool) *chat {
	c := &chat{}
	c.judge = func(body string) int {
		if dislikes(body) {
			return status
		}
		c.shown += body + "\n"
		return http.StatusOK
	}
	return c
}

func (c *chat) count(text string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Count(c.shown, text)
}

// queueFailures fills the outbox of ops with one alert for each stack, each from another commit.
func queueFailures(t *testing.T, s *store.Store, reason string, stacks ...swarm.StackName) {
	t.Helper()
	var box swarm.Outbox
	for i, stack := range stacks {
		box.News = append(box.News, swarm.Notification{
			At: s.Now(), Event: swarm.NewsFailed, Stack: stack, Revision: swarm.NewRevision("main", fmt.Sprintf("%040d", i)), Why: reason,
		})
	}
	propose(t, s, store.Command{Tell: &swarm.Told{Boxes: map[string]swarm.Outbox{"ops": box}, Version: s.View().Told().Version}})
}

const textOnly = `{"text": "{{text}}"}`

func TestLongBatchIsSplitWithoutLoss(t *testing.T) {
	for _, r := range []swarm.Receiver{{Body: textOnly}, {Kind: swarm.ReceiverSlack}} {
		c := newChat(http.StatusBadRequest, func(body string) bool { return len(body) > 2000 })
		withLeader(t, &c.fakeWebhook, func(l *leader) {
			r.Name, r.Reasons = "ops", true
			l.subscribe(r)
			stacks := []swarm.StackName{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n"}
			queueFailures(l.T, l.Store, strings.Repeat("x", 290), stacks...)
			l.advance(20 * time.Second)
			for _, stack := range stacks {
				l.want("reasons of "+string(stack), c.count("  "+string(stack)+": "+strings.Repeat("x", 290)), 1)
			}
			l.want("problem", l.Receivers()[0].Problem, "")
		})
	}
}

func TestRejectedAlertIsReportedAndBlocksNoOther(t *testing.T) {
	const retries = 160 * time.Second
	for status, delay := range map[int]time.Duration{400: 0, 403: 0, 413: 0, 422: 0, 500: retries, 502: retries, 503: retries, 504: retries} {
		c := newChat(status, func(body string) bool { return strings.Contains(body, "spam") })
		withLeader(t, &c.fakeWebhook, func(l *leader) {
			l.subscribe(swarm.Receiver{Name: "ops", Body: textOnly, On: []swarm.NotificationEvent{swarm.NewsFailed}})
			l.subscribe(swarm.Receiver{Name: "other", Body: textOnly, On: []swarm.NotificationEvent{swarm.NewsWarning}})
			queueFailures(l.T, l.Store, "", "blog", "spam", "shop", "wiki")
			l.advance(delay + 15*time.Second)
			for _, text := range []string{"stack blog", "stack shop", "stack wiki", "an alert could not be delivered"} {
				l.want(fmt.Sprintf("after %d, messages with %q", status, text), c.count(text), 1)
			}
			l.want("problem", strings.HasPrefix(l.Receivers()[0].Problem, fmt.Sprint("missed 1 alert: ops.test returned ", status)), true)
			l.advance(2 * time.Minute)
			l.want("warnings to the other receiver", c.count("receiver ops: alerts-missed"), 1)

			_, err := l.TestReceiver(l.Context(), "ops")
			l.want("error of the test", err, nil)
			l.want("problems after a test", len(l.Failing()), 0)
		})
	}
}

func TestAlertIsSentWithoutItsRejectedReason(t *testing.T) {
	c := newChat(http.StatusForbidden, func(body string) bool { return strings.Contains(body, "SELECT") })
	withLeader(t, &c.fakeWebhook, func(l *leader) {
		l.subscribe(swarm.Receiver{Name: "ops", Reasons: true})
		queueFailures(l.T, l.Store, "SELECT * FROM users", "shop")
		l.advance(10 * time.Second)
		l.want("alerts about shop", c.count(`"stack":"shop"`), 1)
	})
}

func TestAlertsWaitForAReceiverThatRejectsEverything(t *testing.T) {
	for _, status := range []int{400, 401, 403, 404, 429, 500, 502, 503} {
		var repaired atomic.Bool
		c := newChat(status, func(string) bool { return !repaired.Load() })
		withLeader(t, &c.fakeWebhook, func(l *leader) {
			l.subscribe(swarm.Receiver{Name: "ops", Body: textOnly, On: []swarm.NotificationEvent{swarm.NewsFailed}})
			queueFailures(l.T, l.Store, "", "blog", "shop")
			l.advance(5 * time.Minute)
			repaired.Store(true)
			l.advance(6 * time.Minute)
			l.want(fmt.Sprint("alerts after ", status), [2]int{c.count("stack blog"), c.count("stack shop")}, [2]int{1, 1})
			l.want("in order", strings.Index(c.shown, "stack blog") < strings.Index(c.shown, "stack shop"), true)
			l.want("notices", c.count("could not be delivered"), 0)
			l.want("problem", l.Receivers()[0].Problem, "")
		})
	}
}

func TestAlertSurvivesARecoveryBetweenRequests(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{400, 400}}, func(l *leader) {
		l.fail("shop")
		l.advance(10 * time.Second)
		l.want("messages", l.received("ops"), "failed shop; failed shop; warning; failed shop")
		l.want("problem", l.Receivers()[0].Problem, "")
	})
}

func TestEmailReachesWhomItCan(t *testing.T) {
	for name, tt := range map[string]struct {
		to         []string
		stack      swarm.StackName
		persistent bool
		want       string // in the only message; empty if the alert must stay queued
		problem    string
	}{
		"unknown recipient":  {to: []string{"gone@d.test", "c@d.test"}, want: "stack shop", problem: "550"},
		"full mailbox":       {to: []string{"full@d.test", "c@d.test"}},
		"mailbox stays full": {to: []string{"full@d.test", "c@d.test"}, persistent: true, want: "stack shop", problem: "452"},
		"no valid recipient": {to: []string{"gone@d.test", "gone@e.test"}},
		"content filter":     {to: []string{"c@d.test"}, stack: "spam", want: "could not be delivered", problem: "554"},
		"both":               {to: []string{"gone@d.test", "c@d.test"}, stack: "spam", want: "could not be delivered", problem: "554"},
	} {
		t.Run(name, func(t *testing.T) {
			server, r := serveSMTP(t, "smtp", func(conn net.Conn) net.Conn { return conn })
			r.To = tt.to
			n := New(Config{Store: newStore(t), Log: slog.New(slog.DiscardHandler)})
			if err := n.SetReceiver(t.Context(), r, "ana"); err != nil {
				t.Fatal(err)
			}
			queueFailures(t, n.Store, "", cmp.Or(tt.stack, "shop"))
			_, err := delivery{Notifier: n, receiver: r, persistent: tt.persistent}.run(t.Context())
			got := n.Receivers()[0]
			if tt.want == "" {
				if err == nil || got.Waiting != 1 || len(server.messages) > 0 {
					t.Errorf("got error %v, %d waiting and %d sent, want a retry", err, got.Waiting, len(server.messages))
				}
				return
			}
			if err != nil || got.Waiting != 0 || len(server.messages) != 1 || !strings.Contains(got.Problem, tt.problem) {
				t.Fatalf("got error %v, %d waiting, %d sent and problem %q", err, got.Waiting, len(server.messages), got.Problem)
			}
			if text := <-server.messages; !strings.Contains(text, tt.want) {
				t.Errorf("the message lacks %q:\n%s", tt.want, text)
			}
		})
	}
}

func TestAlertRejectedWithRetryAfterBlocksNoOther(t *testing.T) {
	c := newChat(http.StatusServiceUnavailable, func(body string) bool { return strings.Contains(body, "spam") })
	c.retryAfter = "60"
	withLeader(t, &c.fakeWebhook, func(l *leader) {
		l.subscribe(swarm.Receiver{Name: "ops", Body: textOnly, On: []swarm.NotificationEvent{swarm.NewsFailed}})
		queueFailures(l.T, l.Store, "", "blog", "spam", "shop", "wiki")
		l.advance(20 * time.Minute)
		for _, text := range []string{"stack blog", "stack shop", "stack wiki", "an alert could not be delivered"} {
			l.want(fmt.Sprintf("messages with %q", text), c.count(text), 1)
		}
		l.want("problem", strings.HasPrefix(l.Receivers()[0].Problem, "missed 1 alert: ops.test returned 503"), true)
		calls := c.calls()
		for i, call := range calls[:len(calls)-1] {
			if gap := calls[i+1].at.Sub(call.at); strings.Contains(call.body, "spam") && gap < time.Minute {
				l.Errorf("request %d came %s after a Retry-After of a minute", i+1, gap)
			}
		}
	})
}
