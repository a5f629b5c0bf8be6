package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/kv/operator"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// measureTime bounds what one scrape may take.
const measureTime = 5 * time.Second

// serveMetrics answers GET /metrics in Prometheus' text format, with what this
// machine alone knows, until ctx ends. It is plain HTTP and asks nobody who he
// is: the operator says at which address.
func (d *daemon) serveMetrics(ctx context.Context) error {
	if d.config.MetricsListen == "" {
		return nil
	}
	listener, err := net.Listen("tcp", d.config.MetricsListen)
	if err != nil {
		return fmt.Errorf("serve metrics: %w (set --metrics-listen to another address)", err)
	}
	registry := prometheus.NewRegistry()
	rollouts := newRolloutMetrics()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), meters{d}, rollouts.ended, rollouts.stages)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 2 * measureTime}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: measureTime}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return rollouts.followManager(ctx, d) })
	group.Go(func() error {
		stop := context.AfterFunc(ctx, func() { server.Close() })
		defer stop()
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve metrics: %w", err)
		}
		return nil
	})
	return group.Wait()
}

// meters reads the daemon's figures when they are asked for. Labels are names of
// services, their slots and networks, never of tasks: a rollout begins no new series.
type meters struct{ daemon *daemon }

// The figures of a machine.
var (
	nodesIn  = figure("nodes", "Number of nodes in the cluster by state, as seen by this manager.", "state")
	tasksIn  = figure("tasks", "Number of live tasks in the cluster by state, as seen by this manager.", "state")
	stacksIn = figure("stacks", "Number of stacks by the phase of their last rollout, as seen by this manager.", "phase")
	runtimes = figure("stacks_running", "Number of stacks by runtime state, as shown by `gitswarm status`.", "runtime")
	audited  = figure("stacks_audited", "Number of stacks that violate a policy rule whose effect is audit.", "rule")
	replicas = figure("service_replicas", "Number of replicas of a service by state: healthy or wanted.", "service", "state")
	netPaths = figure("network_paths", "Number of paths between nodes that do not work as configured, by state: blocked, relayed or unknown.", "state")
	leads    = figure("leader", "1 if this manager is the leader, 0 otherwise.")

	connections = figure("network_connections_total", "Total inbound connections to a service's containers on this node.", "service", "network")
	received    = figure("network_received_bytes_total", "Total bytes received by a service's containers on this node.", "service", "network")
	sent        = figure("network_sent_bytes_total", "Total bytes sent by a service's containers on this node.", "service", "network")
	dropped     = figure("network_dropped_packets_total", "Total packets dropped on the interfaces of a service's containers on this node.", "service", "network")
	refused     = figure("network_refused_packets_total", "Total packets rejected because the sender is not allowed to connect to the service.", "service")
	queries     = figure("dns_queries_total", "Total DNS queries from a service's containers on this node.", "service")
	failures    = figure("dns_failures_total", "Total DNS queries from a service's containers on this node that got no response in time.", "service")
)

// descriptions lists every metric of meters. It is complete once the package is initialized.
var descriptions []*prometheus.Desc

// declare registers a metric. Call it only to initialize a package-level variable.
func declare(name, help string, labels []string) *prometheus.Desc {
	desc := prometheus.NewDesc(name, help, labels, nil)
	descriptions = append(descriptions, desc)
	return desc
}

func figure(name, help string, labels ...string) *prometheus.Desc {
	return declare("gitswarm_"+name, help, labels)
}

// Describe implements prometheus.Collector.
func (m meters) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range descriptions {
		to <- desc
	}
}

// Collect implements prometheus.Collector.
func (m meters) Collect(to chan<- prometheus.Metric) {
	m.ofCluster(to)
	m.ofStacks(to)
	m.collectSwarm(to)
	m.collectFloatingIP(to)
	m.daemon.mu.Lock()
	usage, requests := m.daemon.usage, m.daemon.requests
	m.daemon.mu.Unlock()
	if usage == nil {
		return
	}
	m.collectRoutes(to, requests)
	ctx, cancel := context.WithTimeout(context.Background(), measureTime)
	defer cancel()
	m.collectTasks(ctx, to)
	services, err := usage(ctx)
	if err != nil {
		m.daemon.config.Log.Warn("failed to read some network metrics", "err", err)
	}
	for _, s := range services {
		count := func(desc *prometheus.Desc, n uint64, more ...string) {
			to <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), append([]string{string(s.Service)}, more...)...)
		}
		for _, t := range s.Networks {
			count(connections, t.Connections, string(t.Network))
			count(received, t.Received, string(t.Network))
			count(sent, t.Sent, string(t.Network))
			count(dropped, t.Dropped, string(t.Network))
		}
		count(refused, s.Refused)
		count(queries, s.Queries)
		count(failures, s.Failures)
	}
	m.collectImages(ctx, to)
}

