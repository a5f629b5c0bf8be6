package daemon

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/manager/store"
)

// Docker Swarm's metrics, under their original names so that existing dashboards work. As in
// Docker, all of them are gauges, even those that end in _total.
var (
	swarmInfo     = swarmDesc("node_info", "Always 1, labeled with the cluster and node IDs used by the Docker API.", "swarm_id", "node_id")
	swarmManager  = swarmDesc("node_manager", "Whether this node is a manager.")
	swarmLeader   = swarmDesc("manager_leader", "Whether this manager is the leader.")
	swarmNodes    = swarmDesc("manager_nodes", "Number of nodes by state.", "state")
	swarmServices = swarmDesc("manager_services_total", "Number of services in the cluster.")
	swarmNetworks = swarmDesc("manager_networks_total", "Number of networks in the cluster.")
	swarmSecrets  = swarmDesc("manager_secrets_total", "Number of secrets in the cluster.")
	swarmConfigs  = swarmDesc("manager_configs_total", "Number of configs in the cluster.")
	swarmTasks    = swarmDesc("manager_tasks_total", "Number of tasks by state, including finished tasks that are still retained.", "state")
)

func swarmDesc(name, help string, labels ...string) *prometheus.Desc {
	return declare("swarm_"+name, help, labels)
}

// collectSwarm collects the metrics that a Docker Swarm node would report for itself and this
// cluster.
func (m meters) collectSwarm(to chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, n int, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), labels...)
	}
	if standing := m.daemon.Standing(); standing.Node != "" && standing.Membership != api.InNone && standing.Membership != api.IsRemoved {
		gauge(swarmInfo, 1, translate.ClusterID(standing.Cluster), translate.NodeID(standing.Node))
	}
	manager := m.daemon.manager()
	if manager == nil {
		gauge(swarmManager, 0)
		return
	}
	gauge(swarmManager, 1)
	view, leads := manager.Store.View(), 0
	if leader, known := manager.Store.Leader(); known && leader.Node == manager.now.node() {
		leads = 1
	}
	gauge(swarmLeader, leads)
	gauge(swarmNetworks, len(view.Networks()))

	ctx, cancel := context.WithTimeout(context.Background(), measureTime)
	defer cancel()
	listed := manager.docker.Count(ctx)
	gauge(swarmServices, listed.Services)
	gauge(swarmSecrets, listed.Secrets)
	gauge(swarmConfigs, listed.Configs)

	for state, n := range swarmNodeCounts(view) {
		gauge(swarmNodes, n, state)
	}
	for state, n := range swarmTaskCounts(view) {
		gauge(swarmTasks, n, state)
	}
}

func swarmNodeCounts(view *store.View) map[string]int {
	nodes := zeroCounts("unknown", "down", "ready", "disconnected")
	for _, node := range view.Nodes() {
		nodes[string(node.State)]++
	}
	return nodes
}

func swarmTaskCounts(view *store.View) map[string]int {
	tasks := zeroCounts("new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running",
		"complete", "shutdown", "failed", "rejected", "remove", "orphaned")
	for _, record := range view.Stacks() {
		for task := range view.EachTask(record.Name) {
			tasks[string(translate.TaskState(task.Status.State))]++
		}
	}
	return tasks
}

// zeroCounts returns a count of 0 for each state. Swarm reports these too, because dashboards show
// "no data" for a missing series.
func zeroCounts(states ...string) map[string]int {
	counts := make(map[string]int, len(states))
	for _, state := range states {
		counts[state] = 0
	}
	return counts
}
