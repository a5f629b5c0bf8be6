package runs

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// databaseStopGrace is the least time that a database gets to save a dump that it has just loaded.
const databaseStopGrace = 2 * time.Minute

// RestoreSpec returns the spec for a task that runs service on the staged copy of a restore. Unlike
// other runs, it keeps the health check and the hooks. An idle task does not start the service's
// program, and only hosts commands. service.Backup must be set.
func RestoreSpec(id swarm.TaskID, service swarm.Service, r swarm.Restore, idle bool) swarm.TaskSpec {
	service = service.ReplicaWith(r.Service.Stack(), r.Volume)
	// A built-in restore command waits for the server itself. The health check might not pass
	// before the data is loaded.
	builtIn := r.Phase == swarm.RestoreLoading && service.Backup.Type != ""
	// An automatic drill and an open copy ask the server itself, because the health check might need the network.
	unchecked := idle || builtIn || r.Staging.Open || r.Staging.Automatic && service.Backup.Type != ""
	task := &swarm.RestoreTask{Checked: !unchecked, Shadowed: make(map[string]swarm.VolumeID)}
	spec := Spec(service, swarm.Once{Waits: idle, Restore: task}, "", "")
	spec.Health, spec.PostStart, spec.PreStop = service.Task.Health, service.Task.PostStart, service.Task.PreStop
	spec.StopSignal, spec.StopGrace = service.Stopping.Of(service.Task)
	if builtIn {
		spec.StopGrace = max(spec.StopGrace, databaseStopGrace)
	}
	spec.HostNet, spec.NetworkOf, spec.Leased = false, "", false // clients could reach it in either network
	spec.KV = false                                              // a staged copy must not join the cluster that the real service is part of
	spec.ExtraHosts = slices.Concat(ownNames(service, r.Service.Stack(), max(r.Slots.First(), 1)), spec.ExtraHosts)
	if r.Staging.Drill { // it runs next to the real service, and must not compete with it
		spec.Networks, spec.Devices, spec.GPUs, spec.HostPID, spec.HostIPC, spec.OOMScoreAdj = nil, nil, swarm.GPUs{}, false, false, 1000
	}
	if hostname := cmp.Or(spec.Hostname, id.Hostname()); len(spec.Networks) == 0 && !strings.Contains(hostname, "{{") {
		spec.ExtraHosts = append(spec.ExtraHosts, swarm.Host{Name: hostname, Address: "127.0.0.1"})
	}

	readsVolume := r.Staging.UpgradeFrom != "" && r.Staging.UpgradeTo == "" // the old server of an upgrade
	spec.Mounts = slices.Clone(spec.Mounts)
	for i, mount := range spec.Mounts {
		spec.Mounts[i].Implicit = 0
		switch id := swarm.NewVolumeID(r.Service.Stack(), mount.Source); {
		case mount.Repository && id == r.Volume && !readsVolume:
			spec.Mounts[i].Source, spec.Mounts[i].Repository = string(r.StagedVolume()), false
			spec.Files = slices.DeleteFunc(slices.Clone(spec.Files), func(f swarm.File) bool { return f.Target == mount.Target })
		case mount.Kind != swarm.MountVolume || mount.Source == "" || mount.Repository:
		case id == r.Volume && !readsVolume:
			spec.Mounts[i].Source = string(r.StagedVolume())
		case hostdir.IsVolume(id):
			spec.Mounts[i] = hostdir.AsBind(mount)
		default:
			spec.Mounts[i].Source, task.Shadowed[mount.Target] = "", id
		}
	}
	return spec.OfRun()
}

// ownNames maps the names of a service to the loopback address. A command that connects to the
// service by name then reaches the restore's task, and never a replica.
func ownNames(service swarm.Service, stack swarm.StackName, slot int) []swarm.Host {
	names := slices.Concat([]string{service.Name, "tasks." + service.Name, swarm.SlotName(service.Name, slot), service.Name + "-" + strconv.Itoa(slot)}, service.Names)
	for _, network := range service.Task.Networks {
		names = append(names, network.Aliases...)
	}
	var hosts []swarm.Host
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		hosts = append(hosts, swarm.Host{Name: name, Address: "127.0.0.1"}, swarm.Host{Name: name + "." + string(stack), Address: "127.0.0.1"})
	}
	return hosts
}
