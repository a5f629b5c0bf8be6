package dockerapi

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// Counts are how many of each Docker's clients find in their lists.
type Counts struct{ Services, Secrets, Configs int }

// Count reads each stack anew, and translates no task: a server's pages would stay in
// memory for as long as Prometheus asks.
func (m *LocalManager) Count(ctx context.Context) Counts {
	view, counts := m.View(), Counts{}
	var pages []*page
	for _, record := range view.Stacks() {
		contents := contents{ctx: ctx, blobs: m.Blobs}
		services, secrets, configs := original(view, record, translate.Networks{}, &contents).Outline()
		counts.Services += services
		pages = append(pages, &page{files: filesOf(secrets, configs)})
	}
	counts.Secrets = len(allFiles(swarm.FileSecret, view.Secrets(), pages))
	counts.Configs = len(allFiles(swarm.FileConfig, view.Secrets(), pages))
	return counts
}
