package pullrequests

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// selectData decides whose data the preview's new volumes start with. The author of a commit can read whatever
// its preview holds, so a commit that may come from a fork never shares a preview with another environment's data.
func (a *applier) selectData(ctx context.Context) error {
	if a.rules.Data == "" && !a.holdsData() {
		return nil
	}
	trusted, err := a.isTrusted(ctx)
	short := a.commit.Revision.Short()
	switch {
	case err != nil:
		return err
	case !trusted && a.holdsData():
		return rejectionError([]string{fmt.Sprintf("the preview holds another environment's data, and %s may come from a fork, because no branch "+
			"of the repository has it; apply it under another name, or review it and push it to a branch", short)})
	case a.rules.Data == "":
	case !trusted:
		a.untrusted = true
		a.warnings = append(a.warnings, "the preview gets no data: "+short+" may come from a fork, because no branch of the repository has it")
	case a.current.Request.Untrusted: // the fork's containers still run, and have written to the volumes
		a.untrusted = true
		a.warnings = append(a.warnings, "the preview gets no data, because it has run a commit that may come from a fork; "+
			"remove it with `gitswarm preview rm "+a.order.Name+"`, and apply it again")
	default:
		a.dataFrom, err = a.dataSource()
	}
	return err
}

// holdsData reports whether the preview has another environment's data, or may be about to get it.
func (a *applier) holdsData() bool {
	return a.current.Request.DataFrom != "" || slices.ContainsFunc(a.current.Data.Volumes, func(v previewenv.Volume) bool {
		return v.State != previewenv.Empty
	})
}

func (a *applier) isTrusted(ctx context.Context) (bool, error) {
	if a.order.Trusted || a.holdsData() && a.sameCommit() {
		return true, nil
	}
	if a.InBranch == nil {
		return false, nil
	}
	return a.InBranch(ctx, a.sourceAt(a.source.Branch), a.credential, a.commit.Revision)
}

func (a *applier) dataSource() (swarm.SourceID, error) {
	if !a.Store.Speaks(seeding.Level) {
		return "", failure.Conflict("a manager runs an older version that does not support previews.data", "gitswarm cluster upgrade")
	}
	from, found := seeding.FindSource(a.view.Sources(), a.source, a.rules.Data)
	if !found {
		return "", failure.Conflict("previews.data in gitswarm.yaml names environment "+a.rules.Data+", which this cluster does not deploy",
			"name an environment that `gitswarm source ls` lists, or remove previews.data")
	}
	return from.ID, nil
}

// formerVolumes returns the x-gitswarm.was of a member's volumes, by which they find their data.
func (a *applier) formerVolumes(m *member) map[string]swarm.VolumeID {
	if a.dataFrom == "" || m.loaded == nil {
		return nil
	}
	former := map[string]swarm.VolumeID{}
	for _, volume := range m.loaded.Stack.Volumes {
		if stack, name, renamed := strings.Cut(string(volume.Was), "/"); renamed {
			former[volume.Name] = swarm.NewVolumeID(previewenv.OriginalName(a.order.Name, swarm.StackName(stack)), name)
		}
	}
	return former
}

// maskWarnings tells the author of a changed mask that the preview does not show its effect.
func (a *applier) maskWarnings(m *member) (warnings []swarm.Finding) {
	if a.dataFrom == "" || m.loaded == nil {
		return nil
	}
	maskOf := func(service swarm.Service) *swarm.MaskPolicy {
		if service.Backup == nil || service.Backup.Mask == nil {
			return nil
		}
		mask := *service.Backup.Mask
		mask.File = "" // a file that has only moved masks the same
		return &mask
	}
	for _, service := range m.loaded.Stack.WithoutPreStart().Services {
		deployed, exists := a.deployed[m.Stack].Service(service.Name)
		if !exists || reflect.DeepEqual(maskOf(service), maskOf(deployed)) {
			continue
		}
		file, line := m.loaded.Place(service.Name, "x-gitswarm.backup.mask")
		warnings = append(warnings, swarm.Finding{
			Rule: "services." + service.Name + ".x-gitswarm.backup.mask", Class: swarm.Warned, Service: service.Name, File: file, Line: line,
			Text: "service " + service.Name + ": this commit's mask differs from the deployed one, which the preview uses; " +
				"a change takes effect once it is merged and deployed",
		})
	}
	return warnings
}
