package news

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestMessageEndsWithLatestStateOfEachStack(t *testing.T) {
	down := func(stack swarm.StackName) swarm.Notification {
		return swarm.Notification{Event: swarm.NewsDown, Stack: stack}
	}
	up := swarm.Notification{Event: swarm.NewsHealthy, Stack: "shop", Again: true}
	got := Compose(swarm.Outbox{News: []swarm.Notification{down("shop"), up, down("blog"), down("shop")}}, false).Text()
	if want := "stacks shop and blog are down\nstack shop is healthy again\nstack shop is down"; got != want {
		t.Errorf("got message\n%s\nwant\n%s", got, want)
	}
}

func TestLongReasonNeverEndsInsideCommand(t *testing.T) {
	const command = "`gitswarm policy grant shop/web host-path /srv/shop`"
	for length := maxReasonLen - 2*len(command); length < maxReasonLen; length++ {
		refused := swarm.Notification{Event: swarm.NewsDown, Stack: "shop", Why: strings.Repeat("x", length) + " " + command + " or remove it"}
		got := Compose(swarm.Outbox{News: []swarm.Notification{refused}}, true).Text()
		if !strings.Contains(got, "xxx") || strings.Contains(got, "`gitswarm p") && !strings.Contains(got, command) {
			t.Fatalf("got message\n%s", got)
		}
	}
}
