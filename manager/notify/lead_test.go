package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// leader is a Notifier that leads in virtual time and has one receiver, ops.
type leader struct {
	*testing.T
	*Notifier
	hook *fakeWebhook
	stop func()
	log  logBuffer

	// If positive, conflictIn counts down the reads of the wall clock, of which each proposal makes
	// one. At zero, another writer changes the notification state.
	conflictIn atomic.Int32
}

type logBuffer struct {
	mu   sync.Mutex
	text string
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text += string(line)
	return len(line), nil
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text, text)
}

// withLeader runs test once the leader's startup delay has passed.
func withLeader(t *testing.T, hook *fakeWebhook, test func(*leader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{T: t, hook: hook}
		state := newStoreWithClock(t, func() time.Time {
			if l.conflictIn.Add(-1) == 0 {
				l.do(store.Command{Tell: &swarm.Told{Version: l.Store.View().Told().Version}})
			}
			return time.Now()
		})
		l.Notifier = New(Config{Store: state, Client: hook, Log: slog.New(slog.NewTextHandler(&l.log, nil))})
		l.do(store.Command{PutSource: &swarm.Source{ID: "apps", URL: "/stacks.git"}})
		l.subscribe(swarm.Receiver{Name: "ops"})
		l.stop = lead(t, l.Notifier)
		l.advance(5 * time.Second)
		test(l)
	})
}

func (l *leader) do(c store.Command) {
	l.Helper()
	propose(l.T, l.Store, c)
}

func (l *leader) subscribe(r swarm.Receiver) {
	l.Helper()
	r.URL = "https://" + r.Name + ".test/to-" + r.Name
	if err := l.SetReceiver(l.Context(), r, "ana"); err != nil {
		l.Fatal(err)
	}
}

func (l *leader) fail(stack swarm.StackName) {
	l.Helper()
	commit(l.T, l.Store, stack, "c1", swarm.PhaseFailed)
}

// advance lets virtual time pass. The extra millisecond keeps the test off the notifier's timers.
func (l *leader) advance(d time.Duration) {
	time.Sleep(d + time.Millisecond)
	synctest.Wait()
}

func (l *leader) want(what string, got, want any) {
	l.Helper()
	if !reflect.DeepEqual(got, want) {
		l.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// received summarizes the requests to a receiver, separated by "; ".
func (l *leader) received(name string) string {
	l.Helper()
	var messages []string
	for _, c := range l.hook.calls() {
		var m message
		if err := json.Unmarshal([]byte(c.body), &m); err != nil {
			l.Fatal(err)
		}
		var items []string
		for _, n := range m.News {
			items = append(items, strings.TrimSpace(fmt.Sprintf("%s %s%s%s %s", n.Event, n.Stack, n.Node, n.Source, n.CronJob)))
		}
		if c.path == "/to-"+name {
			messages = append(messages, strings.Join(items, ", "))
		}
	}
	return strings.Join(messages, "; ")
}

// wantGaps checks the seconds between requests. The loop adds up to two seconds of debouncing.
func (l *leader) wantGaps(want ...int) {
	l.Helper()
	calls := l.hook.calls()
	if len(calls) != len(want)+1 {
		l.Fatalf("got %d requests, want %d", len(calls), len(want)+1)
	}
	for i, seconds := range want {
		if got := calls[i+1].at.Sub(calls[i].at).Seconds(); got < float64(seconds) || got > float64(seconds+2) {
			l.Errorf("request %d came %.0fs after the previous one, want %ds", i+2, got, seconds)
		}
	}
}

func TestReceiversGetOnlyWhatTheySubscribedTo(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		l.subscribe(swarm.Receiver{Name: "team", Stacks: []string{"shop*"}})
		l.subscribe(swarm.Receiver{Name: "quiet", On: []swarm.NotificationEvent{swarm.NewsDown}})
		l.fail("blog")
		l.fail("shop")
		l.subscribe(swarm.Receiver{Name: "team", Stacks: []string{"shop"}}) // must not swallow the pending alerts
		l.advance(4 * time.Second)
		l.want("requests while more notifications may follow", len(l.hook.calls()), 0)
		l.advance(4 * time.Second)
		l.want("ops", l.received("ops"), "failed blog, failed shop")
		l.want("team", l.received("team"), "failed shop")
		l.advance(2 * time.Minute)
		l.want("requests", len(l.hook.calls()), 2)
		l.want("warnings", l.log.count("WARN"), 0)
	})
}

func TestIdleNotifierWritesNothing(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		version := l.Store.View().Told().Version
		l.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}})
		l.advance(time.Minute)
		l.want("version with nothing to report", l.Store.View().Told().Version, version)

		l.want("error", l.RemoveReceiver(l.Context(), "ops", "ana"), nil)
		version = l.Store.View().Told().Version
		l.fail("shop")
		l.advance(time.Minute)
		l.want("version without receivers", l.Store.View().Told().Version, version)
	})
}

