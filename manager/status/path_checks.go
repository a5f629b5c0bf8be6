package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

func okHop(name, text string, args ...any) Hop {
	return Hop{Name: name, OK: true, Text: fmt.Sprintf(text, args...)}
}

func failedHop(name, remedy, text string, args ...any) Hop {
	return Hop{Name: name, Text: fmt.Sprintf(text, args...), Remedy: remedy}
}

func (h Hop) withLatency(d time.Duration) Hop {
	h.Seconds = d.Seconds()
	return h
}

func anyFailed(hops []Hop) bool { return slices.ContainsFunc(hops, func(h Hop) bool { return !h.OK }) }

// runUntilFailure runs the given checks in order and stops after the first failure.
func runUntilFailure(steps ...func() []Hop) []Hop {
	var hops []Hop
	for _, step := range steps {
		if hops = append(hops, step()...); anyFailed(hops) {
			break
		}
	}
	return hops
}

// path summarizes hops into a Path with a verdict.
func (p PathCheck) path(hops []Hop) Path {
	path := Path{From: string(p.from), To: string(p.to), OK: true, Hops: hops}
	path.Verdict = fmt.Sprintf("%s can reach %s", p.from, p.to)
	if !slices.ContainsFunc(hops, func(h Hop) bool { return h.Seconds > 0 }) {
		path.Verdict = fmt.Sprintf("no known problem between %s and %s; the connection was not tested", p.from, p.to)
	}
	if idx := slices.IndexFunc(hops, func(h Hop) bool { return !h.OK }); idx >= 0 {
		verb := "cannot reach"
		if slices.ContainsFunc(hops, func(h Hop) bool { return h.OK && h.Name == hops[idx].Name }) {
			verb = "can reach only some replicas of" // some replicas are reachable
		}
		path.OK, path.Remedy = false, hops[idx].Remedy
		path.Verdict = fmt.Sprintf("%s %s %s: %s", p.from, verb, p.to, hops[idx].Text)
	}
	return path
}

// Known returns the result of the checks that use only cluster state and send no probes.
func (p PathCheck) Known() Path { return p.path(p.staticHops()) }

// Traced is like Known, but adds the results of the probes that were sent from the calling
// service's node.
func (p PathCheck) Traced(trace swarm.Trace) Path {
	return p.path(append(p.staticHops(), p.tracedHops(trace)...))
}

// staticHops returns the hops that need no probes.
func (p PathCheck) staticHops() []Hop {
	return runUntilFailure(p.checkSharedNetwork, p.checkAllowList, p.checkHealthyReplicas, p.checkCaller)
}

func (p PathCheck) checkSharedNetwork() []Hop {
	if p.shared.ID != "" {
		return []Hop{okHop("network", "both are on %s", p.shared.ID)}
	}
	remedy := "add the same network to networks: in both services"
	if p.from.Stack() != p.to.Stack() {
		remedy = "create a shared network with `gitswarm network create NAME` and add it to both stacks: networks: {NAME: {external: true}}"
	}
	return []Hop{failedHop("network", remedy, "no shared network: %s is on %s, %s is on %s", p.from, joinNetworks(p.networks[0]), p.to, joinNetworks(p.networks[1]))}
}

func joinNetworks(networks []swarm.NetworkID) string {
	if len(networks) == 0 {
		return "none"
	}
	return prose.Join(networks, ", ")
}

func (p PathCheck) checkAllowList() []Hop {
	caller := string(p.from)
	if p.from.Stack() == p.to.Stack() {
		caller = p.from.Name()
	}
	switch {
	case p.callers.Name(p.from):
		return []Hop{okHop("allow", "%s allows connections from %s", p.to, p.from)}
	case p.callers.Limited:
		return []Hop{failedHop("allow", fmt.Sprintf("add %s to x-gitswarm: {allow: […]} of %s", caller, p.to), "the allow list of %s does not include %s", p.to, p.from)}
	case p.shared.Strict:
		return []Hop{failedHop("allow", fmt.Sprintf("add x-gitswarm: {allow: [%s]} to %s", caller, p.to), "%s is a strict network and %s has no allow list", p.shared.ID, p.to)}
	}
	return []Hop{okHop("allow", "%s allows connections from all services on %s", p.to, p.shared.ID)}
}

