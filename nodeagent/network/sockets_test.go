package network

import (
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/features"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/balancing"
)

// balancedBy is the Balancing of the labs' networks. Only tests that are not parallel change
// it: no other test runs before they and their subtests have ended.
var balancedBy = BalancingTables

// bySockets has the labs of a test use sockets, if the kernel lets them.
func bySockets(t testing.TB) {
	t.Helper()
	privileges.Require(t, privileges.Containers)
	if err := features.HaveProgramHelper(ebpf.CGroupSockAddr, asm.FnSetRetval); err != nil {
		t.Skip(err)
	}
	if _, err := balancing.Try(); errors.Is(err, balancing.ErrNoHierarchy) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	balancedBy = BalancingSockets
	t.Cleanup(func() { balancedBy = BalancingTables })
}

// TestSocketsFindWhatTablesFind runs the tests of virtual addresses once more.
func TestSocketsFindWhatTablesFind(t *testing.T) {
	bySockets(t)
	for _, c := range []struct {
		name string
		test func(*testing.T)
	}{
		{"SpreadsConnectionsEvenlyOverBackends", TestSpreadsConnectionsEvenlyOverBackends},
		{"KeepsTheClientsAddress", TestKeepsTheClientsAddress},
		{"TwoServicesAskedInTurnAreBothSpread", TestTwoServicesAskedInTurnAreBothSpread},
		{"NoRequestFailsWhileBackendsComeAndGo", TestNoRequestFailsWhileBackendsComeAndGo},
		{"ConnectionsOfADrainedBackendFinish", TestConnectionsOfADrainedBackendFinish},
		{"DatagramsFindAnotherBackendWhenTheirsIsDrained", TestDatagramsFindAnotherBackendWhenTheirsIsDrained},
		{"AServiceWithoutBackendsIsRefusedAtOnce", TestAServiceWithoutBackendsIsRefusedAtOnce},
		{"SocketsKnowTheVirtualAddressAlone", TestSocketsKnowTheVirtualAddressAlone},
		{"ASocketThatIsNotConnectedStaysWithItsReplica", TestASocketThatIsNotConnectedStaysWithItsReplica},
		{"AVirtualAddressAnswersPingsWhileItHasAReplica", TestAVirtualAddressAnswersPingsWhileItHasAReplica},
		{"AConversationOutlivesAServiceWithoutReplicas", TestAConversationOutlivesAServiceWithoutReplicas},
		{"OnlyContainersOfItsNetworkReachAVirtualAddress", TestOnlyContainersOfItsNetworkReachAVirtualAddress},
		{"OnlyCallersConnect", TestOnlyCallersConnect},
		{"NobodyConnectsWhileCallersAreUnknown", TestNobodyConnectsWhileCallersAreUnknown},
		{"CountsWhatServicesDo", TestCountsWhatServicesDo},
		{"AnswersTheNamesThatAContainerShares", TestAnswersTheNamesThatAContainerShares},
		{"ContainersReachEachOtherOverNodes", TestContainersReachEachOtherOverNodes},
		{"ConnectionsToANodeThatIsDownEnd", TestConnectionsToANodeThatIsDownEnd},
		{"EncryptedNetworksAreKeptApart", TestEncryptedNetworksAreKeptApart},
		{"ATraceTellsWhereAPathBreaks", TestATraceTellsWhereAPathBreaks},
		{"TwoDaemonsShareAHost", TestTwoDaemonsShareAHost},
		{"ARestartChangesNothingOnTheWire", TestARestartChangesNothingOnTheWire},
		{"ARestartRemovesWhatIsNoLongerWanted", TestARestartRemovesWhatIsNoLongerWanted},
		{"DestroyLeavesNothing", TestDestroyLeavesNothing},
	} {
		t.Run(c.name, c.test)
	}
}

// TestSocketsFindReplicasWhileNoDaemonIsThere, and go on with them under the next one.
func TestSocketsFindReplicasWhileNoDaemonIsThere(t *testing.T) {
	bySockets(t)
	l := newShop(t)
	stop := l.hammer(client, vip)
	l.bare(client, unix.AF_INET, unix.SOCK_DGRAM, func(socket int) {
		first, _, err := hears(socket, sockaddr(unix.AF_INET, vip))
		check(t, err)
		l.network.Close()
		if got := l.spread(client, "tcp", vip, 20); len(got) != 3 {
			t.Errorf("without a daemon: %v", got)
		}
		l.open()
		l.set()
		if name, from, err := hears(socket, sockaddr(unix.AF_INET, vip)); err != nil || name != first || from.String() != "10.20.0.2" {
			t.Errorf("the socket went from %s to %s at %s: %v", first, name, from, err)
		}
	})
	if answers, failures, first := stop(); failures > 0 || answers == 0 {
		t.Errorf("%d of %d requests failed: %v", failures, answers+failures, first)
	}
}

