package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// outageDraw draws the nodes and stacks of a cluster that is about to lose a node.
type outageDraw struct {
	*rand.Rand
	disks bool // the nodes have volumes to copy and host directories to check
}

func (d outageDraw) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d outageDraw) labels() map[string]string {
	labels := map[string]string{"disk": []string{"ssd", "ssd", "hdd"}[d.IntN(3)]}
	if !d.oneIn(8) {
		labels["zone"] = []string{"a", "b", "c"}[d.IntN(3)]
	}
	return labels
}

// nodes returns a manager and one to six workers.
func (d outageDraw) nodes() []swarm.Node {
	nodes := make([]swarm.Node, 2+d.IntN(6))
	for i := range nodes {
		name, role := fmt.Sprint("w", i), swarm.RoleWorker
		if i == 0 {
			name, role = "m1", swarm.RoleManager
		}
		nodes[i] = swarm.Node{ID: swarm.NodeID(name), Role: role, State: swarm.NodeReady, Labels: d.labels(), Description: swarm.NodeDescription{
			Hostname: name, OS: "linux", Arch: "amd64", Level: store.Level,
			Resources: swarm.Resources{NanoCPUs: int64(2+d.IntN(5)) * 1e9, Memory: int64(3+d.IntN(6)) << 30},
		}}
	}
	return nodes
}

func (d outageDraw) stack(name swarm.StackName, preview bool) *swarm.Stack {
	stack := &swarm.Stack{Name: name}
	for i := range 1 + d.IntN(3) {
		service := d.service(fmt.Sprint("s", i))
		switch kind := d.IntN(12); {
		case preview:
			service.Reservations.Memory = int64(1+d.IntN(4)) << 29
		case kind == 0:
			service.Mode, service.Replicas, service.MaxPerNode, service.Reservations.Memory = swarm.Global, 0, 0, 1<<28
		case kind == 1: // a group of replicas, with or without data
			service.Quorum, service.Replicas = service.Name, 3+2*d.IntN(2)
			if d.oneIn(2) {
				addVolume(stack, &service)
			}
		case kind == 2: // a group of services, declared or not
			group := []string{"", service.Name}[d.IntN(2)]
			for member := range 3 {
				service := d.service(fmt.Sprint(service.Name, "-member", member))
				service.Replicas, service.Quorum, service.Task.Image = 1, group, fmt.Sprint(imageGood, "-member", i)
				service.Task.Command = []string{"--initial-cluster"}
				addVolume(stack, &service)
				stack.Services = append(stack.Services, service)
			}
			continue
		case kind == 3:
			addVolume(stack, &service)
		case kind <= 6:
			service.Replicas = 1
			addVolume(stack, &service)
			d.addStandby(&service)
		case kind == 7 && d.disks:
			service.Replicas = 1
			service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/" + string(name) + service.Name, Target: "/data"}}
			service.Image.Volumes = []string{"/data"}
		case kind == 8:
			service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Target: "/data"}}
		}
		stack.Services = append(stack.Services, service)
	}
	return stack
}

func (d outageDraw) service(name string) swarm.Service {
	policy := swarm.RolloutPolicy{Parallelism: 1, OnFailure: swarm.FailureRollback, Order: []swarm.Order{swarm.StopFirst, swarm.StartFirst}[d.IntN(2)]}
	service := swarm.Service{
		Name: name, Mode: swarm.Replicated, Replicas: 1 + d.IntN(4), Update: policy, Rollback: policy,
		Task:         swarm.TaskSpec{Image: imageGood + ":" + name, StopGrace: time.Second},
		Restart:      swarm.RestartPolicy{Condition: swarm.RestartAny, Delay: time.Second},
		Reservations: swarm.Resources{Memory: int64(d.IntN(5)) << 29, NanoCPUs: int64(d.IntN(3)) * 5e8},
	}
	if d.oneIn(3) {
		service.Spread = []string{"node.labels.zone"}
	}
	switch d.IntN(12) {
	case 0:
		service.Constraints = []string{"node.labels.disk==ssd"}
	case 1:
		service.Constraints = []string{"node.labels.zone!=a"}
	case 2:
		service.Constraints = []string{"node.role==worker"}
	case 3:
		service.MaxPerNode = 1 + d.IntN(2)
	case 4:
		service.Task.HostPorts = []swarm.Port{{Published: uint16(9000 + d.IntN(2)), Target: 80, Protocol: swarm.TCP}}
	}
	return service
}

func addVolume(stack *swarm.Stack, service *swarm.Service) {
	stack.Volumes = append(stack.Volumes, swarm.Volume{Name: service.Name})
	service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: service.Name, Target: "/data"}}
}

// addStandby gives a service no copy, one for a manual failover, one that is always too old for an automatic
// failover, or one that is recent enough.
func (d outageDraw) addStandby(service *swarm.Service) {
	if !d.disks || d.oneIn(5) {
		return
	}
	limit := []time.Duration{0, 5 * time.Second, 2 * time.Hour, 2 * time.Hour}[d.IntN(4)]
	service.Standby, service.Task.Leased = &swarm.StandbyPolicy{Interval: time.Hour, MaxDataLoss: limit}, limit > 0
}
