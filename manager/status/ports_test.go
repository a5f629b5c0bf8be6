package status

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPortChangesTellLoopbackFromPublic(t *testing.T) {
	stack := func(ports ...swarm.Port) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{{Name: "cache", Ports: ports}}}
	}
	same := swarm.Port{Target: 80, Published: 80}
	before := stack(same, swarm.Port{Target: 6379, Published: 6379, Address: "127.0.0.1"})
	after := stack(same, swarm.Port{Target: 6379, Published: 6379})
	after.Services[0].Task.HostPorts = []swarm.Port{{Target: 53, Protocol: swarm.UDP, Address: "::1", Host: true}}
	const want = "[opens 0.0.0.0:6379->6379/tcp (public) for cache opens [::1]:?->53/udp (loopback, host) for cache " +
		"closes 127.0.0.1:6379->6379/tcp (loopback) for cache]"
	if got := fmt.Sprint(PortChanges(before, after)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := PortChanges(nil, before); len(got) != 2 || !got[0].Public || got[1].Public {
		t.Errorf("a new stack: %+v", got)
	}
}
