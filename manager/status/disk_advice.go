package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

// diskAdvice names the data that fills a node's disk, and a command that makes room. The text is empty if the
// node blames none of its data. The command is empty if only the application or a larger disk can help.
func (s Snapshot) diskAdvice(node swarm.Node) (text string, next Action) {
	data, host := node.Description.Health.Largest, s.Hostname(node.ID)
	if s.Restricted || node.Description.Health.LowInodes {
		data.Kind = ""
	}
	name, size := s.shown(data.Volume), bytesize.Text(data.Size)
	at := slices.IndexFunc(s.Volumes, func(v swarm.KeptVolume) bool { return v.ID == data.Volume && v.Node == node.ID })
	remove := action(viewVolume, "volume rm", name, "--node", host)
	switch data.Kind {
	case swarm.DataVolume:
		if at < 0 {
			text = fmt.Sprintf("files of volume %s that are not in use take %s; if you do not need them, run `%s --purge`", name, size, remove.command)
			return text, inspectVolume(name)
		}
		return s.volumeDiskAdvice(s.Volumes[at], data.Size, remove)
	case swarm.DataAside:
		if seeds := s.seedSize(data.Volume, node.ID); seeds > data.Size/2 {
			text = fmt.Sprintf("seeds of volume %s take %s; the node deletes them before it runs out of space", name, bytesize.Text(seeds))
			return text, inspectVolume(name)
		}
		return fmt.Sprintf("data of volume %s that was set aside takes %s", name, size), action(viewVolume, "volume prune --purge", "")
	case swarm.DataStandby:
		return fmt.Sprintf("the standby copy of volume %s takes %s; a new one goes to a node with room, if there is one", name, size), remove
	case swarm.DataBackups:
		return fmt.Sprintf("backups of volume %s take %s; delete old ones, and lower backup.keep", name, size), action(viewVolume, "backup ls", name)
	case swarm.DataAnonymous:
		return fmt.Sprintf("the anonymous volumes of %s take %s; delete data in the application, or enlarge the disk", data.Service, size), Action{}
	}
	return "", commandOnly("gitswarm image prune --node " + host)
}

// seedSize returns the total size of a volume's seeds on a node.
func (s Snapshot) seedSize(id swarm.VolumeID, node swarm.NodeID) (size int64) {
	for _, c := range copies.Of(id, s.dataState(id, nil)).OfKind(copies.Seed) {
		if c.Node == node {
			size += c.Size
		}
	}
	return size
}

func (s Snapshot) volumeDiskAdvice(v swarm.KeptVolume, size int64, remove Action) (text string, next Action) {
	name := s.shown(v.ID)
	text = fmt.Sprintf("volume %s takes %s", name, bytesize.Text(size))
	switch {
	case !v.Dropped.IsZero():
		return text + " and was deleted", action(viewVolume, "volume prune --purge", "")
	case v.Moved() && s.there(v.Move.To):
		return fmt.Sprintf("the old copy of volume %s, which moved to %s, takes %s", name, s.Hostname(v.Move.To), bytesize.Text(size)), remove
	case v.Moved(), s.holdOn(v).Active():
		return text, listVolumes
	case s.VolumeOf(v).Unused:
		return text + " and is unused", remove.with("--purge")
	}
	to, found := s.roomFor(v, size)
	if !found {
		return text + ", and no other node can take it; enlarge the disk, or add a node", Action{}
	}
	next = action(viewVolume, "volume move", name, s.Hostname(to))
	if slices.ContainsFunc(s.Volumes, func(other swarm.KeptVolume) bool { return other.ID == v.ID && other.Node != v.Node && other.Current() }) {
		next = next.with("--from", s.Hostname(v.Node))
	}
	return text, next
}

// roomFor returns the node with the most free space that could run the services of a volume, if the volumes
// that move with it fit there. Without Disks, any node that is not low on space counts.
func (s Snapshot) roomFor(v swarm.KeptVolume, size int64) (swarm.NodeID, bool) {
	services, group := s.movingWith(v)
	for _, id := range group {
		if other, _ := s.Disks[v.Node].SizeOf(swarm.DataVolume, id); id != v.ID {
			size += other
		}
	}
	suits := func(node swarm.Node) bool {
		disk, measured := s.Disks[node.ID]
		if standby, has := disk.SizeOf(swarm.DataStandby, v.ID); has {
			disk.Free += standby
		}
		hasRoom := measured && disk.Free >= size+size/20 || !measured && node.Description.LowSpace == ""
		hasCopy := slices.ContainsFunc(s.Volumes, func(other swarm.KeptVolume) bool { return other.ID == v.ID && other.Node == node.ID && other.Current() })
		unfit := slices.ContainsFunc(services, func(service swarm.Service) bool { return service.Mode.PerNode() || !service.Fits(&node) })
		return node.Takes() && hasRoom && !hasCopy && !unfit
	}
	nodes := slices.DeleteFunc(slices.Clone(s.Nodes), func(node swarm.Node) bool { return !suits(node) })
	if len(nodes) == 0 {
		return "", false
	}
	return slices.MaxFunc(nodes, func(a, b swarm.Node) int { return cmp.Compare(s.Disks[a.ID].Free, s.Disks[b.ID].Free) }).ID, true
}

// movingWith returns the services and volumes that a move of a volume takes along.
func (s Snapshot) movingWith(v swarm.KeptVolume) (services []swarm.Service, group []swarm.VolumeID) {
	group = []swarm.VolumeID{v.ID}
	for i := 0; i < len(group); i++ {
		for _, record := range s.Stacks {
			content, _ := s.ContentOf(Target(record))
			for _, service := range cmp.Or(content, new(swarm.Stack)).Services {
				if mounted := namedVolumes(record.Name, service, false); slices.Contains(mounted, group[i]) {
					services = append(services, service)
					group = append(group, slices.DeleteFunc(mounted, func(id swarm.VolumeID) bool { return slices.Contains(group, id) })...)
				}
			}
		}
	}
	return services, group
}
