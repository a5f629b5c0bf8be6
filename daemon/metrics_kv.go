package daemon

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	kvSize     = figure("kv_size_bytes", "Size of a stack's keys and values, as it counts toward the limit.", "stack")
	kvKeys     = figure("kv_keys", "Number of a stack's keys.", "stack")
	kvLocks    = figure("kv_locks", "Number of a stack's keys that are locked.", "stack")
	kvSessions = figure("kv_sessions", "Number of a stack's sessions.", "stack")
	kvWatches  = figure("kv_watches", "Number of a stack's blocking queries that wait on this manager.", "stack")
	kvWrites   = figure("kv_writes_total", "Total write requests to a stack's keys that this manager committed.", "stack")
	kvDelayed  = figure("kv_delayed_total", "Total requests of a stack that the rate limit delayed on this manager.", "stack")
	kvRejected = figure("kv_rejected_total", "Total requests of a stack that this manager rejected because of a limit.", "stack")
	kvExpired  = figure("kv_expired_sessions_total", "Total sessions of a stack that this manager expired.", "stack")
	kvLimit    = figure("kv_limit", "Each stack's limits: value_bytes, size_bytes, writes_per_second, sessions and watches.", "limit")
)

func collectKV(to chan<- prometheus.Metric, keyspaces []status.Keyspace, limits swarm.KVLimits) {
	gauge := func(desc *prometheus.Desc, value float64, label string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, label)
	}
	gauge(kvLimit, float64(limits.ValueSize), "value_bytes")
	gauge(kvLimit, float64(limits.TotalSize), "size_bytes")
	gauge(kvLimit, float64(limits.WriteRate), "writes_per_second")
	gauge(kvLimit, float64(limits.Sessions), "sessions")
	gauge(kvLimit, float64(limits.Watches), "watches")
	for _, k := range keyspaces {
		if k.Preview {
			continue
		}
		gauge(kvSize, float64(k.Size), k.Stack)
		gauge(kvKeys, float64(k.Keys), k.Stack)
		gauge(kvLocks, float64(k.Locks), k.Stack)
		gauge(kvSessions, float64(k.Sessions), k.Stack)
		gauge(kvWatches, float64(k.Watches), k.Stack)
		for desc, n := range map[*prometheus.Desc]uint64{kvWrites: k.Writes, kvDelayed: k.Delayed, kvRejected: k.Rejected, kvExpired: k.ExpiredSessions} {
			to <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), k.Stack)
		}
	}
}
