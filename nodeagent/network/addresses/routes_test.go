package addresses

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestHostRoutesExcludeContainerNetworks(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	conf := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(conf, []byte("nameserver 127.0.0.53\nnameserver 10.9.0.2\nnameserver fd00::1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var got []netip.Prefix
	err := namespace.OnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		out, err := exec.Command("sh", "-ec", `ip link set lo up
			ip link add eth0 up type bridge; ip addr add 10.0.1.2/32 dev eth0
			ip route add 10.0.0.0/16 via 10.0.0.1 dev eth0 onlink
			ip route add 128.0.0.0/1 via 172.31.1.1 dev eth0 onlink
			ip route add 192.168.7.0/24 dev eth0 table 52
			ip route add blackhole 172.16.0.0/12
			ip link add gsb1 up type bridge; ip link set gsb1 alias "gitswarm gs: shop/default"; ip addr add 10.1.0.1/24 dev gsb1`).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		got, err = hostRoutes(conf, conf+".missing")
		return err
	})
	want := "[10.0.0.0/16 10.0.0.1/32 10.0.1.2/32 10.9.0.2/32 172.31.1.1/32 192.168.7.0/24]"
	if err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v (%v), want %s", got, err, want)
	}
}

func TestSummarizeCoversAllPrivateRoutes(t *testing.T) {
	found := map[netip.Prefix]bool{}
	var private []netip.Prefix
	for i := range 3000 {
		private = append(private, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i / 30), byte(i % 30 * 8), 0}), 26))
		found[private[i]], found[netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(11 + i%100), byte(i), 0, 0}), 16)] = true, true
	}
	got := summarize(found)
	if len(got) > swarm.MaxHostRoutes {
		t.Errorf("got %d prefixes, want at most MaxHostRoutes", len(got))
	}
	for _, p := range private {
		if !slices.ContainsFunc(got, p.Overlaps) {
			t.Fatalf("%s is not in %v", p, got)
		}
	}
}
