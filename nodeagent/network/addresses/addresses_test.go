package addresses

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// The main thread may be in a container's namespace at any time. In this test it is in a different
// namespace from the subscribing thread.
func TestSubscribeUsesNamespaceOfCallingThread(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	host, path := emptyNamespace(t)

	ctx, cancel := context.WithCancel(t.Context())
	changed, done := make(chan struct{}, 1), make(chan error, 1)
	go func() { done <- namespace.Enter(path, func() error { return subscribe(ctx, changed) }) }()
	defer func() {
		cancel()
		<-done
	}()

	link, err := netlink.NewHandleAt(netns.NsHandle(host.Fd()))
	check(t, err)
	defer link.Close()
	loopback, err := link.LinkByName("lo")
	check(t, err)
	address, err := netlink.ParseAddr("192.0.2.1/32")
	check(t, err)
	for timeout := time.After(time.Minute); ; {
		check(t, link.AddrAdd(loopback, address))
		check(t, link.AddrDel(loopback, address))
		select {
		case <-changed:
			return
		case <-timeout:
			t.Fatal("timed out waiting for an address notification")
		case <-time.After(10 * time.Millisecond): // the subscription may not be active yet
		}
	}
}

// TestListReturnsLinkNames covers two links and both address families.
func TestListReturnsLinkNames(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	_, path := emptyNamespace(t)
	var got []Local
	check(t, namespace.Enter(path, func() error {
		loopback, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}}
		if err := netlink.LinkAdd(bridge); err != nil {
			return err
		}
		for text, link := range map[string]netlink.Link{"192.0.2.1/32": loopback, "198.51.100.7/24": bridge, "2001:db8::7/64": bridge} {
			address, err := netlink.ParseAddr(text)
			if err != nil {
				return err
			}
			if err := netlink.AddrAdd(link, address); err != nil {
				return err
			}
		}
		got, err = List()
		return err
	}))
	want := []Local{
		{"lo", netip.MustParseAddr("192.0.2.1")},
		{"br0", netip.MustParseAddr("198.51.100.7")},
		{"br0", netip.MustParseAddr("2001:db8::7")},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStableAddressIsPreferred(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	_, path := emptyNamespace(t)
	stable := netip.MustParseAddr("2001:db8::7")
	var all []Local
	var source netip.Addr
	check(t, namespace.Enter(path, func() error {
		for key, value := range map[string]string{"use_tempaddr": "2", "accept_dad": "0"} {
			if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/"+key, []byte(value), 0); err != nil {
				return err
			}
		}
		link := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0", Flags: net.FlagUp}}
		if err := netlink.LinkAdd(link); err != nil {
			return err
		}
		err := netlink.AddrAdd(link, &netlink.Addr{
			IPNet: &net.IPNet{IP: stable.AsSlice(), Mask: net.CIDRMask(64, 128)},
			Flags: unix.IFA_F_MANAGETEMPADDR | unix.IFA_F_NODAD, ValidLft: 7200, PreferedLft: 3600,
		})
		// The temporary address is briefly tentative.
		for end := time.Now().Add(time.Minute); err == nil; time.Sleep(10 * time.Millisecond) {
			if routes, _ := netlink.RouteGet(net.ParseIP("2001:db8::1")); len(routes) > 0 && routes[0].Src != nil && !routes[0].Src.Equal(stable.AsSlice()) {
				break
			}
			if time.Now().After(end) {
				return errors.New("timed out waiting for a temporary address")
			}
		}
		if err != nil {
			return err
		}
		source, _ = Source("udp", "[2001:db8::1]:9")
		all, err = List()
		return err
	}))
	all = slices.DeleteFunc(all, func(a Local) bool { return !a.IP.IsGlobalUnicast() })
	if source != stable || len(all) != 2 || all[0].IP != stable {
		t.Errorf("got source %s and addresses %v, want %s first", source, all, stable)
	}
}

// emptyNamespace creates a network namespace and returns it with its path.
func emptyNamespace(t *testing.T) (opened *os.File, path string) {
	t.Helper()
	check(t, namespace.OnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		opened, path, err = namespace.Own()
		return err
	}))
	t.Cleanup(func() { opened.Close() })
	return opened, path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
