package cutover

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	docker "github.com/moby/moby/api/types/swarm"
	dockervolume "github.com/moby/moby/api/types/volume"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A swarmStack holds the Swarm state that the pre-flight checks use to decide whether a stack can
// be migrated without losing data.
type swarmStack struct {
	stack       string
	node        string                   // the Swarm's ID for this node
	services    []docker.Service         // all services in the Swarm
	tasks       map[string][]docker.Task // the stack's tasks, including finished ones, by service ID
	volumePaths map[string][]string      // container paths of volumes, by service ID
	volumes     []dockervolume.Volume    // on this node
	containers  []container.Summary      // running on this node
	networks    []network.Summary        // known to this node
	remote      map[string]string        // node ID of each volume on another node, by its name in the Compose file
}

const manualHint = "such stacks must be migrated manually"

// validate runs the pre-flight checks and returns an error if the stack cannot be migrated.
func (d swarmStack) validate() error {
	for _, s := range d.services {
		if s.Spec.Labels[labelStack] != d.stack {
			continue
		}
		if s.Spec.Mode.Global == nil && (s.Spec.Mode.Replicated == nil || s.Spec.Mode.Replicated.Replicas == nil) || s.Spec.TaskTemplate.ContainerSpec == nil {
			return fmt.Errorf("service %s is a job or does not run containers: %s", s.Spec.Name, manualHint)
		}
		if err := d.checkAnonymous(s); err != nil {
			return err
		}
		for _, mounted := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			if mounted.Type == mount.TypeCluster {
				return fmt.Errorf("volume %s of service %s is a cluster volume: %s", mounted.Source, s.Spec.Name, manualHint)
			}
			if mounted.Type != mount.TypeVolume {
				continue
			}
			if d.remote[d.localName(mounted.Source)] != "" { // checked by the node that has it
				continue
			}
			if err := d.checkExclusive(mounted); err != nil {
				return err
			}
		}
	}
	return nil
}

// localName returns the name that a volume has in the stack's Compose file.
func (d swarmStack) localName(volume string) string { return strings.TrimPrefix(volume, d.stack+"_") }

// remoteVolumes maps each of the stack's volumes on another node to that node. It rejects a volume
// that exists on several nodes, since each copy holds different data.
func (d swarmStack) remoteVolumes() (map[string]string, error) {
	nodeOf := map[string]string{}
	for _, s := range d.services {
		if s.Spec.Labels[labelStack] != d.stack || s.Spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		for _, mounted := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			if mounted.Type != mount.TypeVolume || mounted.Source == "" {
				continue
			}
			for _, node := range taskNodes(d.tasks[s.ID]) {
				if prev := nodeOf[d.localName(mounted.Source)]; prev != "" && prev != node {
					return nil, fmt.Errorf("volume %s of service %s exists on several nodes, each with different data: %s", mounted.Source, s.Spec.Name, manualHint)
				}
				nodeOf[d.localName(mounted.Source)] = node
			}
		}
	}
	maps.DeleteFunc(nodeOf, func(_, node string) bool { return node == d.node })
	return nodeOf, nil
}

// checkAnonymous rejects a service that has data in anonymous volumes, which Docker deletes with
// the containers.
func (d swarmStack) checkAnonymous(s docker.Service) error {
	mounts := s.Spec.TaskTemplate.ContainerSpec.Mounts
	paths := slices.Clone(d.volumePaths[s.ID])
	for _, mounted := range mounts {
		if mounted.Type == mount.TypeVolume && mounted.Source == "" {
			paths = append(paths, mounted.Target)
		}
	}
	for _, target := range paths {
		if slices.ContainsFunc(mounts, func(m mount.Mount) bool {
			return path.Clean(m.Target) == path.Clean(target) && (m.Type != mount.TypeVolume || m.Source != "")
		}) {
			continue
		}
		return fmt.Errorf("service %s has data in %s, in an anonymous volume that Docker deletes when the service stops; mount a named volume there. "+"If the data is not needed: docker service update --mount-add type=tmpfs,destination=%s %s", s.Spec.Name, target, target, s.Spec.Name)
	}
	return nil
}

// checkExclusive rejects a volume that is shared with other stacks or containers, or is not a local
// directory on this node.
func (d swarmStack) checkExclusive(mounted mount.Mount) error {
	name := mounted.Source
	if !strings.HasPrefix(name, d.stack+"_") || strings.Contains(name, "{{") {
		return fmt.Errorf("volume %s does not belong to the stack: %s", name, manualHint)
	}
	idx := slices.IndexFunc(d.volumes, func(v dockervolume.Volume) bool { return v.Name == name })
	if idx < 0 {
		return fmt.Errorf("volume %s is not on this node; run the command on the node that has it", name)
	}
	if v := d.volumes[idx]; v.Driver != "local" || len(v.Options) > 0 {
		return fmt.Errorf("volume %s is a network share or is provided by a plugin: %s", name, manualHint)
	}
	for _, s := range d.services {
		if s.Spec.Labels[labelStack] == d.stack || s.Spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		if slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Type == mount.TypeVolume && m.Source == name }) {
			return fmt.Errorf("service %s also mounts volume %s: %s", s.Spec.Name, name, manualHint)
		}
	}
	for _, c := range d.containers {
		if c.Labels[labelStack] != d.stack && slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.Type == mount.TypeVolume && m.Name == name }) {
			return fmt.Errorf("container %s also mounts volume %s; stop it first", strings.TrimPrefix(strings.Join(c.Names, ", "), "/"), name)
		}
	}
	if !slices.ContainsFunc(d.services, func(s docker.Service) bool {
		return s.Spec.Labels[labelStack] == d.stack && len(taskNodes(d.tasks[s.ID])) > 0 &&
			slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool { return m.Source == name })
	}) {
		return fmt.Errorf("cannot determine which node has the data of volume %s because no service that mounts it is running; start one first", name)
	}
	return nil
}

