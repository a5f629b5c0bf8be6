package daemon

import (
	"context"
	"net"
	"strconv"

	"github.com/gitswarm/gitswarm/daemon/doctor"
)

func (c Config) host() doctor.Host {
	return doctor.Host{DataDir: c.DataDir, Runtime: c.Runtime, Containerd: c.Containerd}
}

// monitorHost runs the first checks of the host in the background, because they wait for the kernel.
func (d *daemon) monitorHost(ctx context.Context) <-chan *doctor.Monitor {
	checked := make(chan *doctor.Monitor, 1)
	go func() { checked <- doctor.NewMonitor(ctx, d.config.host(), d.config.networkPrefix(), d.managerPort) }()
	return checked
}

// managerPort returns the port on which other nodes reach this node's manager, or 0 on a worker.
func (d *daemon) managerPort() uint16 {
	now, _ := d.membership()
	if !now.manages() {
		return 0
	}
	_, text, _ := net.SplitHostPort(now.place.Listen) // the manager reports an invalid address
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}