func TestBackoffDoublesAndResetsAfterSuccess(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{500, 500, 500, 200, 500}}, func(l *leader) {
		l.fail("shop")
		l.advance(90 * time.Second)
		l.wantGaps(10, 20, 40)
		l.want("problem after a success", l.Receivers()[0].Problem, "")
		l.want("warnings", l.log.count("failed to send"), 3)
		l.fail("blog")
		l.advance(time.Minute)
		l.wantGaps(10, 20, 40, 30, 10)
	})
}

func TestRetryAfterPostponesDelivery(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{http.StatusTooManyRequests}, retryAfter: "100"}, func(l *leader) {
		l.fail("shop")
		l.advance(3 * time.Minute)
		l.wantGaps(100)
	})
}

func TestMessagesAreRateLimited(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		for _, stack := range []swarm.StackName{"a", "b", "c", "d"} {
			sent := len(l.hook.calls())
			l.fail(stack)
			for i := 0; i < 200 && len(l.hook.calls()) == sent; i++ {
				l.advance(time.Second)
			}
		}
		l.wantGaps(30, 60, 120)
	})
}

func TestSlowDeliveryIsNotStartedTwice(t *testing.T) {
	withLeader(t, &fakeWebhook{latency: 10 * time.Second}, func(l *leader) {
		l.fail("shop")
		l.hook.waitFor(l.T, 1)
		l.fail("blog")
		l.advance(2 * time.Minute)
		l.want("messages", l.received("ops"), "failed shop; failed blog")
	})
}

func TestHungDeliveryTimesOut(t *testing.T) {
	withLeader(t, &fakeWebhook{latency: time.Hour}, func(l *leader) {
		l.fail("shop")
		l.advance(40 * time.Second)
		l.wantGaps(15 + 10)
	})
}

func TestDeliveryGetsOneSecondToFinishWhenLeadershipEnds(t *testing.T) {
	for latency, waiting := range map[time.Duration]int{900 * time.Millisecond: 0, 2 * time.Second: 1} {
		withLeader(t, &fakeWebhook{latency: latency}, func(l *leader) {
			l.fail("shop")
			l.hook.waitFor(l.T, 1)
			l.stop()
			l.want("pending notifications", l.Receivers()[0].Waiting, waiting)

			// The next term waits for the previous one's deliveries, and forgets their backoff.
			lead(l.T, l.Notifier)
			l.advance(2 * time.Second)
			l.want("requests during the startup delay", len(l.hook.calls()), 1)
			l.advance(2 * time.Second)
			l.want("requests", len(l.hook.calls()), 1+waiting)
		})
	}
}

func TestConcurrentWriteNeitherLosesNorDuplicatesMessage(t *testing.T) {
	for read := range int32(10) {
		withLeader(t, &fakeWebhook{}, func(l *leader) {
			l.fail("shop")
			l.conflictIn.Store(read + 1)
			l.advance(9 * time.Second)
			l.want("pending notifications", l.Receivers()[0].Waiting, 0)
			l.advance(time.Minute)
			l.want("messages", l.received("ops"), "failed shop")
			l.want("warnings", l.log.count("WARN"), 0)
		})
	}
}

func TestNothingIsSentUnlessItCanBeRecorded(t *testing.T) {
	for _, tt := range []struct {
		failAfter time.Duration
		requests  int
		warning   string
	}{
		{0, 0, "failed to record notifications"},
		{3 * time.Second, 0, "failed to send"},
		{9 * time.Second, 1, "may be sent twice"},
	} {
		withLeader(t, &fakeWebhook{latency: 5 * time.Second}, func(l *leader) {
			l.fail("shop")
			l.advance(tt.failAfter)
			l.want("error", l.Store.Close(), nil)
			l.advance(20 * time.Second)
			l.stop()
			l.want("requests", len(l.hook.calls()), tt.requests)
			l.want(tt.warning, l.log.count(tt.warning), 2-tt.requests) // one retry within 20s
		})
	}
}

func TestRemovedReceiverGetsNothingMore(t *testing.T) {
	withLeader(t, &fakeWebhook{latency: 5 * time.Second}, func(l *leader) {
		l.fail("shop")
		l.hook.waitFor(l.T, 1)
		l.fail("blog")
		l.advance(2 * time.Second)
		l.want("error", l.RemoveReceiver(l.Context(), "ops", "ana"), nil)
		l.advance(time.Minute)
		l.want("messages", l.received("ops"), "failed shop")
		l.want("outboxes", len(l.Store.View().Told().Boxes), 0)
		l.want("second removal is ErrNotFound", errors.Is(l.RemoveReceiver(l.Context(), "ops", "ana"), store.ErrNotFound), true)
	})
}

