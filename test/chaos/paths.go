package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	probeInterval = 700 * time.Millisecond
	probeTimeout  = 2500 * time.Millisecond // per request
	probeRequests = 3                       // per path and round, to reach several replicas

	// statusGrace is how long status may report a stack as healthy while a path to it is broken.
	statusGrace = 5 * time.Second
	// minRounds keeps a few slow rounds on a busy machine from counting as an outage.
	minRounds = 3
)

// A path is one way to reach a stack through one node.
type path struct{ node, stack, via string }

const (
	viaPort        = "port"
	viaHostName    = "host name"
	viaServiceName = "service name"
)

func (p path) String() string { return fmt.Sprintf("%s by %s through %s", p.stack, p.via, p.node) }

// A round is one status query followed by a probe of every path.
type round struct {
	began    time.Time
	status   *statusPage
	probed   []path
	broken   map[path]error
	versions map[string]bool // versions of web that responded
}

// A statusChecker finds paths that stay broken while `gitswarm status` reports them as working.
type statusChecker struct {
	outages map[path]outage
}

type outage struct {
	since  time.Time
	rounds int
}

// observe returns the paths that have been broken, but reported as working, in every round for at
// least statusGrace. Each new disturbance restarts that period, because the cluster needs time to
// detect it.
func (c *statusChecker) observe(now round, lastDisturbance time.Time) (overdue []path) {
	outages := map[path]outage{}
	for p := range now.broken {
		if !now.status.reportsReachable(p.stack, p.node) || now.began.Before(lastDisturbance) {
			continue
		}
		o, ongoing := c.outages[p]
		if !ongoing || o.since.Before(lastDisturbance) {
			o = outage{since: now.began}
		}
		o.rounds++
		outages[p] = o
		if o.rounds >= minRounds && now.began.Sub(o.since) >= statusGrace {
			overdue = append(overdue, p)
		}
	}
	c.outages = outages
	slices.SortFunc(overdue, func(a, b path) int { return strings.Compare(a.String(), b.String()) })
	return overdue
}

// observe probes all paths and compares the results with status until ctx is done.
func (r *run) observe(ctx context.Context) {
	var checker statusChecker
	var alarms alarmChecker
	causes := newCauseChecker()
	for sleep.For(ctx, probeInterval) == nil {
		now := r.probe(ctx)
		if ctx.Err() != nil {
			return
		}
		if overdue := checker.observe(now, *r.lastDisturbance.Load()); len(overdue) > 0 {
			r.failf(checkStatus, "status has reported healthy for %s, but %s fails: %v (%d paths in total)",
				statusGrace, overdue[0], now.broken[overdue[0]], len(overdue))
		}
		for _, p := range causes.observe(now, *r.lastDisturbance.Load()) {
			r.failf(checkCause, "%s has failed for %s, but status names no cause: %v", p, explanationLimit, now.broken[p])
		}
		if r.faultFree {
			for _, p := range alarms.observe(now) {
				r.failf(checkAlarm, "there is no fault, but status reports %s: %s", p.ID, p.Text)
			}
		}
		r.state("paths", now.summary(), "")
		r.lastRound.Store(&now)
	}
}

// probe reads the status and then probes all paths concurrently.
func (r *run) probe(ctx context.Context) round {
	now := round{began: time.Now(), broken: map[path]error{}, versions: map[string]bool{}}
	manager := r.manager()
	if now.status = manager.status(ctx); !now.status.current() {
		r.skipManager(manager)
	}
	r.state("status", now.status.summary(), " (on "+manager.Name+")"+now.status.details())

	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, n := range r.nodes {
		for _, p := range r.pathsThrough(n) {
			now.probed = append(now.probed, p)
			probes.Go(func() {
				versions, err := r.probePath(ctx, n, p)
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(now.versions, versions)
				if err != nil {
					now.broken[p] = err
				}
			})
		}
	}
	probes.Wait()
	return now
}

func (r *run) pathsThrough(n *node) []path {
	paths := []path{{n.Name, databaseStack, viaPort}, {n.Name, webStack, viaPort}}
	if _, content := r.repo.newest(); content.Routes {
		paths = append(paths, path{n.Name, webStack, viaHostName})
	}
	if !n.drained.Load() { // a drained node has no relay
		paths = append(paths, path{n.Name, webStack, viaServiceName})
	}
	return paths
}

func (r *run) probePath(ctx context.Context, n *node, p path) (versions map[string]bool, err error) {
	if p.stack == databaseStack {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		conn, err := r.connect(ctx, n, "chaos:chaos", "chaos")
		if err != nil {
			return nil, err
		}
		return nil, conn.Close(ctx)
	}

	url := map[string]string{
		viaPort:        "http://" + n.Address + ":" + webPort + "/",
		viaHostName:    "https://" + hostName + "/",
		viaServiceName: "http://" + n.Address + ":" + relayPort + "/get?url=http://web:8080/",
	}[p.via]
	client := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // the certificate is self-signed
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)              // the transport built it
			ctx, cancel := context.WithTimeout(ctx, probeTimeout) // a dial outlives its request
			defer cancel()
			return r.cluster.Dial(ctx, network, net.JoinHostPort(n.Address, port))
		},
	}}
	versions = map[string]bool{}
	for range probeRequests {
		body, err := lab.Get(ctx, client, url)
		if err != nil {
			return versions, err
		}
		var version string
		if _, err := fmt.Sscanf(body, "hello from %s on", &version); err != nil {
			return versions, fmt.Errorf("unexpected response %.100q", body)
		}
		versions[version] = true
	}
	return versions, nil
}

// summary groups the broken paths: "ledger by port fails through n1 n2".
func (now round) summary() string {
	nodes := map[string][]string{}
	for p := range now.broken {
		key := p.stack + " by " + p.via
		nodes[key] = append(nodes[key], p.node)
	}
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, key+" fails through "+strings.Join(slices.Sorted(slices.Values(nodes[key])), " "))
	}
	if len(parts) == 0 {
		return "all work"
	}
	return strings.Join(parts, "; ")
}
