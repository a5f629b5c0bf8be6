package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// stackData is where the services of a stack keep data.
type stackData struct {
	record   swarm.StackRecord
	services []swarm.Service
	volumes  []swarm.VolumeID      // its own node-local ones, sorted
	skipped  []control.SkippedData // all other places
}

// stackDataOf lists what a backup or restore of a whole stack covers, and what it skips.
func (t *term) stackDataOf(ctx context.Context, view *store.View, name swarm.StackName) (d stackData, err error) {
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
		d.skip(m.Source, "it is a host directory")
	case m.Filesystem != "" && m.Filesystem != "tmpfs":
		d.skip(swarm.NewVolumeID(d.record.Name, m.Volume).Shown(), "it is a network share")
	case m.Kind != swarm.MountVolume || m.Source == "":
	case view.VolumeOwner(id) != d.record.Name:
		d.skip(name, "it is an external volume; name it in a command of its own")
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

// requestedTarget returns the target for a backup on request. Without a policy, a database that runs is
// dumped, and any other volume is archived.
func (t *term) requestedTarget(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	s, err := t.target(ctx, view, volume)
	if !errors.Is(err, errUnconfigured) {
		return s, err
	}
	stack, users, err := t.mountingStack(ctx, view, volume)
	if err != nil || len(users) == 0 {
		return s, cmp.Or(err, errors.New("no service mounts it as a node-local volume; see `gitswarm volume ls` and `gitswarm status`"))
	}
	service := mainUser(stack, users, volume)
	s = target{volume: volume, service: swarm.NewServiceID(stack, service.Name), mounted: true, spec: service}
	policy := swarm.BackupPolicy{Volume: mountOf(stack, service, volume).Source}
	if slices.ContainsFunc(view.Tasks(stack), s.covers) {
		policy.Type = dumpType(stack, service, volume)
	}
	s.policy, s.spec.Backup = dbdump.Resolve(policy), &policy
	return s, nil
}

// mainUser returns the service whose data a volume holds, of those that mount it. That is a database server if
// there is one, and otherwise preferably a long-running service that writes the volume and protects it.
func mainUser(stack swarm.StackName, users []swarm.Service, volume swarm.VolumeID) swarm.Service {
	writes := func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(stack) == string(volume) })
	}
	ends := func(s swarm.Service) bool { return s.Mode.Job() || s.Schedule.Line != "" }
	return slices.MinFunc(users, func(a, b swarm.Service) int {
		return cmp.Or(compareBool(dumpType(stack, a, volume) == "", dumpType(stack, b, volume) == ""),
			compareBool(ends(a), ends(b)), compareBool(!writes(a), !writes(b)), compareBool(a.Standby == nil, b.Standby == nil))
	})
}

func mountOf(stack swarm.StackName, service swarm.Service, volume swarm.VolumeID) swarm.Mount {
	for _, m := range service.Task.Mounts {
		if m.Kind == swarm.MountVolume && swarm.NewVolumeID(stack, m.Source) == volume {
			return m
		}
	}
	return swarm.Mount{}
}

// databaseImages are the last elements of the repositories whose servers have built-in commands.
var databaseImages = map[string]swarm.DatabaseType{
	"postgres": swarm.Postgres, "postgresql": swarm.Postgres, "postgis": swarm.Postgres, "pgvector": swarm.Postgres, "timescaledb": swarm.Postgres,
	"mysql": swarm.MySQL, "mariadb": swarm.MariaDB, "redis": swarm.Redis, "valkey": swarm.Redis, "mongo": swarm.MongoDB, "mongodb": swarm.MongoDB,
}

// imageType returns the type of database that a service's image is known for, or "".
func imageType(service swarm.Service) swarm.DatabaseType {
	name, _, _ := strings.Cut(service.Task.Image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return databaseImages[name]
}

// dumpType returns the type of the single database server that keeps its data in a volume, or "". The same
// image also runs clients, such as a cron job that writes dumps to a volume.
func dumpType(stack swarm.StackName, service swarm.Service, volume swarm.VolumeID) swarm.DatabaseType {
	m := mountOf(stack, service, volume)
	declared := slices.ContainsFunc(service.Image.Volumes, func(dir string) bool {
		holder := service.Task.StorageOf(dir).Mount
		return holder != nil && holder.Target == m.Target && path.Base(dir) != "configdb"
	})
	usual := dbdump.Detect(swarm.Service{Task: swarm.TaskSpec{Mounts: []swarm.Mount{m}}}) != "" || m.Target == "/data"
	single := service.Replicas <= 1 && service.Quorum == "" && !service.Mode.Job() && service.Schedule.Line == ""
	if m.ReadOnly || !single || !declared && !usual {
		return ""
	}
	return imageType(service)
}

// isDatabase reports whether a service is a server that others query.
func isDatabase(service swarm.Service) bool {
	return imageType(service) != "" || dbdump.Detect(service) != "" || service.Backup != nil && service.Backup.Dumps()
}
