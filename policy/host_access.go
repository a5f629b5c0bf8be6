package policy

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// HostAccess returns the grants that apply to a service's bind mounts and devices. A node needs
// them to check those paths again after resolving symlinks. HostAccess returns the zero value if
// the service has no bind mounts or devices.
func HostAccess(stack swarm.StackName, service swarm.Service, grants []swarm.Grant) (access swarm.HostAccess) {
	isBind := func(m swarm.Mount) bool { return m.Kind == swarm.MountBind && m.Source != swarm.DockerAPI }
	if len(service.Task.Devices) == 0 && !slices.ContainsFunc(service.Task.Mounts, isBind) {
		return access
	}
	access.Checked = true
	for _, g := range grants {
		isPathRule := g.Rule == RuleRuntimeSocket || g.Rule == RuleSensitiveBind || g.Rule == RuleDevice
		if isPathRule && g.Stack == stack && (g.Service == "" || g.Service == swarm.DeclaredService(service.Name)) {
			access.Grants = append(access.Grants, swarm.Grant{Rule: g.Rule, Value: g.Value})
		}
	}
	return access
}
