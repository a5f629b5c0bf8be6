package addresses

import (
	"context"
	"os"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// resubscribeDelay is how long to wait after the netlink subscription fails, which happens when the
// listener falls behind.
const resubscribeDelay = 10 * time.Second

// Follow sends on the channel whenever a host address is added or removed, until ctx is canceled.
// Sends do not block, so the channel should have a buffer of one.
func Follow(ctx context.Context, changes chan<- struct{}) {
	for ctx.Err() == nil {
		_ = subscribe(ctx, changes) // callers also poll, so missed notifications are tolerated
		_ = sleep.For(ctx, resubscribeDelay)
	}
}

func subscribe(ctx context.Context, changes chan<- struct{}) error {
	ns, err := os.Open("/proc/thread-self/ns/net") // the main thread may be in a container's namespace
	if err != nil {
		return err
	}
	defer ns.Close()
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{NetNS: int(ns.Fd())})
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, group := range []uint32{unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR} {
		if err := conn.JoinGroup(group); err != nil {
			return err
		}
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for {
		messages, err := conn.Receive()
		if err != nil {
			return err
		}
		if len(messages) == 1 && renewsFloating(messages[0]) {
			continue
		}
		select {
		case changes <- struct{}{}:
		default:
		}
	}
}
