package notify

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestHeartbeatIsSentEveryMinuteWhileLeadingAndCarriesNoAlerts(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{http.StatusNotFound}}, func(l *leader) {
		if err := l.RemoveReceiver(l.Context(), "ops", "ana"); err != nil {
			l.Fatal(err)
		}
		l.subscribe(swarm.Receiver{Name: "watchdog", Kind: swarm.ReceiverHeartbeat})
		l.advance(time.Second)
		if problem := l.Receivers()[0].Problem; !strings.Contains(problem, "watchdog.test returned") {
			l.Errorf("after a failed heartbeat, the problem is %q", problem)
		}
		l.fail("shop")
		l.advance(5 * time.Minute)
		l.want("requests", len(l.hook.calls()), 6)
		for _, call := range l.hook.calls() {
			l.want("body", call.body, "")
		}
		l.want("problem", l.Receivers()[0].Problem, "")
		l.want("queued alerts", l.Receivers()[0].Waiting, 0)

		l.stop()
		l.advance(time.Hour)
		l.want("requests without a leader", len(l.hook.calls()), 6)
	})
}

func TestHeartbeatTakesNoAlertOptions(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		r := swarm.Receiver{Name: "watchdog", Kind: swarm.ReceiverHeartbeat, URL: "https://watchdog.test/1", Stacks: []string{"shop"}}
		if err := l.SetReceiver(l.Context(), r, "ana"); err == nil || !strings.Contains(err.Error(), "--stack") {
			l.Errorf("got %v", err)
		}
	})
}

func TestHeartbeatThatKeepsFailingAlertsTheOtherReceivers(t *testing.T) {
	withLeader(t, &fakeWebhook{statusCodes: []int{404, 404, 404}}, func(l *leader) {
		l.subscribe(swarm.Receiver{Name: "watchdog", Kind: swarm.ReceiverHeartbeat})
		l.advance(time.Minute)
		l.want("failing after two heartbeats", len(l.Failing()), 0)
		l.advance(time.Minute)
		l.want("failing after three", len(l.Failing()), 1)
		l.advance(time.Minute)
		l.want("failing after a success", len(l.Failing()), 0)
		if !slices.ContainsFunc(l.hook.calls(), func(c call) bool { return c.path == "/to-ops" && strings.Contains(c.body, "receiver watchdog") }) {
			l.Errorf("ops got no alert: %+v", l.hook.calls())
		}
	})
}

func TestFailingReceiverIsAProblemUntilItIsRepaired(t *testing.T) {
	for name, repair := range map[string]func(*leader){
		"tested":      func(l *leader) { _, _ = l.TestReceiver(l.Context(), "ops") },
		"replaced":    func(l *leader) { l.subscribe(swarm.Receiver{Name: "ops"}) },
		"removed":     func(l *leader) { _ = l.RemoveReceiver(l.Context(), "ops", "ana") },
		"not leading": func(l *leader) { l.stop() },
	} {
		var up atomic.Bool
		c := newChat(503, func(string) bool { return !up.Load() })
		withLeader(t, &c.fakeWebhook, func(l *leader) {
			l.fail("shop")
			l.advance(4 * time.Minute)
			l.want("failing", len(l.Failing()), 1)
			l.want("queued alerts, none about the receiver itself", l.Receivers()[0].Waiting, 1)
			up.Store(true)
			repair(l)
			l.want("failing when "+name, len(l.Failing()), 0)
		})
	}
}
