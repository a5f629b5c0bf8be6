package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	checkTwoHolders   check = "two-holders"
	checkSlowFailover check = "slow-failover"
	checkFailed       check = "failed-request"
	checkFailback     check = "failback"

	countDoubleAnswers = "double answers"
	maxOutage          = 4 * time.Second

	floatingIPv4, floatingIPv6 = "10.88.0.100", "fd88::100"
)

// Every node runs a replica, so each fault also takes one away.
const floatingStack = `services:
  web:
    image: %s/app:v1
    ports: ["` + webPort + `:8080"]
    deploy: {mode: global, update_config: {monitor: 1s}}
    healthcheck: {test: [CMD, /app, health], interval: 30s, timeout: 10s, start_period: 30s, start_interval: 500ms}
    x-gitswarm: {http: {host: ` + hostName + `, port: 8080}}
networks:
  default: {enable_ipv6: true}
`

// A floatingRun tests the floating IP. It learns who holds it from the network, not from the cluster.
type floatingRun struct {
	*run
	prober *neighborProber
	byMAC  map[string]*node
}

// runFloatingSeed uses IPv4 for even seeds and IPv6 for odd ones.
func (s *suite) runFloatingSeed(ctx context.Context, seed uint64, nodes int, live io.Writer) (*timeline, string) {
	r := &floatingRun{run: &run{timeline: newTimeline(live), recovery: s.recovery}, byMAC: map[string]*node{}}
	return r.execute(ctx, s, seed, nodes, func() error {
		if err := r.setUpStack(ctx, s); err != nil {
			return err
		}
		if s.floatingScript != nil {
			return s.floatingScript(ctx, r)
		}
		return r.withAddress(ctx, []string{floatingIPv4, floatingIPv6}[seed%2], func() error { return r.playRounds(ctx, s.rounds) })
	})
}

func (r *floatingRun) setUpStack(ctx context.Context, s *suite) error {
	// Unless it is set, the hardware address of a bridge changes as nodes come and go.
	const clientLink = "ip link set br0 address 02:fe:00:00:00:01; ip addr add fd88::fe/64 dev br0 nodad"
	err := r.cluster.Within(exec.CommandContext(ctx, "sh", "-ec", clientLink).Run)
	if err := errors.Join(err, r.cluster.PushApp("v1"), r.formCluster(ctx, s)); err != nil {
		return err
	}
	for _, n := range r.nodes {
		if err := r.configureLink(ctx, n); err != nil {
			return err
		}
	}
	repo, url, err := r.cluster.NewRepo("stacks")
	if err != nil {
		return err
	}
	if err := repo.Write(map[string]string{webStack + "/compose.yaml": fmt.Sprintf(floatingStack, r.cluster.Registry)}); err != nil {
		return err
	}
	if _, err := repo.Push("Add the shop"); err != nil {
		return err
	}
	return r.gitswarm(ctx, "source", "add", "--repo", url, "--branch", "main", "--yes")
}

// configureLink gives a node an IPv6 address and strict reverse path filtering, and notes its hardware address.
func (r *floatingRun) configureLink(ctx context.Context, n *node) error {
	script := fmt.Sprintf("ip addr add fd88::%s/64 dev eth0 nodad; echo 1 >/proc/sys/net/ipv4/conf/eth0/rp_filter", n.Name[1:])
	_, err := n.Exec(ctx, "sh", "-ec", script)
	return errors.Join(err, n.Within(func() error {
		link, err := net.InterfaceByName("eth0")
		if err == nil {
			r.byMAC[link.HardwareAddr.String()] = n
		}
		return err
	}))
}

func (r *floatingRun) gitswarm(ctx context.Context, args ...string) error {
	_, err := lab.Typed(ctx)(r.nodes[0].Host, args...)
	return err
}

// withAddress sets the floating IP, and probes it during play.
func (r *floatingRun) withAddress(ctx context.Context, address string, play func() error) error {
	r.prober = &neighborProber{timeline: r.timeline, ip: netip.MustParseAddr(address)}
	if err := r.cluster.Within(r.prober.open); err != nil {
		return err
	}
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	probing.Go(func() { r.prober.send(ctx) })
	probing.Go(r.prober.receive)
	r.count(countDoubleAnswers, 0)
	if err := r.gitswarm(ctx, "cluster", "set", "--floating-ip", address); err != nil {
		return err
	}
	return play()
}

// awaitHolder waits until a node other than except answers for the address.
func (r *floatingRun) awaitHolder(ctx context.Context, except *node) (holder *node, err error) {
	since := time.Now()
	err = lab.Poll(ctx, r.recovery, "a node takes the floating IP", func() bool {
		holder = r.byMAC[r.prober.responder(since)]
		return holder != nil && holder != except
	})
	return holder, err
}