// ofCluster tells what a manager knows of the cluster.
func (m meters) ofCluster(to chan<- prometheus.Metric) {
	manager := m.daemon.manager()
	if manager == nil {
		return
	}
	view, leading := manager.Store.View(), 0.0
	if leader, known := manager.Store.Leader(); known && leader.Node == manager.now.node() {
		leading = 1
	}
	to <- prometheus.MustNewConstMetric(leads, prometheus.GaugeValue, leading)
	collectImageUpdates(to, view)
	collectKV(to, operator.New(manager.Store, manager.KV).Usage(), view.KVLimits())

	nodes, tasks, stacks, offending := map[string]int{}, map[string]int{}, map[string]int{}, map[string]int{}
	up := map[swarm.NodeID]bool{}
	for _, node := range view.Nodes() {
		nodes[string(node.State)]++
		up[node.ID] = node.State != swarm.NodeDown
	}
	for _, record := range view.Stacks() {
		if record.Preview == nil { // whatever becomes of one, nobody has to be woken
			stacks[string(record.Rollout.Phase)]++
		}
		broken := map[string]bool{}
		for _, f := range record.Warnings {
			broken[f.Rule] = broken[f.Rule] || f.Class == swarm.Audited
		}
		for rule, is := range broken {
			if is {
				offending[rule]++
			}
		}
		for task := range view.EachTask(record.Name) {
			if task.Status.State.Live() {
				tasks[task.ObservedState(up[task.Node])]++
			}
		}
	}
	paths := zeroCounts(string(swarm.PathBlocked), string(swarm.PathRelayed), string(swarm.PathUnknown))
	for _, path := range status.NetworkPaths(view.Nodes()) {
		paths[string(path.State)]++
	}
	for desc, counts := range map[*prometheus.Desc]map[string]int{netPaths: paths, nodesIn: nodes, tasksIn: tasks, stacksIn: stacks, audited: offending} {
		for label, n := range counts {
			to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), label)
		}
	}
}

// ofStacks tells how stacks run, in the words of the status page.
func (m meters) ofStacks(to chan<- prometheus.Metric) {
	manager := m.daemon.manager()
	if manager == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), measureTime)
	defer cancel()
	counts := map[api.Runtime]int{api.RuntimeHealthy: 0, api.RuntimeDegraded: 0, api.RuntimeDown: 0, api.RuntimeUnknown: 0, api.RuntimeStopped: 0}
	page := manager.api.Page(ctx)
	collectProblems(to, page)
	collectControllers(to, manager.Controllers.Counters())
	collectVolumes(to, page)
	collectImageCopies(to, page)
	for _, stack := range page.Stacks {
		counts[stack.Runtime]++
		collectAnalyses(to, stack)
		collectOrder(to, stack)
		collectBuilds(to, stack)
		for _, service := range stack.Services {
			to <- prometheus.MustNewConstMetric(replicas, prometheus.GaugeValue, float64(service.Replicas.Well), service.ID, "healthy")
			to <- prometheus.MustNewConstMetric(replicas, prometheus.GaugeValue, float64(service.Replicas.Of), service.ID, "wanted")
		}
	}
	for runtime, n := range counts {
		to <- prometheus.MustNewConstMetric(runtimes, prometheus.GaugeValue, float64(n), string(runtime))
	}
}

// setUsage notes who counts what the containers do with the network, and the requests that
// come by host name; nil while no agent runs.
func (d *daemon) setUsage(usage func(context.Context) ([]network.Usage, error), requests func() ([]router.RouteMetrics, error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.usage, d.requests = usage, requests
}
