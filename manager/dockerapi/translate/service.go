package translate

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/network"
	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/swarm"
)

func (s Original) service(id swarm.ServiceID, from swarm.Service) docker.Service {
	labels := s.withStackLabel(visibleLabels(from.Labels, from.Task))
	labels[labelImage] = from.Task.Image
	spec := docker.ServiceSpec{
		Annotations:    docker.Annotations{Name: ServiceName(id), Labels: labels},
		TaskTemplate:   s.taskSpec(from),
		Mode:           s.mode(from),
		UpdateConfig:   updateConfig(&from, from.Update),
		RollbackConfig: updateConfig(&from, from.Rollback),
		EndpointSpec:   &docker.EndpointSpec{Mode: docker.ResolutionMode(cmp.Or(from.Endpoint, swarm.VIP)), Ports: ports(slices.Concat(from.Ports, from.Task.HostPorts))},
	}
	service := docker.Service{
		ID: ServiceID(id), Meta: s.meta(), Spec: spec,
		Endpoint:      s.endpoint(id, *spec.EndpointSpec, from),
		UpdateStatus:  s.updateStatus(id),
		ServiceStatus: s.status(id, from),
	}
	if from.Mode.Job() {
		service.JobStatus = &docker.JobStatus{JobIteration: docker.Version{Index: s.Record.Rollout.ID}, LastExecution: service.UpdatedAt}
	}
	return service
}

// replicas returns the service's current desired replica count.
func (s Original) replicas(from swarm.Service) uint64 {
	count, _ := s.Record.ReplicasOf(&from)
	if s.Record.Removing || s.Record.IsIdle() || s.Record.IsStopped() {
		count = 0
	}
	return uint64(max(0, count))
}

func (s Original) mode(from swarm.Service) docker.ServiceMode {
	count := s.replicas(from)
	switch from.Mode {
	case swarm.Global:
		return docker.ServiceMode{Global: &docker.GlobalService{}}
	case swarm.GlobalJob:
		return docker.ServiceMode{GlobalJob: &docker.GlobalJob{}}
	case swarm.ReplicatedJob:
		return docker.ServiceMode{ReplicatedJob: &docker.ReplicatedJob{MaxConcurrent: &count, TotalCompletions: &count}}
	}
	return docker.ServiceMode{Replicated: &docker.ReplicatedService{Replicas: &count}}
}

func updateConfig(service *swarm.Service, from swarm.RolloutPolicy) *docker.UpdateConfig {
	if from.Order == swarm.AutoOrder {
		from.Order = service.OrderOf(from)
	}
	return &docker.UpdateConfig{
		Parallelism: uint64(max(0, from.Parallelism)), Delay: from.Delay,
		FailureAction: docker.FailureAction(cmp.Or(from.OnFailure, swarm.FailurePause)),
		Monitor:       from.Monitor, MaxFailureRatio: float32(from.MaxFailureRatio),
		Order: docker.UpdateOrder(cmp.Or(from.Order, swarm.StopFirst)),
	}
}

func ports(from []swarm.Port) []docker.PortConfig {
	var list []docker.PortConfig
	for _, port := range from {
		mode := docker.PortConfigPublishModeIngress
		if port.Host {
			mode = docker.PortConfigPublishModeHost
		}
		list = append(list, docker.PortConfig{
			Protocol: network.IPProtocol(cmp.Or(port.Protocol, swarm.TCP)), TargetPort: uint32(port.Target), PublishedPort: uint32(port.Published), PublishMode: mode,
		})
	}
	return list
}

// endpoint returns the service's published ports and virtual IPs.
func (s Original) endpoint(id swarm.ServiceID, spec docker.EndpointSpec, from swarm.Service) docker.Endpoint {
	endpoint := docker.Endpoint{Spec: spec}
	at := slices.IndexFunc(s.Endpoints, func(e swarm.Endpoint) bool { return e.Service == id })
	if at < 0 {
		return endpoint
	}
	endpoint.Ports = ports(slices.Concat(s.Endpoints[at].Ports, from.Task.HostPorts))
	for _, vip := range s.Endpoints[at].VIPs {
		if address := s.Networks.prefix(vip); address.IsValid() {
			endpoint.VirtualIPs = append(endpoint.VirtualIPs, docker.EndpointVirtualIP{NetworkID: NetworkID(vip.Network), Addr: address})
		}
	}
	return endpoint
}

// prefix returns an address in CIDR notation with its subnet's prefix length, as Docker reports it.
func (n Networks) prefix(address swarm.Address) netip.Prefix {
	ip, err := netip.ParseAddr(address.IP)
	if err != nil {
		return netip.Prefix{}
	}
	subnet, err := netip.ParsePrefix(n.all[address.Network].Subnet)
	if err != nil {
		return netip.PrefixFrom(ip, ip.BitLen())
	}
	return netip.PrefixFrom(ip, subnet.Bits())
}

// updateStatus returns a service's Docker update status, which describes the stack's last rollout.
// It returns nil if that rollout replaced none of the service's tasks. As in Docker, it also
// returns nil if the service has been scaled since.
func (s Original) updateStatus(id swarm.ServiceID) *docker.UpdateStatus {
	rollout := s.Record.Rollout
	_, scaled := s.Record.Scale[id.Name()]
	_, replaced := s.Record.ScaleEnds[id.Name()]
	updated := slices.ContainsFunc(s.Tasks, func(t *swarm.Task) bool { return t.Service == id && t.Rollout == rollout.ID && t.Replaces != "" })
	if rollout.ID == 0 || scaled && !replaced || !updated {
		return nil
	}
	state, message := updateState(rollout.Phase)
	if state == "" {
		return nil
	}
	status := &docker.UpdateStatus{State: state, StartedAt: optionalTime(rollout.Began), Message: cmp.Or(rollout.Why, message)}
	if state == docker.UpdateStateCompleted || state == docker.UpdateStateRollbackCompleted {
		status.CompletedAt = optionalTime(rollout.Over)
	}
	return status
}

// updateState maps a rollout phase to Docker's update state and message.
func updateState(phase swarm.Phase) (state docker.UpdateState, message string) {
	switch phase {
	case swarm.PhaseWaiting, swarm.PhaseProgressing:
		return docker.UpdateStateUpdating, "update in progress"
	case swarm.PhasePaused, swarm.PhaseFailed:
		return docker.UpdateStatePaused, "update paused"
	case swarm.PhaseRollingBack:
		return docker.UpdateStateRollbackStarted, "rollback in progress"
	case swarm.PhaseRolledBack:
		return docker.UpdateStateRollbackCompleted, "rollback completed"
	case swarm.PhaseHealthy:
		return docker.UpdateStateCompleted, "update completed"
	}
	return "", ""
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// status returns the task counts that `docker service ls` shows.
func (s Original) status(id swarm.ServiceID, from swarm.Service) *docker.ServiceStatus {
	counts := &docker.ServiceStatus{DesiredTasks: s.replicas(from)}
	perNode := uint64(0)
	for _, task := range s.Tasks {
		if task.Service != id || task.Run != nil {
			continue
		}
		if isActiveReplica(task) {
			perNode++
		}
		switch {
		case task.Status.State == swarm.TaskHealthy:
			counts.RunningTasks++
		case task.Status.State == swarm.TaskComplete && task.Rollout == s.Record.Rollout.ID:
			counts.CompletedTasks++
		}
	}
	if from.Mode.PerNode() {
		counts.DesiredTasks = perNode
	}
	return counts
}
