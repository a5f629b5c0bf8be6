package volumebackup

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// grantsAnyVolume reports whether previews may get the data of any volume of a source, with or without `backup:`.
func (t *term) grantsAnyVolume(ctx context.Context, view *store.View, from swarm.SourceID) (bool, error) {
	for _, grant := range view.Grants() {
		record, _ := view.Stack(grant.Stack)
		if grant.Value != seeding.Previews || record.Source != from {
			continue
		}
		services, err := t.runningServices(ctx, view, record)
		if err != nil {
			return false, err
		}
		for _, service := range services {
			volumes := placement.MountedVolumes(record.Name, service)
			if service.Backup != nil {
				volumes = append(volumes, swarm.NewVolumeID(record.Name, service.Backup.Volume))
			}
			for _, volume := range volumes {
				if s, unmounted := t.seedSource(ctx, view, volume); unmounted == nil && mayPreview(view, s, from) {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// seedSource returns the service whose mask and grants apply to the backups of a volume.
func (t *term) seedSource(ctx context.Context, view *store.View, volume swarm.VolumeID) (target, error) {
	backup, _ := seedBackup(view, volume)
	return t.restoreTarget(ctx, view, volume, cmp.Or(backup, swarm.Backup{Volume: volume, Files: true}))
}

// mayPreview reports whether a target belongs to a source, and a grant releases its backups to previews.
func mayPreview(view *store.View, s target, from swarm.SourceID) bool {
	owner, _ := view.Stack(s.service.Stack())
	return owner.Source == from && owner.Preview == nil && seeding.Permits(view.Grants(), s.service, seeding.Previews, s.policy.Mask != nil)
}
