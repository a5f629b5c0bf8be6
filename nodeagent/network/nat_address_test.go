package network

import (
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNATAddressIsOneThatTheHostLacks(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	original, err := netns.Get()
	if err != nil {
		t.Fatal(err)
	}
	defer original.Close()
	defer netns.Set(original)
	privileges.Require(t, privileges.Namespaces)
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal("needs a network namespace:", err)
	}
	// A namespace without any address lets sockets bind to all of them.
	if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}); err != nil {
		t.Fatal(err)
	}
	for dataPath, want := range map[string]bool{"203.0.113.7:4789": true, "127.0.0.1:4789": false, "": false} {
		config := Config{Node: "a", Nodes: []swarm.AssignedNode{{ID: "a", DataPath: dataPath}}}
		if got := config.NATAddress(); got.IsValid() != want {
			t.Errorf("advertising %q: NATAddress = %v", dataPath, got)
		}
	}
}
