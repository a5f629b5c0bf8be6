package floatingip

import (
	"fmt"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
)

// startNeighbor moves the far end of eth0 into another namespace, and returns the prefix of commands that run there.
func startNeighbor(t *testing.T) string {
	neighbor := exec.Command("unshare", "--net", "sh", "-c", "echo; exec sleep 1000")
	out, err := neighbor.StdoutPipe()
	if err == nil {
		err = neighbor.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = neighbor.Process.Kill(); _ = neighbor.Wait() })
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	shell(t, fmt.Sprint("ip link set peer netns ", neighbor.Process.Pid))
	there := fmt.Sprintf("nsenter -t %d -n ", neighbor.Process.Pid)
	shell(t, there+"ip link set peer up")
	return there
}

func TestUplinkFollowsGatewayAndWitnessWhileTheLinkIsUp(t *testing.T) {
	for floating, prefix := range map[string]string{"192.0.2.100": "192.0.2.%d/24", "2001:db8:1::100": "2001:db8:1::%d/64 nodad"} {
		t.Run(floating, func(t *testing.T) {
			t.Parallel()
			holdInNamespace(t, floating)
			there, ip := startNeighbor(t), netip.MustParseAddr(floating)
			gateway, client := floating[:len(floating)-3]+"2", floating[:len(floating)-3]+"3"
			shell(t, there+"ip addr add dev peer "+fmt.Sprintf(prefix, 2)+"; "+there+"ip addr add dev peer "+fmt.Sprintf(prefix, 3))
			shell(t, "ip addr del 2001:db8::1/64 dev eth0; ip addr add 2001:db8:1::1/64 dev eth0 nodad")
			var p uplinkProber
			await := func(gateway, anyHost, ping election.Probe, witnesses ...string) {
				t.Helper()
				for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
					on, _ := findLink(ip, Options{Interface: "eth0"})
					got := p.probe(on, ip, []string{"invalid IP"}, witnesses)
					if got.Gateway == gateway && got.AnyHost == anyHost && got.Ping == ping {
						return
					}
					if time.Now().After(deadline) {
						t.Fatalf("got %+v, want gateway %d, any host %d and ping %d", got, gateway, anyHost, ping)
					}
				}
			}
			filter := there + `nft 'table inet t { chain c { type filter hook input priority 0; icmp type echo-request drop; icmpv6 type echo-request drop; }; }'`
			shell(t, filter)
			for range silentAfter + 1 {
				await(election.NotProbed, election.Responds, election.NotProbed, client)
			}
			shell(t, there+"nft delete table inet t")
			await(election.NotProbed, election.Responds, election.Responds, client)
			shell(t, filter)
			await(election.NotProbed, election.Responds, election.Silent, client)
			shell(t, there+"nft delete table inet t")
			shell(t, "ip route replace default via "+gateway+" dev eth0 onlink")
			await(election.Responds, election.Responds, election.Responds)
			shell(t, there+"ip addr flush dev peer scope global; "+there+"ip addr add dev peer "+fmt.Sprintf(prefix, 3))
			await(election.Silent, election.Responds, election.Responds, client)
			shell(t, there+"ip addr flush dev peer")
			await(election.Silent, election.Silent, election.Silent, client)
		})
	}
}
