package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Container is a replica as Docker's container endpoints show it. It never has environment
// variables, commands or the output of health checks.
type Container struct {
	Task    TaskRow           // as the caller may see it
	Service swarm.Service     // the current definition
	Routing map[string]string // see RoutingLabels
}

// RoutingLabels returns the labels that everyone who sees a container may read. Without them, Traefik
// would publish a container despite traefik.enable=false.
func RoutingLabels(labels map[string]string) map[string]string {
	routing := maps.Clone(labels)
	maps.DeleteFunc(routing, func(name, _ string) bool { return !isRoutingLabel(name) })
	return routing
}

// ID returns the container's ID.
func (c Container) ID() string { return c.Task.Status.ContainerStatus.ContainerID }

// State returns "" if the task has no container. A replica that is being drained does not count as
// running, so that reverse proxies drop it before it stops.
func (c Container) State() container.ContainerState {
	switch c.Task.Status.State {
	case docker.TaskStateReady:
		return container.StateCreated
	case docker.TaskStateStarting, docker.TaskStateRunning:
		if c.Task.DesiredState == docker.TaskStateShutdown || c.Task.DesiredState == docker.TaskStateRemove {
			return container.StateRemoving
		}
		return container.StateRunning
	case docker.TaskStateComplete, docker.TaskStateShutdown, docker.TaskStateFailed:
		return container.StateExited
	}
	return ""
}

// Health returns gitswarm's verdict on a running container, with or without a health check.
func (c Container) Health() container.HealthStatus {
	switch {
	case c.State() != container.StateRunning:
		return container.NoHealthcheck
	case c.Task.Status.State == docker.TaskStateStarting:
		return container.Starting
	}
	return container.Healthy
}

// Labels includes those that Compose and Swarm add, by which tools group containers.
func (c Container) Labels() map[string]string {
	labels := maps.Clone(c.Task.Spec.ContainerSpec.Labels)
	maps.DeleteFunc(labels, func(name, _ string) bool { return isRoutingLabel(name) }) // replicas of two revisions must agree
	maps.Copy(labels, c.Routing)
	maps.Copy(labels, map[string]string{
		"com.docker.compose.project": labels[labelStack], "com.docker.compose.service": c.Service.Name,
		"com.docker.compose.container-number": strconv.Itoa(max(1, c.Task.Slot)), "com.docker.compose.oneoff": "False",
		"com.docker.swarm.node.id": c.Task.NodeID, "com.docker.swarm.service.id": c.Task.ServiceID,
		"com.docker.swarm.service.name": c.Task.Service, "com.docker.swarm.task.id": c.Task.ID, "com.docker.swarm.task.name": c.Task.Name,
	})
	return labels
}

// Summary returns the container's entry in a list.
func (c Container) Summary(now time.Time) container.Summary {
	summary := container.Summary{
		ID: c.ID(), Names: []string{"/" + c.Task.Name}, Image: c.Task.Spec.ContainerSpec.Image, ImageID: c.imageID(),
		Created: c.Task.CreatedAt.Unix(), Ports: []container.PortSummary{}, Labels: c.Labels(), State: c.State(), Status: c.status(now),
		Health: &container.HealthSummary{Status: c.Health()}, Mounts: c.mounts(),
		NetworkSettings: &container.NetworkSettingsSummary{Networks: c.networks()},
	}
	summary.HostConfig.NetworkMode = c.networkMode()
	for _, port := range c.ports() {
		summary.Ports = append(summary.Ports, container.PortSummary{PrivatePort: port.Num(), Type: string(port.Proto())})
	}
	return summary
}

