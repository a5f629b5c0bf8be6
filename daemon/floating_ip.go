package daemon

import (
	"fmt"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/internal/floatingip"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c Config) floatingIPOptions() (floatingip.Options, error) {
	command, err := shellwords.Split(c.FloatingIPCommand)
	if err != nil {
		return floatingip.Options{}, fmt.Errorf("invalid floating_ip_command: %w", err)
	}
	return floatingip.Options{Command: command, Interface: c.FloatingIPInterface}, nil
}

func (c Config) floatingIPKeyFile() string { return filepath.Join(c.DataDir, floatingip.KeyFile) }

func openFloatingIP(c Config, node swarm.NodeID, closeKeepAlives func() error) (*floatingip.Client, error) {
	options, _ := c.floatingIPOptions() // the daemon does not start with invalid ones
	return floatingip.Open(floatingip.Config{
		Node: node, Dir: filepath.Join(c.RunDir, "vip"), KeyFile: c.floatingIPKeyFile(),
		Options: options, Log: c.Log, CloseKeepAlives: closeKeepAlives, Crashed: c.crashHandler("floating-ip"),
	})
}

func removeFloatingIP(c Config) error {
	client, err := openFloatingIP(c, "", nil)
	if err != nil {
		return err
	}
	return client.Remove()
}

var (
	floatingIPHeld    = figure("floating_ip_held", "1 if this node holds the floating IP.", "address")
	floatingIPHealthy = figure("floating_ip_healthy", "1 if this node passes the health checks for holding the floating IP.", "address")
)

func (m meters) collectFloatingIP(to chan<- prometheus.Metric) {
	r := m.daemon.floatingIP.Load()
	if r == nil || r.Role == "" && r.Problem == "" {
		return
	}
	for desc, set := range map[*prometheus.Desc]bool{floatingIPHeld: r.Role == swarm.FloatingIPHolder, floatingIPHealthy: r.Problem == ""} {
		value := 0.0
		if set {
			value = 1
		}
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, r.Address)
	}
}
