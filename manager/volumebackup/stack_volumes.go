package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// stackData is where the services of a stack keep data.
type stackData struct {
	from     swarm.StackName // whose data a restore puts into it; empty for its own
	record   swarm.StackRecord
	services []swarm.Service
	volumes  []swarm.VolumeID      // its own node-local ones, sorted
	skipped  []control.SkippedData // all other places
}

// stackDataOf lists what a backup or restore of a whole stack covers, and what it skips.
func (t *term) stackDataOf(ctx context.Context, view *store.View, name, from swarm.StackName) (d stackData, err error) {
	d.from = from
	var found bool
	switch d.record, found = view.Stack(name); {
	case !found || d.record.Removing:
		return d, errors.New("there is no such stack; see `gitswarm status`")
	case !t.Store.Speaks(swarm.ChangeLevel):
		return d, errOlderManagers
	}
	if d.services, err = t.runningServices(ctx, view, d.record); err != nil {
		return d, err
	}
	for _, service := range d.services {
		for _, m := range service.Task.Mounts {
			d.addMount(view, service, m)
		}
		for _, id := range placement.MountedByReplicas(d.record, service) {
			if _, slot := id.SplitSlot(); slot > 1 && !slices.Contains(placement.MountedVolumes(name, service), id) && hasRecord(view, id) {
				d.volumes = append(d.volumes, id)
			}
		}
	}
	slices.Sort(d.volumes)
	d.volumes = slices.DeleteFunc(slices.Compact(d.volumes), func(id swarm.VolumeID) bool { return d.skips(view.VolumeName(id).Shown()) })
	return d, nil
}

func (d *stackData) addMount(view *store.View, service swarm.Service, m swarm.Mount) {
	id := swarm.NewVolumeID(d.record.Name, m.Source)
	kept, _ := placement.VolumesNamed(view, id)
	switch name := view.VolumeName(id).Shown(); {
	case m.Kind == swarm.MountBind && m.WrittenData(d.record.Name) != "":
		d.skip(m.Source, "it is a host directory that cannot be restored separately")
	case hostdir.IsVolume(id) && len(copiesOf(view, id))+len(copiesOf(view, sourceVolume(view, id, cmp.Or(d.from, d.record.Name)))) == 0:
		d.skip(hostdir.AsBind(m).Source, "it has no files, or is a network share")
	case m.Filesystem != "" && m.Filesystem != "tmpfs":
		d.skip(swarm.NewVolumeID(d.record.Name, m.Volume).Shown(), "it is a network share")
	case m.Kind != swarm.MountVolume || m.Source == "":
	case view.VolumeOwner(id) != d.record.Name:
		d.skip(name, "it is an external volume; name "+id.Shown()+" in a command of its own")
	case service.Mode.PerNode() && len(kept) > 1:
		d.skip(name, "each node of the global service "+service.Name+" has its own")
	default:
		d.volumes = append(d.volumes, id)
	}
}

func (d *stackData) skip(name, reason string) {
	if !d.skips(name) {
		d.skipped = append(d.skipped, control.SkippedData{Name: name, Reason: reason})
	}
}

func (d *stackData) skips(name string) bool {
	return slices.ContainsFunc(d.skipped, func(s control.SkippedData) bool { return s.Name == name })
}

// errNothing returns the error for a stack whose data is all skipped.
func (d *stackData) errNothing() error {
	if d.record.Accepted.Content == "" {
		return fmt.Errorf("it has not been deployed yet; `gitswarm status %s` shows what it waits for", d.record.Name)
	}
	text := "it has no volume that can be covered"
	for _, s := range d.skipped {
		text += fmt.Sprintf("\nskipped %s: %s", s.Name, s.Reason)
	}
	return errors.New(text)
}

// requestedTarget returns the target for a backup on request. Unless its policy chooses a method, a database that
// runs is dumped, and any other volume is archived.
func (t *term) requestedTarget(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	s, err := t.effectiveTarget(ctx, view, volume)
	if errors.Is(err, errUnconfigured) {
		s, err = t.targetWithoutPolicy(ctx, view, volume)
	}
	if err == nil && s.automatic && s.policy.Dumps() && !slices.ContainsFunc(view.Tasks(s.service.Stack()), s.covers) {
		s = s.asFiles()
	}
	return s, err
}

// targetWithoutPolicy returns a target for a volume that is backed up only on request.
func (t *term) targetWithoutPolicy(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	stack, users, err := t.mountingStack(ctx, view, volume)
	if err != nil || len(users) == 0 {
		return target{}, cmp.Or(err, errors.New("no service mounts it as a node-local volume; see `gitswarm volume ls` and `gitswarm status`"))
	}
	service := *backuppolicy.MainUser(stack, users, volume)
	service.Backup = &swarm.BackupPolicy{Volume: mountOf(stack, service, volume).Source, Type: backuppolicy.DumpType(stack, &service, volume)}
	return target{
		volume: volume, service: swarm.NewServiceID(stack, service.Name), policy: dbdump.Resolve(*service.Backup), spec: service,
		mounted: true, defaulted: true, automatic: true,
	}, nil
}

func mountOf(stack swarm.StackName, service swarm.Service, volume swarm.VolumeID) swarm.Mount {
	for _, m := range service.Task.Mounts {
		if m.Kind == swarm.MountVolume && swarm.NewVolumeID(stack, m.Source) == volume {
			return m
		}
	}
	return swarm.Mount{}
}

// isDatabase reports whether a service is a server that others query.
func isDatabase(service swarm.Service) bool {
	server, _ := dbserver.Of(&service)
	return server.Type != "" || dbdump.Detect(service) != "" || service.Backup != nil && service.Backup.Dumps()
}