// Inspect returns the container's details.
func (c Container) Inspect() container.InspectResponse {
	spec, never := c.Task.Spec.ContainerSpec, time.Time{}.Format(time.RFC3339)
	state := &container.State{
		Status: c.State(), Running: c.State() == container.StateRunning, ExitCode: c.Task.Status.ContainerStatus.ExitCode,
		StartedAt: c.Task.CreatedAt.Format(time.RFC3339Nano), FinishedAt: never,
	}
	if state.Running {
		state.Health = &container.Health{Status: c.Health(), Log: []*container.HealthcheckResult{}}
	} else if state.Status == container.StateExited {
		state.FinishedAt = c.Task.Status.Timestamp.Format(time.RFC3339Nano)
	}
	exposed, bindings := network.PortSet{}, network.PortMap{}
	for _, port := range c.ports() {
		exposed[port], bindings[port] = struct{}{}, nil
	}
	return container.InspectResponse{
		ID: c.ID(), Name: "/" + c.Task.Name, Created: state.StartedAt, State: state, Image: c.imageID(), Args: []string{},
		Driver: "overlayfs", Platform: "linux", Mounts: c.mounts(),
		HostConfig: &container.HostConfig{NetworkMode: container.NetworkMode(c.networkMode()), ReadonlyRootfs: spec.ReadOnly},
		Config: &container.Config{
			Image: spec.Image, Hostname: spec.Hostname, User: spec.User, WorkingDir: spec.Dir, Tty: spec.TTY, OpenStdin: spec.OpenStdin,
			ExposedPorts: exposed, Labels: c.Labels(), Env: []string{}, Cmd: []string{}, Entrypoint: []string{},
		},
		NetworkSettings: &container.NetworkSettings{Ports: bindings, Networks: c.networks()},
	}
}

func (c Container) status(now time.Time) string {
	switch c.State() {
	case container.StateRunning:
		health := strings.Replace(string(c.Health()), "starting", "health: starting", 1)
		return fmt.Sprintf("Up %s (%s)", max(0, now.Sub(c.Task.CreatedAt)).Truncate(time.Second), health)
	case container.StateExited:
		return fmt.Sprintf("Exited (%d)", c.Task.Status.ContainerStatus.ExitCode)
	case container.StateRemoving:
		return "Removal In Progress"
	}
	return "Created"
}

func (c Container) imageID() string {
	_, digest, _ := strings.Cut(c.Task.Spec.ContainerSpec.Image, "@")
	return digest
}

// ports returns the ports that the image exposes or the service publishes. Published port numbers
// belong to the service, as in Swarm.
func (c Container) ports() (list []network.Port) {
	names := slices.Clone(c.Service.Image.Ports)
	for _, port := range slices.Concat(c.Service.Ports, c.Service.Task.HostPorts) {
		names = append(names, fmt.Sprintf("%d/%s", port.Target, cmp.Or(port.Protocol, swarm.TCP)))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if port, err := network.ParsePort(name); err == nil {
			list = append(list, port)
		}
	}
	return list
}

func (c Container) networks() map[string]*network.EndpointSettings {
	all := map[string]*network.EndpointSettings{}
	for _, attachment := range c.Task.NetworksAttachments {
		endpoint := &network.EndpointSettings{NetworkID: attachment.Network.ID}
		for _, address := range attachment.Addresses {
			endpoint.IPAddress, endpoint.IPPrefixLen = address.Addr(), address.Bits()
		}
		all[attachment.Network.Spec.Name] = endpoint
	}
	return all
}

func (c Container) networkMode() string {
	if len(c.Task.NetworksAttachments) == 0 {
		return "none"
	}
	return c.Task.NetworksAttachments[0].Network.Spec.Name
}

func (c Container) mounts() []container.MountPoint {
	list := []container.MountPoint{}
	for _, m := range c.Task.Spec.ContainerSpec.Mounts {
		point := container.MountPoint{Type: m.Type, Source: m.Source, Destination: m.Target, RW: !m.ReadOnly}
		if m.Type == mount.TypeVolume {
			point.Name, point.Source = m.Source, ""
		}
		list = append(list, point)
	}
	return list
}
