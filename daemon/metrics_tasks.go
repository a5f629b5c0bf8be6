package daemon

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/nodeagent"
)

// Metrics of the replicas on this node. They are labeled by slot (the replica number) instead of by
// task, so replacing a container does not start a new series.
var (
	taskCPU         = figure("task_cpu_seconds_total", "Total CPU time used by a replica on this node.", "service", "slot")
	taskMemory      = figure("task_memory_bytes", "Memory used by a replica, excluding reclaimable page cache.", "service", "slot")
	taskMemoryLimit = figure("task_memory_limit_bytes", "Memory limit of a replica, if it has one.", "service", "slot")
	taskPids        = figure("task_pids", "Number of processes and threads in a replica.", "service", "slot")
	taskReceived    = figure("task_received_bytes_total", "Total network bytes received by a replica.", "service", "slot")
	taskSent        = figure("task_sent_bytes_total", "Total network bytes sent by a replica.", "service", "slot")
	taskDiskRead    = figure("task_disk_read_bytes_total", "Total bytes read from disk by a replica.", "service", "slot")
	taskDiskWritten = figure("task_disk_written_bytes_total", "Total bytes written to disk by a replica.", "service", "slot")
)

// collectTasks collects the resource usage of this node's replicas.
func (m meters) collectTasks(ctx context.Context, to chan<- prometheus.Metric) {
	agent := m.daemon.currentAgent()
	if agent == nil {
		return
	}
	replicas, err := nodeagent.Usage(ctx, agent)
	if err != nil {
		m.daemon.config.Log.Warn("failed to read replica metrics", "err", err)
	}
	for _, replica := range replicas {
		writeReplica(to, replica)
	}
}

func writeReplica(to chan<- prometheus.Metric, replica nodeagent.Consumed) {
	write := func(desc *prometheus.Desc, kind prometheus.ValueType, value float64) {
		to <- prometheus.MustNewConstMetric(desc, kind, value, string(replica.Service), strconv.Itoa(replica.Slot))
	}
	write(taskCPU, prometheus.CounterValue, replica.CPU.Seconds())
	write(taskMemory, prometheus.GaugeValue, float64(replica.Memory))
	if replica.MemoryLimit > 0 {
		write(taskMemoryLimit, prometheus.GaugeValue, float64(replica.MemoryLimit))
	}
	write(taskPids, prometheus.GaugeValue, float64(replica.Pids))
	write(taskReceived, prometheus.CounterValue, float64(replica.Received))
	write(taskSent, prometheus.CounterValue, float64(replica.Sent))
	write(taskDiskRead, prometheus.CounterValue, float64(replica.Read))
	write(taskDiskWritten, prometheus.CounterValue, float64(replica.Written))
}
