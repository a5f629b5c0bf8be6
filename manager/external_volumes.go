package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// CreateVolume creates a volume that stacks can reference as external. If driver options are given,
// they describe the storage to use, such as a network share. Otherwise the volume is created on the
// given node, or by default on the least loaded node.
func (m *Manager) CreateVolume(ctx context.Context, name string, node swarm.NodeID, opts map[string]string, by string) (swarm.KeptVolume, error) {
	volume, err := m.newVolume(name, node, opts)
	if err == nil {
		err = m.propose(ctx, store.Command{By: by, PutVolume: &volume})
	}
	if err != nil {
		return volume, fmt.Errorf("create volume %s: %w", name, err)
	}
	return volume, nil
}

func (s *clusterState) newVolume(name string, node swarm.NodeID, opts map[string]string) (swarm.KeptVolume, error) {
	name, err := compose.ExternalVolume(name)
	if err != nil {
		return swarm.KeptVolume{}, err
	}
	view := s.store.View()
	volume := swarm.KeptVolume{ID: swarm.NewExternalVolumeID(name), Asked: true, Created: s.store.Now()}
	for _, existing := range view.VolumesOf(swarm.ServiceID(volume.ID).Stack()) {
		if existing.ID == volume.ID {
			return volume, errors.New("volume already exists; see `gitswarm volume ls`")
		}
	}
	if len(opts) > 0 {
		if node != "" {
			return volume, errors.New("a volume with driver_opts is not tied to a node; omit --node")
		}
		mount, err := compose.ReadDriverOpts(opts)
		volume.Mount = &mount
		return volume, err
	}
	if node == "" {
		node = s.leastLoadedNode(view)
	}
	found, known := view.Node(node)
	if !known || !placement.TakesTasks(found) {
		return volume, errors.New("no node is available for the volume; run `gitswarm node ls` to see which nodes accept replicas")
	}
	volume.Node = node
	return volume, nil
}

// leastLoadedNode returns the schedulable node with the fewest tasks.
func (s *clusterState) leastLoadedNode(view *store.View) (best swarm.NodeID) {
	load := s.placer.Load()
	for _, node := range view.Nodes() {
		if placement.TakesTasks(node) && (best == "" || load[node.ID] < load[best]) {
			best = node.ID
		}
	}
	return best
}

// resolveExternalVolumes finds the actual volume for each volume that the stack declares as
// external. It looks first among the volumes that operators created, then among those of other
// stacks. If nothing matches, the stack gets a private volume, unless the name has the form
// STACK/NAME.
func (r *renderer) resolveExternalVolumes(ctx context.Context, view *store.View, c *candidate) {
	if c.stack == nil {
		return
	}
	for i := range c.stack.Volumes {
		volume := &c.stack.Volumes[i]
		if !volume.External {
			continue
		}
		external, found := operatorVolume(view, swarm.NewExternalVolumeID(volume.Name))
		warning := fmt.Sprintf("external volume %[1]s does not exist, so the stack gets its own; to share it with other stacks, run `gitswarm volume create %[1]s` before the first start", volume.Name)
		if !found {
			owned, others, err := r.ownedVolume(ctx, view, c, volume.Name)
			if err != nil {
				c.refuse(swarm.ProblemWaiting, err.Error())
				return
			}
			if external, found = owned, owned.ID != ""; others != "" {
				warning = fmt.Sprintf("this stack keeps its own volume %[1]s, but for other stacks that name resolves to %[2]s; to use that volume, set name: %[2]s", volume.Name, others)
			}
		}
		if own, _ := placement.VolumesNamed(view, swarm.NewVolumeID(c.found.Name, volume.Name)); !found && len(own) == 0 {
			if awaited := placement.AwaitedNode(view.Nodes(), swarm.NewExternalVolumeID(volume.Name)); awaited != "" {
				c.refuse(swarm.ProblemWaiting, awaited)
				return
			}
		}
		user := slices.IndexFunc(c.stack.Services, func(s swarm.Service) bool {
			return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == volume.Name })
		})
		switch {
		case found:
			for j := range c.stack.Services {
				resolveMounts(c.stack.Services[j].Task.Mounts, volume.Name, external)
				c.resolveBackup(&c.stack.Services[j], volume.Name, external)
			}
			volume.Name = string(external.ID)
		case user >= 0 && !strings.Contains(volume.Name, "/"):
			service := c.stack.Services[user].Name
			file, line := c.place(service, "volumes")
			c.loaded.Findings = append(c.loaded.Findings, swarm.Finding{
				Rule: "services." + service + ".volumes", Class: swarm.Warned, Service: service, File: file, Line: line,
				Text: warning,
			})
		}
	}
}

// operatorVolume looks up a volume that was created with CreateVolume.
func operatorVolume(view *store.View, id swarm.VolumeID) (swarm.KeptVolume, bool) {
	for _, volume := range view.VolumesOf(swarm.ServiceID(id).Stack()) {
		if volume.ID == id && volume.Asked && volume.Dropped.IsZero() && !volume.Moved() {
			return volume, true
		}
	}
	return swarm.KeptVolume{}, false
}

// resolveMounts makes every mount of the named external volume refer to the resolved volume.
func resolveMounts(mounts []swarm.Mount, name string, volume swarm.KeptVolume) {
	for i, mount := range mounts {
		if mount.Kind != swarm.MountVolume || mount.Source != name {
			continue
		}
		if volume.Mount == nil {
			mounts[i].Source = string(volume.ID)
			continue
		}
		mounts[i] = *volume.Mount
		mounts[i].Target, mounts[i].ReadOnly = mount.Target, mount.ReadOnly || volume.Mount.ReadOnly
		mounts[i].NoCopy, mounts[i].Subpath, mounts[i].Volume = mount.NoCopy, mount.Subpath, volume.ID.Shown()
	}
}

// resolveBackup makes the service's backup policy refer to the resolved external volume. If that
// volume is a network share, no node stores its files, so a file backup is dropped with a warning.
func (c *candidate) resolveBackup(service *swarm.Service, name string, volume swarm.KeptVolume) {
	if service.Backup == nil || service.Backup.Volume != name {
		return
	}
	service.Backup.Volume = string(volume.ID)
	if volume.Mount == nil || len(service.Backup.Command) > 0 {
		return
	}
	service.Backup = nil
	file, line := c.place(service.Name, "x-gitswarm")
	c.loaded.Findings = append(c.loaded.Findings, swarm.Finding{
		Rule: "services." + service.Name + ".x-gitswarm.backup", Class: swarm.Warned, Service: service.Name, File: file, Line: line,
		Text: fmt.Sprintf("volume %s is a network share, so its files are not backed up; back them up on the file server, or set a command: that writes the backup", volume.ID.Shown()),
	})
}
