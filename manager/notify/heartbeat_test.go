package notify

import (
	"net/http"
	"strings"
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
