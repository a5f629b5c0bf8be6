package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/editdistance"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// resolveExternalVolumes finds the actual volume for each volume that the stack declares as
// external. It looks first among the volumes that operators created, then among those of other
// stacks. If nothing matches, the stack waits, unless it has a volume of its own under that name.
// A name of the form STACK/NAME is left to the pre-flight checks.
func (r *renderer) resolveExternalVolumes(ctx context.Context, view *store.View, c *candidate) {
	for i := 0; c.stack != nil && i < len(c.stack.Volumes); i++ {
		if c.stack.Volumes[i].External {
			r.resolveExternalVolume(ctx, view, c, &c.stack.Volumes[i])
		}
	}
}

func (r *renderer) resolveExternalVolume(ctx context.Context, view *store.View, c *candidate, volume *swarm.Volume) {
	external, found := volumeops.OperatorVolume(view, swarm.NewExternalVolumeID(volume.Name))
	var others swarm.VolumeID
	if !found {
		var err error
		if external, others, err = r.ownedVolume(ctx, view, c, volume.Name); err != nil {
			c.refuse(swarm.ProblemWaiting, err.Error())
			return
		}
	}
	if id := swarm.NewExternalVolumeID(volume.Name); external.ID == "" && others == "" {
		if _, copies := placement.OriginalVolume(view, id); copies {
			external.ID = id // see createOwnVolumes
		}
	}
	if external.ID != "" {
		for j := range c.stack.Services {
			resolveMounts(c.stack.Services[j].Task.Mounts, volume.Name, external)
			c.resolveBackup(&c.stack.Services[j], volume.Name, external)
		}
		volume.Name = string(external.ID)
		return
	}
	if own, _ := placement.VolumesNamed(view, swarm.NewVolumeID(c.found.Name, volume.Name)); len(own) == 0 {
		if awaited := placement.AwaitedNode(view.Nodes(), swarm.NewExternalVolumeID(volume.Name)); awaited != "" {
			c.refuse(swarm.ProblemWaiting, awaited)
			return
		}
	}
	user := slices.IndexFunc(c.stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == volume.Name })
	})
	if user < 0 || strings.Contains(volume.Name, "/") && !strings.Contains(volume.Name, "@") {
		return
	}

	service := c.stack.Services[user].Name
	f := swarm.Finding{Rule: "services." + service + ".volumes", Class: swarm.Warned, Service: service}
	f.File, f.Line = c.place(service, "volumes")
	switch {
	case others != "":
		f.Text = fmt.Sprintf("this stack keeps its own volume %[1]s, but for other stacks that name resolves to %[2]s; to use that volume, set name: %[2]s", volume.Name, others)
	case c.hasOwnVolume(view, volume.Name):
		f.Text = fmt.Sprintf("external volume %s does not exist, so this stack keeps its own volume of that name; remove external: true", volume.Name)
	default:
		f.Class, f.Text = swarm.Refused, missingExternal(view, volume.Name)
		c.refuse(swarm.ProblemWaiting, f.Text, f)
		return
	}
	c.loaded.Findings = append(c.loaded.Findings, f)
}

// hasOwnVolume reports whether a stack has data under a volume's name, or was accepted with a volume of that name.
func (c *candidate) hasOwnVolume(view *store.View, name string) bool {
	named := func(v swarm.Volume) bool { return v.Name == name }
	id := ownership.Names(view.VolumeNames()).Resolve(swarm.NewVolumeID(c.found.Name, name))
	return c.before != nil && slices.ContainsFunc(c.before.Volumes, named) || hasData(view, id)
}

// createOwnVolumes gives an environment its own, empty version of each of the home's external volumes that its
// stacks are about to mount. It is on the original's node, which satisfies the same placement constraints.
func (r *renderer) createOwnVolumes(ctx context.Context, p *proposal) error {
	for _, c := range p.candidates {
		for i := 0; c.proceeds() && i < len(c.stack.Volumes); i++ {
			view, id := r.store.View(), swarm.VolumeID(c.stack.Volumes[i].Name)
			if original, copies := placement.OriginalVolume(view, id); copies && len(view.CopiesOf(id)) == 0 {
				own := swarm.KeptVolume{ID: id, Node: original.Node, Asked: true, Created: r.store.Now()}
				if err := r.propose(ctx, store.Command{PutVolume: &own}); err != nil {
					return fmt.Errorf("create volume %s: %w", id.Shown(), err)
				}
			}
		}
	}
	return nil
}

func missingExternal(view *store.View, name string) string {
	if plain, environment := swarm.SplitEnvironment(strings.Replace(name, "/", "_", 1)); environment != "" {
		grant := swarm.Grant{Stack: swarm.StackName(environment), Rule: swarm.ShareVolume, Value: plain}
		return fmt.Sprintf("environment %[1]s has no external volume %[2]s; create it with `gitswarm volume create %[2]s --env %[1]s`, "+
			"or have an admin run `%[3]s`", environment, plain, grant.Command())
	}
	var known []string
	for _, v := range view.Volumes() {
		if v.Current() || v.Mount != nil {
			known = append(known, view.VolumeName(v.ID).Shown())
		}
	}
	correct := "correct its name"
	if nearest := editdistance.Nearest(name, slices.Compact(known)); len(nearest) > 0 {
		correct = "correct its name if you mean " + nearest[0]
	}
	return fmt.Sprintf("external volume %[1]s does not exist; %[2]s, or create it with `gitswarm volume create %[1]s`", name, correct)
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
