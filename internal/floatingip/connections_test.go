package floatingip

import (
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
)

func TestDrainIgnoresConnectionsThatAFailoverBroke(t *testing.T) {
	const established, held = 120 * time.Hour, time.Hour
	timeouts := conntrackTimeouts{time.Minute, established, 5 * time.Minute, 2 * time.Minute, time.Minute}
	for name, tt := range map[string]struct {
		state     uint8
		remaining time.Duration
		live      bool
	}{
		"opening":               {nl.TCP_CONNTRACK_SYN_RECV, 59 * time.Second, true},
		"never opened":          {nl.TCP_CONNTRACK_SYN_RECV, 45 * time.Second, false},
		"idle":                  {nl.TCP_CONNTRACK_ESTABLISHED, established - held/2, true},
		"from an earlier lease": {nl.TCP_CONNTRACK_ESTABLISHED, established - 2*held, false},
		"sending":               {nl.TCP_CONNTRACK_ESTABLISHED, 299 * time.Second, true},
		"never acknowledged":    {nl.TCP_CONNTRACK_ESTABLISHED, 285 * time.Second, false},
		"closing":               {nl.TCP_CONNTRACK_CLOSE_WAIT, 59 * time.Second, true},
		"never closed":          {nl.TCP_CONNTRACK_FIN_WAIT, 105 * time.Second, false},
		"closed":                {nl.TCP_CONNTRACK_TIME_WAIT, 2 * time.Minute, false},
	} {
		if got := timeouts.isLive(tt.state, tt.remaining, held); got != tt.live {
			t.Errorf("%s: live = %t", name, got)
		}
	}
}
