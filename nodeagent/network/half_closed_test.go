package network

import (
	"strings"
	"testing"
)

func TestHalfClosedConnectionsAreTrackedForAnHour(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	expect := func(where, want string) {
		t.Helper()
		if got := strings.TrimSpace(l.run(where, "sysctl", "-n", closeWaitKey)); got != want {
			t.Errorf("%s: the timeout is %s, want %s", where, got, want)
		}
	}
	expect("host", "3600")
	expect(client, "3600")
	for _, c := range []struct{ set, want string }{{"7200", "7200"}, {"90", "3600"}} {
		l.run("host", "sysctl", "-qw", closeWaitKey+"="+c.set)
		_, err := l.network.Check(t.Context())
		check(t, err)
		expect("host", c.want)
	}
	check(t, l.network.Destroy(t.Context()))
	expect("host", "90")
}
