package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/dns"
)

// leave removes the namespaces that no endpoint wants. Endpoints that could not
// be understood keep theirs.
func (n *Network) leave(ctx context.Context) error {
	keep := map[string]bool{"": true}
	for _, s := range n.want.containers {
		keep[s.name] = true
	}
	for task := range n.want.refused {
		if name, err := n.names.space(task); err == nil {
			keep[name] = true
		}
	}

	stale := slices.DeleteFunc(n.kernel.known(), func(name string) bool { return keep[name] })
	return each(ctx, stale, n.removeSpace)
}

func (n *Network) removeSpace(name string) error {
	_ = n.read(name, n.proxied.Lookups()) // what can't be read is lost
	n.ledger.close(name)
	n.proxied.Close(name)

	if err := n.kernel.remove(name); err != nil {
		return fmt.Errorf("remove namespace: %w", err)
	}
	return nil
}

// setTables makes the host's tables those of a space, and lets containers send what
// the layout says.
func (n *Network) setTables(want *space) error {
	have := n.kernel.space("")
	if have == nil {
		return errors.New("cannot read the host network namespace")
	}
	if !have.Forwarding {
		if err := forwarding4(n.options.Dir).enable(n.kernel, n.log); err != nil {
			return err
		}
	}
	if want.Forward6 && !have.Forward6 {
		if err := forwarding6(n.options.Dir).enable(n.kernel, n.log); err != nil {
			return err
		}
	}
	if err := n.raiseCloseWait(have); err != nil {
		return err
	}
	return n.kernel.apply("", slices.Concat(diffUplink(have), successorRules(want, have),
		diffTable(n.names.table(), want.Table, have.Table), want.diffTable6(n.names.table6(), have), diffFrames(n.names, n.want, have)))
}

// setLinks makes the host's links and routes those of the layout. A bridge that
// fails breaks its network only.
func (n *Network) setLinks(ctx context.Context) error {
	have := n.kernel.space("")
	failed := n.kernel.apply("", staleEnds(n.names, n.want, have))
	for _, changes := range diffLinks(n.want.host, have) {
		if ctx.Err() != nil {
			return errors.Join(failed, ctx.Err())
		}
		failed = errors.Join(failed, n.kernel.apply("", changes))
	}
	return errors.Join(failed, n.kernel.apply("", newRoutes(n.want.host, n.kernel.space(""))))
}

// staleEnds removes the host's ends of veth pairs that no container has. A pair goes
// with its namespace, but later, and not while a process is still in it.
func staleEnds(n names, want layout, have *space) []change {
	wanted := map[string]bool{}
	for _, s := range want.containers {
		for name := range s.outer {
			wanted[name] = true
		}
	}
	maps.Copy(wanted, refusedEnds(n, want, have))

	var stale []string
	for _, name := range sorted(have.Links) {
		if have.Links[name].Kind == "veth" && !wanted[name] {
			stale = append(stale, name)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	return []change{delLinks{stale}}
}

// refusedEnds are those of containers that go on as they are: nobody understands
// what their endpoints should be.
func refusedEnds(n names, want layout, have *space) map[string]bool {
	all := map[string]bool{}
	for task := range want.refused {
		for name, l := range have.Links {
			if strings.HasPrefix(l.Alias, n.alias(string(task)+" ")) {
				all[name] = true
			}
		}
	}
	return all
}

func (n *Network) stateOf(s container) EndpointState {
	return EndpointState{
		NetNS:      n.kernel.path(s.name),
		ResolvConf: dns.ResolvConf(s.endpoint.DNS, n.upward.Search()),
		Hosts:      hostsFile(s),
	}
}

// setContainer makes one endpoint what it should be.
func (n *Network) setContainer(s container) EndpointState {
	state := n.stateOf(s)
	if err := n.converge(s); err != nil {
		state.Err = fmt.Errorf("endpoint %s: %w", s.endpoint.Task, err)
	}
	return state
}

func (n *Network) converge(s container) error {
	if n.kernel.space(s.name) == nil {
		if slices.Contains(n.kernel.dirtySpaces(), s.name) {
			return errors.New("cannot read its network namespace")
		}
		if err := n.kernel.create(s.name); err != nil {
			return err
		}
	}

	resolver, err := n.resolverOf(s)
	if err != nil {
		return fmt.Errorf("open resolver: %w", err)
	}
	inside, outside := n.diffContainer(s, resolver)
	if err := n.kernel.apply("", outside); err != nil {
		return err
	}
	if err := n.kernel.apply(s.name, inside); err != nil {
		n.kernel.markDirty("") // half a pair may be there
		return err
	}
	n.kernel.mu.Lock()
	n.kernel.have[s.name].laid = laid{s.inner.Table, s.inner.Table6, resolver}
	n.kernel.mu.Unlock()
	n.ledger.open(s)
	return nil
}

// settled reports whether a container is what it should be.
func (n *Network) settled(s container) bool {
	resolver, heard := n.proxied.Ports(s.name)
	if !heard || n.kernel.space(s.name) == nil {
		return false
	}
	inside, outside := n.diffContainer(s, resolver)
	return len(inside)+len(outside) == 0
}

func (n *Network) diffContainer(s container, p dns.Ports) (inside, outside []change) {
	n.kernel.mu.Lock()
	defer n.kernel.mu.Unlock()
	have := n.kernel.have[s.name]
	inside, outside = diffContainer(s, have, n.kernel.have[""])
	if have.laid == (laid{s.inner.Table, s.inner.Table6, p}) {
		return inside, outside
	}
	tables := slices.Concat(diffTable(n.names.table(), withResolver(s.inner.Table, p), have.Table),
		s.inner.staleTable6(n.names.table6(), have), s.inner.diffTable6(n.names.table6(), have))
	if len(tables) == 0 { // no need to compare them again until they are re-read or the layout changes
		have.laid = laid{s.inner.Table, s.inner.Table6, p}
	}
	return append(inside, tables...), outside
}

// resolverOf opens the sockets of the container's resolver, if need be: at the ports of
// the one before it, so that nothing in the namespace must change.
func (n *Network) resolverOf(s container) (dns.Ports, error) {
	if at, there := n.proxied.Ports(s.name); there {
		return at, nil
	}
	var prefer dns.Ports
	if have := n.kernel.space(s.name); have.Table != nil {
		prefer = portsOf(have.Table.Sets["resolver"])
	}
	return n.proxied.Open(s.name, n.kernel.path(s.name), prefer)
}
