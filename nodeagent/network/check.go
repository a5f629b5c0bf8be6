package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Check compares the kernel with the last Set, puts right what differs, and
// says what it did: one command a line, as an administrator would type it. It
// also takes the next step while this node's keys are being renewed. Watch calls it
// as often as it pays.
func (n *Network) Check(ctx context.Context) (found []string, err error) {
	return n.checkPart(ctx, everyone, 0)
}

// mapCheckInterval is how often Watch checks the eBPF maps. Reading them takes milliseconds even if
// they are empty, and no firewall or network manager changes them.
const mapCheckInterval = time.Minute

func everyone(spaces []string) []string { return spaces }

// checkPart is Check, but takes containers' namespaces for what they were at the last
// look if they are not in the part. It skips the eBPF maps if their last check is newer than mapAge.
func (n *Network) checkPart(ctx context.Context, part func(spaces []string) []string, mapAge time.Duration) (found []string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.want.host == nil {
		return nil, nil // nothing was set yet
	}
	undone := n.undone
	n.memory.spend(func() { found, err = n.check(ctx, part, mapAge) })
	n.memory.tidy()
	n.reports.Lock()
	defer n.reports.Unlock()
	if !undone {
		n.repairReport.note(time.Now(), found, n.changedBy)
	}
	n.changedBy = ""
	return found, err
}

func (n *Network) check(ctx context.Context, part func(spaces []string) []string, mapAge time.Duration) ([]string, error) {
	freed := false
	if n.taken > 0 {
		_, taken := n.proxied.Listen(n.want.host.Forwarded)
		freed = len(taken) < n.taken
	}
	spaces, err := n.kernel.spaces()
	if err != nil {
		return nil, fmt.Errorf("check network: %w", err)
	}
	n.kernel.forget(slices.DeleteFunc(n.kernel.known(), func(name string) bool {
		_, there := slices.BinarySearch(spaces, name)
		return there || name == ""
	})...)
	look := append(slices.Clone(part(spaces)), "")
	if err := n.kernel.refresh(ctx, look, n.want); err != nil {
		return nil, fmt.Errorf("check network: %w", err)
	}
	differ := n.differences()
	if len(differ) > 0 && len(look) <= len(spaces) { // the others may have changed with it
		if err := n.kernel.refresh(ctx, append(spaces, ""), n.want); err != nil {
			return nil, fmt.Errorf("check network: %w", err)
		}
		differ = n.differences()
	}

	if err := n.placeKeys(); err != nil {
		return nil, fmt.Errorf("check network: %w", err)
	}

	var found []string
	if time.Since(n.mapsChecked) >= mapAge {
		if found, err = n.sockets.Drift(); err != nil {
			return nil, fmt.Errorf("check network: %w", err)
		}
		n.mapsChecked = time.Now()
	}
	found = append(found, differ...)
	readdressed := n.underlay.nat != behindNAT(n.underlay.own.Addr(), n.kernel.space(""))
	if len(found) == 0 && len(n.keys) < 2 && !freed && !readdressed {
		return nil, nil
	}
	if _, err := n.set(ctx, n.last); err != nil {
		return found, fmt.Errorf("repair network: %w", err)
	}
	return found, nil
}

// differences are the changes that a Set would make now.
func (n *Network) differences() []string {
	var all []string
	note := func(where string, changes []change) {
		for _, c := range changes {
			all = append(all, where+": "+c.String())
		}
	}

	host := n.kernel.space("")
	for _, changes := range diffLinks(n.want.host, host) {
		note("host", changes)
	}
	note("host", newRoutes(n.want.host, host))
	note("host", diffGone(n.want.host, host))
	if !host.Forwarding {
		note("host", []change{setForwarding{}})
	}
	note("host", diffUplink(host))
	note("host", diffCloseWait(host))
	note("host", diffTable(n.names.table(), n.want.host.Table, host.Table))
	note("host", n.want.host.diffTable6(n.names.table6(), host))
	note("host", n.want.host.staleTable6(n.names.table6(), host))
	if n.want.host.Forward6 && !host.Forward6 {
		note("host", []change{setForwarding6{}})
	}
	note("host", diffFrames(n.names, n.want, host))
	note("host", staleEnds(n.names, n.want, host))

	for _, s := range n.want.containers {
		if n.kernel.space(s.name) == nil {
			all = append(all, s.name+": ip netns add "+s.name)
			continue
		}
		resolver, heard := n.proxied.Ports(s.name)
		if !heard {
			continue // a Set said why
		}
		inside, outside := n.diffContainer(s, resolver)
		note("host", outside)
		note(s.name, inside)
	}
	return all
}

// Close stops conduits that the kernel does not know how to do, and leaves all else
// as it is, for containers that live on: the proxy goes on with the last Config.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proxied.Leave()
	n.sockets.Close()
	_ = n.home.Close() // nil where there is none; nothing was written
}

// Destroy removes every trace of this Network from the host: namespaces,
// links, tables, keys. IP forwarding is turned off again if it was off before.
func (n *Network) Destroy(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	spaces, err := n.kernel.spaces()
	if err != nil {
		return fmt.Errorf("destroy network: %w", err)
	}
	n.kernel.forget(n.kernel.known()...)
	failed := errors.Join(n.kernel.refresh(ctx, append(spaces, ""), n.want), each(ctx, spaces, n.removeSpace))

	n.proxied.End()
	host := n.kernel.space("")
	if host == nil {
		return fmt.Errorf("destroy network: %w", failed)
	}
	failed = errors.Join(failed, n.kernel.apply("", diffGone(newSpace(), host)))
	if len(host.Links) > 0 {
		failed = errors.Join(failed, n.kernel.apply("", []change{delLinks{sorted(host.Links)}}))
	}
	for _, name := range []tableName{n.names.table(), n.names.table6(), n.names.frames()} {
		if host.table(name) != nil {
			failed = errors.Join(failed, n.kernel.apply("", []change{delTable{name}}))
		}
	}
	failed = errors.Join(failed, forwarding4(n.options.Dir).restore(n.kernel), forwarding6(n.options.Dir).restore(n.kernel), n.restoreCloseWait())
	failed = errors.Join(failed, n.dropKeys(nil), n.savePaths(nil), n.leaveFirewall(ctx), n.sockets.Release())

	n.want, n.last = layout{}, Config{}
	n.kernel.forget(n.kernel.known()...)
	n.kernel.markDirty("")
	if failed != nil {
		return fmt.Errorf("destroy network: %w", failed)
	}
	return nil
}
