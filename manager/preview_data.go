package manager

import (
	"cmp"
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// awaitedData explains why a stack of a preview cannot begin its rollout before a volume has its initial data, or
// returns "". The volumes of the preview's other stacks count too, because one of them may have the database.
func (a *advancer) awaitedData(ctx context.Context, view *store.View, own reconciler.View) (string, error) {
	preview, _ := view.PreviewEnvironment(own.Record.Preview.Source, own.Record.Preview.Name)
	if preview.Request.DataFrom == "" && len(preview.Data.Volumes) == 0 {
		return "", nil
	}
	for _, record := range preview.Stacks {
		stack, err := a.content(ctx, status.Target(record).Content)
		if err != nil {
			return "", err
		}
		if record.Name == own.Record.Name {
			stack = own.Accepted
		}
		for _, service := range cmp.Or(stack, &swarm.Stack{}).Services {
			for _, id := range placement.MountedVolumes(record.Name, service) {
				if v := preview.Data.Volume(id); v.State == previewenv.LoadFailed {
					return v.Reason, nil
				}
				if preview.Awaits(id, slices.ContainsFunc(view.CopiesOf(id), swarm.KeptVolume.Current)) {
					return "volume " + view.VolumeName(id).Shown() + " waits for its data", nil
				}
			}
		}
	}
	return "", nil
}
