package nodeagent

import (
	"reflect"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// hostChecks finds what is wrong with the host, such as a firewall that closes a published port.
type hostChecks interface {
	// NetworkChanged is called after each network update. It reports whether the findings have changed.
	NetworkChanged(config network.Config, served []swarm.Port) bool
	// Findings must not block.
	Findings() []swarm.HostFinding
}

func (a *Agent) checkHost(config network.Config) {
	if a.config.HostChecks != nil && a.config.HostChecks.NetworkChanged(config, clusterPorts(config, a.hostPorts.get())) {
		a.Redescribe()
	}
}

func (a *Agent) hostFindings() []swarm.HostFinding {
	if a.config.HostChecks == nil {
		return nil
	}
	return a.config.HostChecks.Findings()
}

// owesFindings reports whether the managers have yet to hear of the host's findings. Task statuses wait for
// that, at most for describeSpacing. Otherwise a wait could end as healthy before a closed port is known.
func (a *Agent) owesFindings(sent swarm.NodeDescription) bool {
	return !reflect.DeepEqual(a.hostFindings(), sent.HostFindings)
}
