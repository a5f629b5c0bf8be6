package policy

import (
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// DockerAPI is the name of the grant that lets a service see all stacks through gitswarm's read-only
// Docker API. Unlike other grants, it has no corresponding rule.
const DockerAPI = "docker-api"

const runtimeSocket = RuleRuntimeSocket

// dockerSockets returns the paths at which Compose files expect the Docker socket.
func dockerSockets() []string {
	return []string{"/var/run/docker.sock", "/run/docker.sock", "/run/gitswarm/docker.sock", "/var/run/gitswarm/docker.sock"}
}

// HasDockerAPIGrant reports whether a service has a docker-api grant for any socket path.
func HasDockerAPIGrant(grants []swarm.Grant, stack swarm.StackName, service string) bool {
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
			service.Task.Mounts[j] = dockerAPIMount(mount.Target)
		}
	}
}

// OfferDockerAPI replaces ungranted bind mounts of Docker's socket with gitswarm's Docker API, which
// then shows only the service's own stack. It returns a warning for each.
//
// A service that has the node's socket in the running revision, which may be nil, is left to the
// runtime-socket rule: losing a grant must not silently change what it talks to.
func OfferDockerAPI(stack, running *swarm.Stack, grants []swarm.Grant, place Place) (warnings []swarm.Finding) {
	for i := range stack.Services {
		service := &stack.Services[i]
		if old, _ := running.Service(service.Name); slices.ContainsFunc(old.Task.Mounts, isDockerSocket) {
			continue
		}
		for j, mount := range service.Task.Mounts {
			socket := path.Clean(mount.Source)
			if !isDockerSocket(mount) || granted(grants, stack.Name, service.Name, runtimeSocket, socket) {
				continue
			}
			service.Task.Mounts = slices.Clone(service.Task.Mounts)
			service.Task.Mounts[j] = dockerAPIMount(mount.Target)
			warnings = append(warnings, dockerAPIWarning(stack.Name, service.Name, socket, place))
		}
	}
	return warnings
}

func dockerAPIWarning(stack swarm.StackName, service, socket string, place Place) swarm.Finding {
	file, line := place(service, "volumes")
	read := swarm.Grant{Stack: stack, Service: swarm.DeclaredService(service), Rule: DockerAPI}
	host := swarm.Grant{Stack: stack, Service: read.Service, Rule: runtimeSocket, Value: socket}
	return swarm.Finding{Rule: DockerAPI, Class: swarm.Warned, Service: service, File: file, Line: line, Text: fmt.Sprintf(
		"service %s: %s is gitswarm's read-only Docker API, which shows this stack's services and containers, "+
			"without logs, variables, statistics, images or volumes. To show it all stacks and this stack's logs, run `%s`. For the node's own Docker socket, run `%s`", service, socket, read.Command(), host.Command())}
}

func isDockerSocket(mount swarm.Mount) bool {
	source := path.Clean(mount.Source)
	return mount.Kind == swarm.MountBind && (source == "/var/run/docker.sock" || source == "/run/docker.sock")
}

func dockerAPIMount(target string) swarm.Mount {
	return swarm.Mount{Kind: swarm.MountBind, Source: swarm.DockerAPI, Target: target, ReadOnly: true}
}

// withoutDockerAPI returns a copy of stack without the mounts of gitswarm's Docker API, which give
// no access to the node. Nodes recognize only this exact source, so other spellings of it remain.
func withoutDockerAPI(stack swarm.Stack) swarm.Stack {
	stack.Services = slices.Clone(stack.Services)
	for i := range stack.Services {
		task := &stack.Services[i].Task
		task.Mounts = slices.DeleteFunc(slices.Clone(task.Mounts), func(m swarm.Mount) bool {
			return m.Source == swarm.DockerAPI && reflect.DeepEqual(m, dockerAPIMount(m.Target))
		})
	}
	return stack
}