func (p PathCheck) checkHealthyReplicas() []Hop {
	if len(p.replicas) > 0 {
		var names []string
		for _, r := range p.replicas {
			names = append(names, r.name)
		}
		return []Hop{okHop("replicas", "%d healthy: %s", len(names), FirstFew(names))}
	}
	text := fmt.Sprintf("no replica of %s is healthy", p.to)
	if p.unhealthyReason != "" {
		text += ": " + p.unhealthyReason
	}
	return []Hop{failedHop("replicas", fmt.Sprintf("gitswarm ps --all %s; gitswarm logs %[1]s", p.to), "%s", text)}
}

func (p PathCheck) checkCaller() []Hop {
	if p.caller == nil {
		return []Hop{failedHop("start", "gitswarm ps --all "+string(p.from), "%s has no running replica to test from", p.from)}
	}
	return []Hop{okHop("start", "%s on %s", p.caller.ID, p.nodes.Hostname(p.caller.Node))}
}

// Request returns the probes to send from the calling service's node. Call it only if the checks in
// Known passed.
func (p PathCheck) Request() swarm.TraceRequest {
	r := swarm.TraceRequest{Task: p.caller.ID, Name: p.name, VIP: p.vip, Port: p.port}
	for _, replica := range p.replicas[:min(len(p.replicas), swarm.MaxTraced)] {
		r.Targets = append(r.Targets, replica.TraceTarget)
	}
	return r
}

// tracedHops returns the hops that the caller's node probed.
func (p PathCheck) tracedHops(trace swarm.Trace) []Hop {
	if len(trace.Targets) != len(p.Request().Targets) {
		return []Hop{failedHop("trace", "gitswarm cluster upgrade", "the node's response does not match the request; it may run a different build")}
	}
	return runUntilFailure(
		func() []Hop { return p.checkDNS(trace) },
		func() []Hop { return p.checkVIP(trace) },
		func() []Hop { return p.checkReachability(trace) },
		func() []Hop { return p.checkMTU(trace) },
		func() []Hop { return p.checkPort(trace) },
	)
}

func (p PathCheck) checkDNS(trace swarm.Trace) []Hop {
	callerHost := p.nodes.Hostname(p.caller.Node)
	known := func(address string) bool {
		return address == p.vip || slices.ContainsFunc(p.replicas, func(r target) bool { return r.IP == address })
	}
	var hop Hop
	switch {
	case trace.Lookup.Silent():
		hop = failedHop("name", "restart the daemon on "+callerHost+"; its containers keep running", "no response from the DNS server at 127.0.0.11")
	case !trace.Lookup.OK:
		hop = failedHop("name", "retry; if this persists, restart the daemon on "+callerHost, "cannot resolve %s: %s", p.name, trace.Lookup.Why)
	case len(trace.Named) == 0:
		hop = failedHop("name", "retry; if this persists, restart the daemon on "+callerHost, "%s has no address yet", p.name)
	case !slices.ContainsFunc(trace.Named, known):
		hop = failedHop("name", fmt.Sprintf("use the name %s.%s, or rename the service that has the same name", p.to.Name(), p.to.Stack()), "%s resolves to %s, which does not belong to %s", p.name, strings.Join(trace.Named, ", "), p.to)
	default:
		hop = okHop("name", "%s resolves to %s", p.name, strings.Join(trace.Named, ", "))
	}
	return []Hop{hop.withLatency(trace.Lookup.Took)}
}

// checkVIP checks that the virtual IP has backends.
func (p PathCheck) checkVIP(trace swarm.Trace) []Hop {
	switch {
	case p.vip == "":
		return nil
	case len(trace.Behind) == 0:
		return []Hop{failedHop("address", "retry; if this persists, restart the daemon on "+p.nodes.Hostname(p.caller.Node), "%s has no backends", p.vip)}
	}
	return []Hop{okHop("address", "%s forwards to %s", p.vip, strings.Join(trace.Behind, ", "))}
}