func TestUndeliveredNotificationsExpire(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{500}}, func(l *leader) {
		l.fail("shop")
		l.hook.waitFor(l.T, 1)
		l.do(store.Command{At: l.Store.Now().Add(25 * time.Hour), PutGrants: &store.PutGrants{}})
		l.advance(2 * time.Minute)
		l.want("messages", l.received("ops"), "failed shop; warning")
		l.want("pending notifications", l.Receivers()[0].Waiting, 0)
		l.want("problem", l.Receivers()[0].Problem, "missed 1 alert: deliveries failed for a day")
	})
}

func TestFullOutboxCountsFurtherNotifications(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		var box swarm.Outbox
		for range 300 {
			box.News = append(box.News, swarm.Notification{At: l.Store.Now(), Event: swarm.NewsFailed, Stack: "blog"})
		}
		l.do(store.Command{Tell: &swarm.Told{Boxes: map[string]swarm.Outbox{"ops": box}, Version: l.Store.View().Told().Version}})
		l.fail("shop")
		l.advance(2 * time.Second)
		l.want("pending notifications", l.Receivers()[0].Waiting, 301)
	})
}

func TestDelayedAlertFiresWithoutFurtherChanges(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		l.do(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeDown}})
		l.do(store.Command{SawSource: &store.SawSource{Source: "apps", Status: swarm.SourceStatus{Problem: "timeout", Since: l.Store.Now()}}})
		l.advance(40 * time.Second)
		l.want("messages", l.received("ops"), string(swarm.NewsNodeLost)+" n1")
		l.advance(5 * time.Minute)
		l.want("messages", l.received("ops"), fmt.Sprintf("%s n1; %s apps", swarm.NewsNodeLost, swarm.NewsUnreadable))
	})
}

func TestCronJobAlerts(t *testing.T) {
	failed, overdue := string(swarm.NewsCronFailed)+" shop report", string(swarm.NewsCronOverdue)+" shop report"
	for name, tt := range map[string]struct {
		run     swarm.TaskState
		blocked string
		stack   store.AcceptStack
		quiet   time.Duration // nothing is sent before
		want    string
	}{
		"run fails":           {run: swarm.TaskFailed, want: failed},
		"run succeeds":        {run: swarm.TaskComplete},
		"run is replaced":     {run: swarm.TaskStopped, want: overdue},
		"run hangs":           {run: swarm.TaskHealthy, quiet: 55 * time.Second, want: overdue},
		"run cannot start":    {run: swarm.TaskComplete, blocked: "no node", quiet: 355 * time.Second, want: overdue},
		"preview":             {run: swarm.TaskFailed, stack: store.AcceptStack{Preview: &swarm.Preview{}}},
		"stack being removed": {run: swarm.TaskFailed, stack: store.AcceptStack{Removed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, &fakeWebhook{}, func(l *leader) {
				tt.stack.Name = "shop"
				l.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "blog"}, {Name: "shop", Preview: tt.stack.Preview}, tt.stack}}})
				record, _ := l.Store.View().Stack("shop")
				due := l.Store.Now().Truncate(time.Minute)
				l.do(store.Command{Decide: &store.Decide{Decision: swarm.Decision{
					Stack: "shop", Version: record.Version,
					Due: map[string]swarm.Due{"report": {Schedule: swarm.Schedule{Line: "* * * * *"}, At: due.Add(time.Minute), Why: tt.blocked}},
					Create: []swarm.Task{{
						ID: "report.1", Service: "shop/report", Node: "n1", Run: &swarm.Run{Due: due}, Status: swarm.TaskStatus{State: tt.run},
					}},
				}}})
				l.advance(tt.quiet)
				l.want("early messages", l.received("ops"), "")
				l.advance(10 * time.Second)
				l.want("messages", l.received("ops"), tt.want)
			})
		})
	}
}

func TestRejectedReceiverIsNotStored(t *testing.T) {
	n := New(Config{Store: newStore(t), Log: slog.New(slog.DiscardHandler)})
	if err := n.SetReceiver(t.Context(), swarm.Receiver{Name: "ops", URL: "ftp://ops.test"}, "ana"); err == nil {
		t.Error("an invalid receiver was accepted")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := n.SetReceiver(ctx, swarm.Receiver{Name: "ops", URL: "https://ops.test"}, "ana")
	if err == nil || !strings.Contains(err.Error(), "initialize notifications") || len(n.Receivers()) > 0 {
		t.Errorf("without a baseline: got %v and receivers %v, want an error and none", err, n.Receivers())
	}
}

func TestSoonerTreatsZeroAsNever(t *testing.T) {
	never, early, late := time.Time{}, time.Unix(1, 0), time.Unix(2, 0)
	for _, tt := range [][3]time.Time{{never, never, never}, {never, late, late}, {late, never, late}, {early, late, early}, {late, early, early}} {
		if got := sooner(tt[0], tt[1]); !got.Equal(tt[2]) {
			t.Errorf("sooner(%v, %v) = %v", tt[0], tt[1], got)
		}
	}
}
