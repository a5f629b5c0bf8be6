package hostdir

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// logTargets hold no data even if an image declares them with VOLUME.
var logTargets = []string{"/run", "/var/cache", "/var/log", "/var/run"}

// tempDirs of a node hold no data, and neither do their direct entries.
var tempDirs = []string{"/tmp", "/var/tmp"}

// IsData reports whether a bind mount holds data, as opposed to system files, sockets, logs and temporary
// files. declared lists the mount points at which the image keeps its data.
func IsData(m swarm.Mount, declared []string) bool {
	if !Watched(m, declared) {
		return false
	}
	if slices.Contains(declared, m.Target) {
		return !inAny(m.Target, logTargets)
	}
	isSocket := path.Ext(m.Source) == ".sock"
	isTemporary := slices.Contains(tempDirs, Path(m)) || slices.Contains(tempDirs, path.Dir(Path(m)))
	return !isTemporary && !isSocket
}

// Declared returns the mount points at which a service's image keeps its data. Unlike swarm.Service.DataPaths,
// it applies to every kind of service.
func Declared(service *swarm.Service) []string {
	single := swarm.Service{Task: service.Task, Image: service.Image}
	return single.DataPaths()
}

// Data returns the bind mounts in which a service keeps data.
func Data(service *swarm.Service) (mounts []swarm.Mount) {
	if !slices.ContainsFunc(service.Task.Mounts, isBind) {
		return nil
	}
	declared := Declared(service)
	for _, m := range service.Task.Mounts {
		if IsData(m, declared) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// Needed returns the mounts whose files a service must find on its node: its Data, and those by which it reads the
// Data of other services. The stack may be nil.
func Needed(stack *swarm.Stack, service *swarm.Service) []swarm.Mount {
	mounts := Data(service)
	if stack == nil {
		return mounts
	}
	for _, m := range service.Task.Mounts {
		overlaps := func(data swarm.Mount) bool { return Overlap(Path(data), Path(m)) }
		writes := func(other swarm.Service) bool {
			return !other.Mode.PerNode() && slices.ContainsFunc(Data(&other), overlaps)
		}
		readsHost := isBind(m) && m.ReadOnly && !m.WorkTree
		if readsHost && slices.ContainsFunc(stack.Services, writes) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// Overlap reports whether two clean paths are equal, or one contains the other. The root directory contains
// nothing, because services mount it to monitor a node.
func Overlap(a, b string) bool { return inAny(a, []string{b}) || inAny(b, []string{a}) }

// Templated reports whether a path differs between replicas or nodes.
func Templated(dir string) bool { return strings.Contains(dir, "{{") }

// Separate reports whether a replica is meant to have its own files, because its service keeps its replicas on
// different nodes. Other replicas share a directory, as they do under Docker Compose.
func Separate(service *swarm.Service, slot int) bool {
	apart := service.Quorum != "" || service.MaxPerNode > 0 || len(service.Task.HostPorts) > 0
	hasPeers := slot > 1 || service.Replicas > 1
	return service.Mode.PerNode() || apart && hasPeers
}

// Local returns the mounts that are not on a network file system which every suitable node has mounted.
func Local(mounts []swarm.Mount, service *swarm.Service, nodes []swarm.Node) []swarm.Mount {
	return slices.DeleteFunc(slices.Clone(mounts), func(m swarm.Mount) (shared bool) {
		for i := range nodes {
			if inAny(Path(m), nodes[i].Description.NetworkMounts) {
				shared = true
			} else if service.Fits(&nodes[i]) {
				return false
			}
		}
		return shared
	})
}

func isBind(m swarm.Mount) bool { return m.Kind == swarm.MountBind }
