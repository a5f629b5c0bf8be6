package machine

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestDestinationIsTheLabelOrElseTheAddress(t *testing.T) {
	for _, c := range []struct{ host, address, label, want string }{
		{cli.DefaultHost, "10.0.0.2:2377", "", "root@10.0.0.2"},
		{cli.DefaultHost, "", "", "root@w1"},
		{"https://m1:2380", "[fd00::2]:2377", "", "root@fd00::2"},
		{"ssh://ana@m1:2222", "10.0.0.2:2377", "", "ana@10.0.0.2"},
		{"ssh://ana@m1", "10.0.0.2:2377", "ssh://bo@[fd00::2]:2222", "ssh://bo@[fd00::2]:2222"},
	} {
		node := status.Node{Hostname: "w1", Address: c.address, Labels: map[string]string{LoginLabel: c.label}}
		if got := destinationOf(node, sshGateway(c.host)); got != c.want || !validDestination.MatchString(got) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestDestinationCannotCarryOptionsOrShellSyntax(t *testing.T) {
	for _, destination := range []string{"", "-v", "root@w1 -p 2222", "root@$(hostname)", "root@w1\n"} {
		if validDestination.MatchString(destination) {
			t.Errorf("%q was accepted", destination)
		}
	}
}
