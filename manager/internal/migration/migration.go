// Package migration says what counts as a database migration, and which volumes one may change. It is pure,
// and runs nothing: the reconciler does.
package migration

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/manager/internal/dbdetect"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// Defines reports whether a service has pre_start steps, or others await it with service_completed_successfully.
func Defines(stack *swarm.Stack, service string) bool {
	return len(stack.PreStartSteps(service)) > 0 || stack.Awaits(service)
}

// Changed returns the pre_start steps and awaited services of next that may run when it replaces running.
func Changed(running, next *swarm.Stack) (migrations []swarm.Service) {
	if running == nil || next == nil {
		return nil
	}
	for _, s := range next.Services {
		if s.PreStart == nil && !next.Awaits(s.Name) {
			continue
		}
		now, _ := next.Service(swarm.DeclaredService(s.Name)) // its Spec includes those of its steps
		if old, existed := running.Service(now.Name); !existed || old.Spec != now.Spec {
			migrations = append(migrations, s)
		}
	}
	return migrations
}

// Planned returns the migrations that a plan runs. It leaves out steps that have completed, and those of a
// service that only reloads files or has no replicas.
func Planned(migrations []swarm.Service, plan swarm.Plan) []swarm.Service {
	return slices.DeleteFunc(slices.Clone(migrations), func(s swarm.Service) bool {
		return !slices.ContainsFunc(plan.Steps, func(step swarm.Step) bool {
			return step.Service == s.Name && !slices.Contains([]swarm.Verb{swarm.Adjust, swarm.Stop, swarm.Remove}, step.Verb)
		})
	})
}

// Scope is a stack's migrations, with the networks through which they reach other stacks.
type Scope struct {
	Stack      swarm.StackName
	Scale      map[string]int // see swarm.StackRecord.Scale
	Migrations []swarm.Service
	Networks   []swarm.AllocatedNetwork // of the cluster
}

// Volumes returns the volumes of a stack's services that the migrations may change. Those are the volumes that they
// write, those of databases in their own stack or on their networks, and their stack's with before_migrations.
func (sc Scope) Volumes(stack swarm.StackName, content *swarm.Stack) (volumes []swarm.VolumeID) {
	if content == nil || len(sc.Migrations) == 0 {
		return nil
	}
	own := stack == sc.Stack
	for _, s := range content.WithoutPreStart().Services {
		volumes = append(volumes, slices.DeleteFunc(ownership.Mounted(stack, s.Task), func(id swarm.VolumeID) bool { return !sc.writes(id) })...)
		if own && sc.runsPerReplica(s.Name) {
			shared := s
			shared.Task.Mounts = s.Task.ImplicitVolumes()
			volumes = append(volumes, ownership.MountedByReplicas(swarm.StackRecord{Name: stack, Scale: sc.Scale}, shared)...)
		}
		if own && s.Backup != nil && s.Backup.BeforeMigrations {
			volumes = append(volumes, swarm.NewVolumeID(stack, s.Backup.Volume))
		}
		connects := func(m swarm.Service) bool { return own || ShareNetwork(sc.Networks, sc.Stack, m, stack, s) }
		if data := DatabaseVolumes(stack, s); len(data) > 0 && slices.ContainsFunc(sc.Migrations, connects) {
			volumes = append(volumes, data...)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

// DatabaseVolumes returns the volumes in which a service keeps a database that can be dumped.
func DatabaseVolumes(stack swarm.StackName, s swarm.Service) []swarm.VolumeID {
	if s.Backup != nil && s.Backup.Dumps() {
		return []swarm.VolumeID{swarm.NewVolumeID(stack, s.Backup.Volume)}
	}
	if server, _ := dbserver.Of(&s); server.Type != "" {
		return ownership.Mounted(stack, swarm.TaskSpec{Mounts: server.Data})
	}
	inDataDir := func(m swarm.Mount) bool { // of an image that only its mount gives away
		return !m.ReadOnly && dbdetect.Type(swarm.Service{Task: swarm.TaskSpec{Mounts: []swarm.Mount{m}}}) != ""
	}
	return ownership.Mounted(stack, swarm.TaskSpec{Mounts: slices.DeleteFunc(slices.Clone(s.Task.Mounts), func(m swarm.Mount) bool { return !inDataDir(m) })})
}

// runsPerReplica reports whether a migration is a step that shares the implicit volumes of a service's replicas.
func (sc Scope) runsPerReplica(service string) bool {
	return slices.ContainsFunc(sc.Migrations, func(s swarm.Service) bool {
		return s.PreStart != nil && s.PreStart.PerReplica && s.PreStart.Service == service
	})
}

func (sc Scope) writes(volume swarm.VolumeID) bool {
	return slices.ContainsFunc(sc.Migrations, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(sc.Stack) == string(volume) })
	})
}

// ShareNetwork reports whether a service of one stack can reach a service of another.
func ShareNetwork(networks []swarm.AllocatedNetwork, from swarm.StackName, client swarm.Service, to swarm.StackName, server swarm.Service) bool {
	exists := func(id swarm.NetworkID) bool {
		return slices.ContainsFunc(networks, func(n swarm.AllocatedNetwork) bool { return n.ID == id })
	}
	knownAs := func(name string) swarm.NetworkID { return swarm.NetworkKnownAs(slices.Values(networks), name) }
	return slices.ContainsFunc(client.Task.Networks, func(a swarm.Attachment) bool {
		network := swarm.FindNamedNetwork(from, a.Network, exists, knownAs)
		return slices.ContainsFunc(server.Task.Networks, func(b swarm.Attachment) bool {
			return swarm.FindNamedNetwork(to, b.Network, exists, knownAs) == network
		})
	})
}
