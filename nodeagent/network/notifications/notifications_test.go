package notifications

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	mdnetlink "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

var own = Marks{Alias: "gitswarm gs: ", Table: "gitswarm_gs", Protocol: 103, Priority: 10367}

// run runs commands in the namespace of the calling thread.
func run(commands ...string) error {
	for _, command := range commands {
		words := strings.Fields(command)
		if output, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, output)
		}
	}
	return nil
}

// Changes made by other software, such as Docker starting a container, must not trigger a
// notification. The daemon's changes to its own tables must not trigger one either.
func TestUnrelatedChangesAreFiltered(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	err := namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if err := errors.Join(run("ip link add gs0 type bridge", "nft add table ip gitswarm_gs"),
			exec.Command("ip", "link", "set", "gs0", "up", "alias", own.Alias+"shop").Run()); err != nil {
			return err
		}
		ns, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			return err
		}
		defer ns.Close()
		links, tables, err := subscribe(ns)
		if err != nil {
			return err
		}
		defer links.Close()
		defer tables.Close()
		filter, err := newChangeFilter(ns, own)
		if err != nil {
			return err
		}

		err = checkFilter(t, links, filter.ofLinks, "ip link set gs0 down",
			"ip link add docker0 type bridge", "ip link set docker0 up", "ip link add veth1 master docker0 type veth peer name veth2", "ip addr add 172.17.0.1/16 dev docker0",
			"ip route add 172.18.0.0/16 dev docker0", "ip rule add pref 100 fwmark 1 lookup 100", "ip link del docker0", "ip link add marker type bridge")
		if err != nil {
			return err
		}
		daemon, err := nftables.New()
		if err != nil {
			return err
		}
		daemon.AddChain(&nftables.Chain{Name: "published", Table: &nftables.Table{Family: nftables.TableFamilyIPv4, Name: own.Table}})
		if err := daemon.Flush(); err != nil {
			return err
		}
		err = checkFilter(t, tables, filter.ofTables, "nft add rule ip gitswarm_gs published counter",
			"nft add table ip nat", "nft add chain ip nat DOCKER", "nft add rule ip nat DOCKER counter", "nft delete table ip nat", "nft add table ip marker")
		if filter.by != "nft" {
			t.Errorf("table changed by %q, want nft", filter.by)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestOwnChangesAreFilteredInAPIDNamespace(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	test := exec.CommandContext(t.Context(), "unshare", "--pid", "--fork", "--mount-proc", os.Args[0], "-test.v", "-test.run=^TestUnrelatedChangesAreFiltered$")
	if output, err := test.CombinedOutput(); err != nil || !bytes.Contains(output, []byte("--- PASS")) {
		t.Errorf("%v\n%s", err, output)
	}
}

// checkFilter runs several unrelated commands, whose notifications must be filtered out. It then
// runs one relevant command, whose notification must pass the filter. The last unrelated command
// must contain the word "marker".
func checkFilter(t *testing.T, conn *mdnetlink.Conn, relevant func(mdnetlink.Message) bool, ours string, others ...string) error {
	if err := errors.Join(conn.SetReadDeadline(time.Now().Add(time.Minute)), run(others...)); err != nil {
		return err
	}
	for marked := false; !marked; {
		messages, err := conn.Receive()
		if err != nil {
			return err
		}
		for _, m := range messages {
			if relevant(m) {
				t.Errorf("unexpected notification %v %q", m.Header, m.Data)
			}
			marked = marked || bytes.Contains(m.Data, []byte("marker"))
		}
	}
	if err := run(ours); err != nil {
		return err
	}
	for notified := false; !notified; {
		messages, err := conn.Receive()
		if err != nil {
			return fmt.Errorf("wait for notification of %q: %w", ours, err)
		}
		notified = slices.ContainsFunc(messages, relevant)
	}
	return nil
}
