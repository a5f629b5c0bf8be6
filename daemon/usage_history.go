package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/router"
)

func (c Config) usageDir() string { return filepath.Join(c.DataDir, "usage") }

// recordUsage adds a reading to history at each multiple of usage.Interval until ctx is done.
func (d *daemon) recordUsage(ctx context.Context, history *usage.Recorder, agent *nodeagent.Agent, routes *router.Client) error {
	for {
		reading := nodeagent.ReadUsage(agent)
		var hostErr, routesErr error
		reading.Host, hostErr = hostUsage(d.config.DataDir)
		reading.Routes, routesErr = routeUsage(routes.Counts)
		if err := errors.Join(hostErr, routesErr); err != nil {
			d.config.Log.Debug("usage sample is incomplete", "err", err)
		}
		history.Add(reading)
		now := time.Now()
		next := now.Add(usage.Interval + time.Second).Truncate(usage.Interval) // at least a second away
		if sleep.For(ctx, next.Sub(now)) != nil {
			return nil
		}
	}
}

func hostUsage(dataDir string) (usage.Host, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return usage.Host{}, fmt.Errorf("measure host: %w", err)
	}
	stat, statErr := proc.Stat()
	memory, memoryErr := proc.Meminfo()
	var disk unix.Statfs_t
	if err := errors.Join(statErr, memoryErr, unix.Statfs(dataDir, &disk)); err != nil {
		return usage.Host{}, fmt.Errorf("measure host: %w", err)
	}
	cpu, used := stat.CPUTotal, disk.Blocks-disk.Bfree
	host := usage.Host{
		Busy: int64((cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal) * 1000),
		Idle: int64((cpu.Idle + cpu.Iowait) * 1000),
		Disk: used * uint64(disk.Bsize), DiskTotal: (used + disk.Bavail) * uint64(disk.Bsize), // as in df's Use%
	}
	if total, available := memory.MemTotalBytes, memory.MemAvailableBytes; total != nil && available != nil {
		host.Memory, host.MemoryTotal = *total-min(*total, *available), *total
	}
	return host, nil
}

// routeUsage keys the counters as the proxy does. They continue when a route passes to another service of its stack.
func routeUsage(read func() ([]router.RouteMetrics, error)) (map[string]usage.Route, error) {
	metrics, err := readRouteMetrics(read)
	if err != nil {
		return nil, err
	}
	routes := make(map[string]usage.Route, len(metrics))
	for _, route := range metrics {
		counts := usage.Route{Service: usage.Service{ID: string(route.Service), Durations: route.Durations}, Duration: route.Duration}
		for class, count := range route.Codes {
			counts.Requests += count
			if class == 5 {
				counts.Errors = count
			}
		}
		routes[string(route.Service.Stack())+" "+route.Route] = counts
	}
	return routes, nil
}
