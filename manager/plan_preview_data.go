package manager

import (
	"cmp"
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewDataChange describes a change of previews.data: whose data previews will get, and for each volume with
// backups whether they may have it. It returns nil if the commit leaves the key as it is.
func (p *planner) previewDataChange(ctx context.Context, commit *gitsync.Commit) (lines []string, _ error) {
	var old string
	if p.source.Status.Head != "" {
		base, err := p.config.Syncer.Commit(p.source, p.source.Status.Head)
		if err != nil {
			return nil, err
		}
		old = p.previewDataOf(base)
	}
	next := p.previewDataOf(commit)
	from, found := seeding.FindSource(p.view.Sources(), p.source, next)
	switch {
	case next == old:
		return nil, nil
	case next == "":
		return []string{"new previews start empty, instead of with the data of " + old}, nil
	case !found:
		return []string{"previews get no data, because no source deploys the environment " + next}, nil
	}
	for _, record := range p.view.Stacks() {
		if record.Source != from.ID || record.Preview != nil || record.Removing {
			continue
		}
		stack, planned := p.planned[record.Name]
		if !planned {
			var err error
			if stack, err = p.content(ctx, record.Accepted.Content); err != nil {
				return nil, err
			}
		}
		cluster, _ := p.view.Cluster()
		for _, policy := range backuppolicy.Of(&cluster.Settings, new(record), cmp.Or(stack, &swarm.Stack{}).Services) {
			if policy.Declared || len(p.view.CopiesOf(policy.Volume)) > 0 {
				lines = append(lines, p.describeSeed(record.Name, policy.Service))
			}
		}
	}
	if len(lines) == 0 {
		return []string{"previews get no data yet, because no volume of " + next + " has backups"}, nil
	}
	return append([]string{"new previews start with the data of " + next}, lines...), nil
}

// previewDataOf returns a commit's previews.data. The plan reports an invalid gitswarm.yaml elsewhere.
func (p *planner) previewDataOf(commit *gitsync.Commit) string {
	settings, _ := gitsync.FindPreviews(commit.Tree, gitsync.Search{Path: p.source.Path, Rule: p.source.Discovery})
	return cmp.Or(settings, &gitsync.Previews{}).Data
}

func (p *planner) describeSeed(stack swarm.StackName, service swarm.Service) string {
	id, masked := swarm.NewServiceID(stack, service.Name), service.Backup.Mask != nil
	volume := p.view.VolumeName(swarm.NewVolumeID(stack, service.Backup.Volume))
	switch {
	case !seeding.Permits(p.view.Grants(), id, seeding.Previews, masked):
		return seeding.Refusal(volume, id, seeding.Previews, masked)
	case masked:
		return fmt.Sprintf("they get %s after masking", volume.Shown())
	}
	return fmt.Sprintf("they get %s WITHOUT masking", volume.Shown())
}