// taskNodes returns the nodes of a service's live tasks or, if there are none, the node of its most
// recent task.
func taskNodes(tasks []docker.Task) (nodes []string) {
	var last docker.Task
	for _, task := range tasks {
		if task.NodeID == "" {
			continue
		}
		if !isFinished(task) {
			nodes = append(nodes, task.NodeID)
		}
		if last.ID == "" || task.CreatedAt.After(last.CreatedAt) {
			last = task
		}
	}
	if len(nodes) == 0 && last.ID != "" {
		nodes = []string{last.NodeID}
	}
	return nodes
}

// checkMountsAll returns an error unless the Compose file mounts every migrated volume. Otherwise
// the services would start with empty volumes.
func checkMountsAll(desired swarm.Stack, volumes []volume) error {
	for _, v := range volumes {
		if slices.ContainsFunc(desired.Volumes, func(w swarm.Volume) bool { return w.Name == v.name && w.External }) {
			return fmt.Errorf("volume %s is external in the stack's Compose file and would not receive Docker's data; remove `external`", v.name)
		}
		if !slices.ContainsFunc(desired.Services, func(s swarm.Service) bool {
			return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == v.name })
		}) {
			return fmt.Errorf("the stack's Compose file does not mount volume %s, which has data in Docker; use that volume name in the file", v.name)
		}
	}
	return nil
}

// checkPlacement rejects services that write to host directories but could be scheduled on another
// node, where gitswarm would create empty directories for them.
func checkPlacement(desired swarm.Stack, volumes []volume, nodes []status.Node, localNode string) error {
	for _, s := range desired.Services {
		idx := slices.IndexFunc(s.Task.Mounts, func(m swarm.Mount) bool {
			probe := swarm.Service{Task: swarm.TaskSpec{Mounts: []swarm.Mount{m}}}
			return m.CreateHost && probe.WritesFolders()
		})
		withVolume := slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { // the volume ties the service to its node
			return m.Kind == swarm.MountVolume && slices.ContainsFunc(volumes, func(v volume) bool { return v.name == m.Source })
		})
		if withVolume && s.Mode.PerNode() && len(eligibleNodes(s, nodes)) > 1 {
			return fmt.Errorf("service %s has mode: global, so gitswarm would also start it on other nodes with empty volumes. In the stack's Compose file, pin it to the node that has the data; "+
				"for this node: deploy: {placement: {constraints: [node.id == %s]}}", s.Name, localNode)
		}
		if idx < 0 || withVolume || s.Mode.PerNode() || len(eligibleNodes(s, nodes)) < 2 { // a global service has its own directory on each node
			continue
		}
		return fmt.Errorf("service %s writes to %s, but gitswarm could start it on a node where that directory is empty. In the stack's Compose file, pin it to the node that has the data; "+
			"for this node: deploy: {placement: {constraints: [node.id == %s]}}. If the directory is the same on all nodes, such as a network share, mount it with create_host_path: false",
			s.Name, s.Task.Mounts[idx].Source, localNode)
	}
	return nil
}

// eligibleNodes returns the nodes that satisfy the placement constraints of s.
func eligibleNodes(s swarm.Service, nodes []status.Node) []status.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n status.Node) bool {
		node := swarm.Node{ID: swarm.NodeID(n.ID), Role: n.Role, Labels: n.Labels, Description: swarm.NodeDescription{
			Hostname: n.Hostname, OS: n.OS, Arch: n.Arch, Labels: n.EngineLabels, Address: n.Address, DataPath: n.DataPath,
		}}
		return slices.ContainsFunc(s.Constraints, func(text string) bool {
			rule, err := swarm.ParseConstraint(text)
			return err == nil && !rule.Holds(node)
		})
	})
}

// A remoteVolumeError reports that gitswarm has moved a volume to another node.
type remoteVolumeError struct{ volume, hostname string }

func (e *remoteVolumeError) Error() string {
	return fmt.Sprintf("volume %s is on %s", e.volume, e.hostname)
}

// checkAllOnNode returns an error unless all volumes are still on the given node. After a volume
// moves, the files on its old node are stale and must not be copied.
func checkAllOnNode(node string, existing []status.Volume, stack string, volumes []volume) error {
	for _, v := range volumes {
		id := stack + "/" + v.name
		idx := slices.IndexFunc(existing, func(known status.Volume) bool { return known.ID == id })
		if idx < 0 {
			return fmt.Errorf("volume %s not found in gitswarm; nothing was copied", id)
		}
		if known := existing[idx]; known.Move != nil && known.Move.Ended == nil {
			return fmt.Errorf("volume %s is being moved; run the command again when the move has finished", id)
		} else if known.Node != node {
			return &remoteVolumeError{volume: id, hostname: known.Hostname}
		}
	}
	return nil
}
