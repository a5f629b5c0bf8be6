package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAlertsNameTheEnvironment(t *testing.T) {
	withLeader(t, &fakeWebhook{}, func(l *leader) {
		l.do(store.Command{PutSource: &swarm.Source{ID: "apps", Environment: "staging"}})
		l.fail("shop")
		l.advance(time.Minute)
		body := l.hook.calls()[0].body
		l.want(body, strings.Contains(body, "stack shop in staging failed") && strings.Contains(body, `"environment":"staging"`), true)
	})
}