// checkReachability checks that each replica responds. A replica that accepts a connection on its
// port is reachable even if it ignores pings.
func (p PathCheck) checkReachability(trace swarm.Trace) []Hop {
	var hops []Hop
	for i, t := range trace.Targets {
		r := p.replicas[i]
		var hop Hop
		switch {
		case t.Echo.OK || t.Connect.OK:
			hop = okHop("replica", "%s responds at %s", r.name, r.IP)
		case !t.Echo.Silent():
			hop = failedHop("replica", "check for conflicting firewall rules on its node: gitswarm doctor", "%s rejects packets at %s: %s", r.name, r.IP, t.Echo.Why)
		default:
			hop = p.diagnoseTimeout(r, t.Node)
		}
		hops = append(hops, hop.withLatency(t.Echo.Took))
	}
	return hops
}

// diagnoseTimeout returns the most likely cause when a replica does not respond.
func (p PathCheck) diagnoseTimeout(r target, node swarm.Attempt) Hop {
	callerHost := p.nodes.Hostname(p.caller.Node)
	text := fmt.Sprintf("%s does not respond at %s", r.name, r.IP)
	switch {
	case r.Node == p.caller.Node:
		return failedHop("replica", "check for conflicting firewall rules on "+callerHost+": gitswarm doctor", "%s", text)
	case node.OK:
		remedy := fmt.Sprintf("open %s in every firewall between %s and %s", p.nodePorts, callerHost, r.host)
		if p.shared.Encrypted {
			remedy += "; gitswarm node inspect " + callerHost + " shows the last contact with each node"
		}
		return failedHop("replica", remedy, "%s, but node %s does: packets to %s are dropped between the nodes", text, r.host, p.nodePorts)
	}
	return failedHop("replica", fmt.Sprintf("check the links, routes and firewalls between %s and %s", callerHost, r.host), "%s, and neither does node %s", text, r.host)
}

// checkMTU checks that packets as large as the network's MTU get through.
func (p PathCheck) checkMTU(trace swarm.Trace) []Hop {
	var slowest time.Duration
	size := 0
	for i, t := range trace.Targets {
		if !t.Echo.OK {
			continue // the replica ignores pings
		}
		if !t.Full.OK {
			return []Hop{p.diagnoseMTU(p.replicas[i], t).withLatency(t.Full.Took)}
		}
		slowest, size = max(slowest, t.Full.Took), t.Size
	}
	if size == 0 {
		return nil
	}
	return []Hop{okHop("packets", "packets of %d bytes arrive", size).withLatency(slowest)}
}

func (p PathCheck) diagnoseMTU(r target, t swarm.Traced) Hop {
	text := fmt.Sprintf("small packets reach %s, but packets of %d bytes are dropped", r.name, t.Size)
	if t.Largest == 0 {
		return failedHop("packets", fmt.Sprintf("check the MTU of the links between %s and %s", p.nodes.Hostname(p.caller.Node), r.host), "%s", text)
	}
	setting := fmt.Sprintf("driver_opts: {com.docker.network.driver.mtu: %d}", t.Largest)
	if p.shared.Shared != nil {
		setting = fmt.Sprintf("gitswarm network create --mtu %d", t.Largest)
	}
	return failedHop("packets", fmt.Sprintf("lower the MTU of %s: %s", p.shared.ID, setting), "%s; the path MTU is %d", text, t.Largest)
}

func (p PathCheck) checkPort(trace swarm.Trace) []Hop {
	if p.port == 0 {
		return nil
	}
	var slowest time.Duration
	for i, t := range trace.Targets {
		r, c := p.replicas[i], t.Connect
		switch {
		case c.Silent():
			return []Hop{failedHop("port", "check for a firewall inside the container", "%s does not respond on port %d", r.name, p.port).withLatency(c.Took)}
		case !c.OK && p.proxied:
			return []Hop{failedHop("port", "make the application listen on a second port for other services", "port %d of %s accepts connections only from nodes because it is published with proxy_protocol", p.port, r.name).withLatency(c.Took)}
		case !c.OK:
			remedy := fmt.Sprintf("make the application listen on 0.0.0.0:%d instead of 127.0.0.1, or pass the correct --port", p.port)
			return []Hop{failedHop("port", remedy, "nothing is listening on port %d of %s: %s", p.port, r.name, c.Why).withLatency(c.Took)}
		}
		slowest = max(slowest, c.Took)
	}
	return []Hop{okHop("port", "%d accepts connections", p.port).withLatency(slowest)}
}