// TestConversationsGoOnWhenAnotherWayLeadsToReplicas: a daemon may be told to use
// sockets, or not to, while containers run.
func TestConversationsGoOnWhenAnotherWayLeadsToReplicas(t *testing.T) {
	bySockets(t)
	balancedBy = BalancingTables
	l := newShop(t)
	stop := l.hammer(client, vip)
	stream, err := l.dial(client, "tcp", vip)
	check(t, err)
	defer stream.Close()
	datagrams, err := l.dial(client, "udp", vip)
	check(t, err)
	defer datagrams.Close()

	for _, way := range []Balancing{BalancingSockets, BalancingTables, BalancingSockets} {
		balancedBy = way
		l.network.Close()
		l.open()
		l.set()
		if _, _, err := converse(stream); err != nil {
			t.Errorf("%s: the connection ended: %v", way, err)
		}
		talksTo, _, err := converse(datagrams)
		if err != nil {
			t.Errorf("%s: datagrams are lost: %v", way, err)
		}
		all := l.config.Services[0].Backends
		l.config.Services[0].Backends = without(all, talksTo)
		l.set()
		if name, _, err := converse(datagrams); err != nil || name == talksTo {
			t.Errorf("%s: after %s left, %s answered: %v", way, talksTo, name, err)
		}
		l.config.Services[0].Backends = all
		l.set()
	}
	if answers, failures, first := stop(); failures > 0 || answers == 0 {
		t.Errorf("%d of %d requests failed: %v", failures, answers+failures, first)
	}
}

// TestANodeWithoutContainersKeepsNoPrograms in the way of others' sockets.
func TestANodeWithoutContainersKeepsNoPrograms(t *testing.T) {
	bySockets(t)
	l := newShop(t)
	containers := l.config.Endpoints
	l.config.Endpoints = nil
	l.set()
	if l.network.sockets.Kept() {
		t.Error("programs are still there")
	}
	l.config.Endpoints = containers
	l.set()
	l.serve(web(1), 80)
	if _, _, err := l.ask(client, "tcp", vip); err != nil {
		t.Error(err)
	}
}

func TestCheckPutsRightWhatOthersDidToSockets(t *testing.T) {
	bySockets(t)
	l := newShop(t)
	type choice struct { // a key of the table of that name
		Service [16]byte
		Number  uint32
	}
	bridge, service := l.network.names.bridge("shop/default"), netip.MustParseAddrPort(vip).Addr().As16()
	pins := filepath.Join(l.network.options.RunDir, "bpf")
	in := func(name string, harm func(*ebpf.Map) error) func() error {
		return func() error {
			table, err := ebpf.LoadPinnedMap(filepath.Join(pins, name), nil)
			if err != nil {
				return err
			}
			defer table.Close()
			return harm(table)
		}
	}
	for _, c := range []struct {
		what  string
		harm  func() error
		finds string
	}{
		{"a service", in("services", func(table *ebpf.Map) error { return table.Delete(service) }), "map update pinned services"},
		{"a choice", in("choices", func(table *ebpf.Map) error { return table.Delete(choice{service, 1}) }), "map update pinned choices"},
		{"a replica", in("replicas", func(table *ebpf.Map) error {
			return table.Delete([2][16]byte{service, netip.MustParseAddr("10.20.0.12").As16()})
		}), "map update pinned replicas"},
		{"a count", in("services", func(table *ebpf.Map) error {
			return table.Put(service, struct {
				Network        [16]byte
				Replicas, Turn uint32
				Bridge         [8]byte
			}{Replicas: 1 << 31})
		}), "map update pinned services"},
		{"what is nobody's", in("choices", func(table *ebpf.Map) error { return table.Put(choice{service, 9}, service) }), "map delete pinned choices"},
		{"all seats", in("seats", func(table *ebpf.Map) error {
			var member [24]byte
			for table.NextKey(nil, &member) == nil {
				if err := table.Delete(member); err != nil {
					return err
				}
			}
			return nil
		}), "map update pinned seats"},
		{"a hook", func() error { return os.Remove(filepath.Join(pins, "connect4")) }, "connect4"},
		{"pings", func() error { l.run("host", "tc", "qdisc", "del", "dev", bridge, "clsact"); return nil }, "tc filter replace dev " + bridge},
	} {
		check(t, c.harm())
		found, err := l.network.Check(t.Context())
		check(t, err)
		if !slices.ContainsFunc(found, func(f string) bool { return strings.Contains(f, c.finds) }) {
			t.Errorf("%s: found %q, want %q", c.what, found, c.finds)
		}
		if again, err := l.network.Check(t.Context()); err != nil || len(again) > 0 {
			t.Errorf("%s: not put right: %q, %v", c.what, again, err)
		}
		if got := l.spread(client, "tcp", vip, 3); !maps.Equal(got, evenly(1)) {
			t.Errorf("%s: %v", c.what, got)
		}
	}
}
