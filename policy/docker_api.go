package policy

import (
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// DockerAPI is the name of the grant that replaces a service's Docker socket mount with gitswarm's
// read-only Docker API. Unlike other grants, it has no corresponding rule. Without the grant, the
// service mounts the host's socket, which the runtime-socket rule checks.
const DockerAPI = "docker-api"

const runtimeSocket = RuleRuntimeSocket

// dockerSockets returns the paths at which Compose files expect the Docker socket.
func dockerSockets() []string {
	return []string{"/var/run/docker.sock", "/run/docker.sock", "/run/gitswarm/docker.sock", "/var/run/gitswarm/docker.sock"}
}

// hasDockerAPIGrant reports whether a service has a docker-api grant for any socket path.
func hasDockerAPIGrant(grants []swarm.Grant, stack swarm.StackName, service string) bool {
	return slices.ContainsFunc(grants, func(g swarm.Grant) bool {
		return g.Stack == stack && g.Rule == DockerAPI && (g.Service == "" || g.Service == swarm.DeclaredService(service))
	})
}

// ServeDockerAPI replaces bind mounts of the Docker socket with gitswarm's Docker API for services
// that have a docker-api grant. A service that is also granted the host's socket keeps it. Policy
// is evaluated afterwards, so mounts that are left unchanged are still checked.
func ServeDockerAPI(stack *swarm.Stack, grants []swarm.Grant) {
	for i := range stack.Services {
		service := &stack.Services[i]
		for j, mount := range service.Task.Mounts {
			socket := path.Clean(mount.Source)
			if mount.Kind != swarm.MountBind || !slices.Contains(dockerSockets(), socket) ||
				!granted(grants, stack.Name, service.Name, DockerAPI, socket) || granted(grants, stack.Name, service.Name, runtimeSocket, socket) {
				continue
			}
			service.Task.Mounts = slices.Clone(service.Task.Mounts)
			service.Task.Mounts[j] = swarm.Mount{Kind: swarm.MountBind, Source: swarm.DockerAPI, Target: mount.Target, ReadOnly: true}
		}
	}
}
