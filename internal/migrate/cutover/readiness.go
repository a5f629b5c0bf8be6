package cutover

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// remoteStartupDelay is how long to wait for containers on other nodes to start listening, once
// Docker reports them as running. They cannot be probed, because gitswarm holds their published
// ports.
const remoteStartupDelay = 5 * time.Second

// awaitReady blocks until Docker's containers can accept the stack's connections or the timeout
// expires. A timeout is not an error, since some services publish ports that they never listen on.
func (m reverseMigration) awaitReady(ctx context.Context) error {
	deadline := time.Now().Add(m.timeout)
	if err := sleep.For(ctx, remoteStartupDelay); err != nil {
		return err
	}
	for lastReason := ""; ; {
		reason, err := m.origin.notReady(ctx, slices.Sorted(maps.Keys(m.record.Replicas)))
		if err != nil || reason == "" {
			return err
		}
		if time.Now().After(deadline) {
			m.printf("%s; handing over the ports anyway", reason)
			return nil
		}
		if reason != lastReason {
			m.printf("%s yet; gitswarm keeps serving the ports for up to %s", reason, time.Until(deadline).Round(time.Second))
			lastReason = reason
		}
		if err := sleep.For(ctx, 10*pollInterval); err != nil {
			return err
		}
	}
}

func (e *swarmEngine) notReady(ctx context.Context, services []string) (string, error) {
	for _, name := range services {
		found, err := retry(ctx, func(ctx context.Context) (client.ServiceInspectResult, error) {
			return e.ServiceInspect(ctx, name, client.ServiceInspectOptions{})
		})
		if err != nil {
			return "", fmt.Errorf("inspect Docker service %s: %w", name, err)
		}
		var ports []uint16
		for _, port := range found.Service.Endpoint.Ports {
			if port.Protocol == network.TCP {
				ports = append(ports, uint16(port.TargetPort))
			}
		}
		procs, err := e.processes(ctx, name)
		if err != nil {
			return "", err
		}
		for _, p := range procs {
			if reason := p.notReady(ports); reason != "" {
				return fmt.Sprintf("Docker service %s %s", name, reason), nil
			}
		}
	}
	return "", nil
}

func (e *projectEngine) notReady(ctx context.Context, names []string) (string, error) {
	containers, err := e.inspectContainers(ctx, names)
	if err != nil {
		return "", err
	}
	for _, c := range containers {
		var ports []uint16
		for port := range c.HostConfig.PortBindings {
			if port.Proto() == network.TCP {
				ports = append(ports, port.Num())
			}
		}
		slices.Sort(ports)
		if reason := processOf(c).notReady(ports); reason != "" {
			return fmt.Sprintf("Docker container %s %s", nameOf(c), reason), nil
		}
	}
	return "", nil
}

// A process is the main process of a container on this node.
type process struct {
	container string
	pid       int                    // 0 if not running or not visible in this PID namespace
	health    container.HealthStatus // empty if there is no health check
}

func processOf(c container.InspectResponse) process {
	p := process{container: c.ID}
	if c.State == nil {
		return p
	}
	cgroups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", c.State.Pid))
	if err == nil && strings.Contains(string(cgroups), c.ID) {
		p.pid = c.State.Pid
	}
	if c.State.Running && c.State.Health != nil {
		p.health = c.State.Health.Status
	}
	return p
}

// notReady returns the reason why the process is not ready to serve the given TCP ports, or "" if
// it is ready. As in gitswarm, a health check takes precedence over the port check.
func (p process) notReady(ports []uint16) string {
	if p.health == container.Starting {
		return "is not healthy"
	}
	if p.health == container.Healthy || p.pid == 0 {
		return ""
	}
	for _, port := range ports {
		if !isListening(p.pid, port) {
			return fmt.Sprintf("is not listening on port %d", port)
		}
	}
	return ""
}

// tcpListenState is TCP_LISTEN as it appears in /proc/net/tcp (include/net/tcp_states.h).
const tcpListenState = "0A"

// isListening reports whether a TCP socket is listening on port in the network namespace of pid.
func isListening(pid int, port uint16) bool {
	for _, table := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table)) // fails if the process has exited or IPv6 is disabled
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line) // "0: 00000000:0050 00000000:0000 0A …"
			if len(fields) > 3 && fields[3] == tcpListenState && strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", port)) {
				return true
			}
		}
	}
	return false
}