// awaitCalm waits until the stack is healthy and all other nodes stand by, and returns the holder.
func (r *floatingRun) awaitCalm(ctx context.Context) (*node, error) {
	var text string
	err := lab.Poll(ctx, r.recovery, "the stack and the floating IP are healthy", func() bool {
		var status struct {
			Healthy    struct{ Well int }
			FloatingIP struct {
				Address, State string
				Standby        []string
			}
		}
		text, _ = r.nodes[0].Run(ctx, "status", "-o", "json")
		f := &status.FloatingIP
		return json.Unmarshal([]byte(text), &status) == nil && status.Healthy.Well == 1 &&
			f.Address == r.prober.ip.String() && f.State == "healthy" && len(f.Standby) == len(r.nodes)-1
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, text)
	}
	return r.awaitHolder(ctx, nil)
}

func (r *floatingRun) playRounds(ctx context.Context, rounds int) error {
	worst := map[string]time.Duration{}
	for round := range rounds {
		for _, fault := range []holderFault{{"kill", r.powerOff}, {"cut", []injector{r.isolate, unplug}[round%2]}} {
			outage, err := r.failOver(ctx, fault)
			if err != nil {
				return err
			}
			if worst[fault.name] = max(worst[fault.name], outage); outage > maxOutage {
				r.failf(checkSlowFailover, "no request succeeded for %s after a %s", outage, fault.name)
			}
		}
		if err := r.drainHolder(ctx); err != nil {
			return err
		}
	}
	r.summary = fmt.Sprintf("%s, worst outage: %.2fs after a kill, %.2fs after a cut, ", r.prober.ip, worst["kill"].Seconds(), worst["cut"].Seconds())
	return nil
}

type injector func(context.Context, *node) (undo func() error, err error)

type holderFault struct {
	name   string
	inject injector
}

func (r *floatingRun) powerOff(ctx context.Context, n *node) (func() error, error) {
	// Without the cut, the kernel would answer for the node until it has removed its namespace.
	return func() error { return errors.Join(r.boot(ctx, n), r.configureLink(ctx, n)) }, errors.Join(n.Cut(), n.Crash())
}

func unplug(_ context.Context, n *node) (func() error, error) { return n.Heal, n.Cut() }

// isolate separates a node from the other nodes. Clients and probes still reach both sides.
func (r *floatingRun) isolate(_ context.Context, n *node) (func() error, error) {
	others := slices.DeleteFunc(slices.Clone(r.cluster.Hosts), func(h *lab.Host) bool { return h == n.Host })
	return r.cluster.Partition([]*lab.Host{n.Host}, others)
}

// failOver injects a fault into the holder until another node serves, and returns the outage.
func (r *floatingRun) failOver(ctx context.Context, fault holderFault) (time.Duration, error) {
	old, err := r.awaitCalm(ctx)
	if err != nil {
		return 0, err
	}
	requests, abort := context.WithCancel(ctx)
	defer abort()
	l := r.startLoad(requests, connectingClients...)
	if err := l.awaitSuccess(ctx, r.recovery); err != nil {
		return 0, err
	}
	began := time.Now()
	undo, err := fault.inject(ctx, old)
	if err != nil {
		return 0, err
	}
	next, err := r.awaitHolder(ctx, old)
	if err := errors.Join(err, l.awaitSuccess(ctx, r.recovery)); err != nil {
		return 0, err
	}
	outage := time.Since(began) // includes the time in which an isolated holder still serves some requests
	abort()
	l.finish()
	r.count(fault.name+"s", 1)
	r.logf("%s of %s: %s serves after %s", fault.name, old.Name, next.Name, outage.Round(time.Millisecond))
	if err := undo(); err != nil {
		return 0, err
	}
	now, err := r.awaitCalm(ctx)
	if err == nil && now != next {
		r.failf(checkFailback, "the address moved from %s to %s when %s returned", next.Name, now.Name, old.Name)
	}
	return outage, err
}

// withoutFailures runs an operation on the holder under load, and expects every request to succeed.
func (r *floatingRun) withoutFailures(ctx context.Context, name string, operate func(*node, *load) error) error {
	holder, err := r.awaitCalm(ctx)
	if err != nil {
		return err
	}
	l := r.startLoad(ctx, slices.Concat(connectingClients, keepAliveClients)...)
	err = errors.Join(l.awaitSuccess(ctx, r.recovery), operate(holder, l), l.awaitSuccess(ctx, r.recovery))
	l.finish()
	r.count(name+"s", 1)
	r.count("requests during "+name+"s", l.requests)
	r.count("failed during "+name+"s", len(l.failures))
	r.logf("%s of %s: %d of %d requests failed, longest pause %s", name, holder.Name, len(l.failures), l.requests, l.outage.Round(time.Millisecond))
	if len(l.failures) > 0 {
		r.failf(checkFailed, "during the %s of %s: %v", name, holder.Name, l.failures[0])
	}
	return err
}

func (r *floatingRun) drainHolder(ctx context.Context) error {
	return r.withoutFailures(ctx, "drain", func(old *node, l *load) error {
		finishUploads := r.startUploads(ctx, l)
		defer finishUploads()
		if err := r.gitswarm(ctx, "node", "drain", old.Name); err != nil {
			return err
		}
		if _, err := r.awaitHolder(ctx, old); err != nil {
			return err
		}
		finishUploads()
		return errors.Join(r.gitswarm(ctx, "node", "drain", old.Name, "--wait", "--timeout", r.recovery.String()),
			r.gitswarm(ctx, "node", "activate", old.Name))
	})
}
