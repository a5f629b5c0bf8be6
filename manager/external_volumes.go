package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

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
		external, found := volumeops.OperatorVolume(view, swarm.NewExternalVolumeID(volume.Name))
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
