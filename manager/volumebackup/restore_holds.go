package volumebackup

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxNamedMigrations limits the services that the description of a restore names.
const maxNamedMigrations = 5

// continuesHold reports whether an earlier restore holds a migration that a job would run. The hold ends only for
// data that was set aside before it began, and for that of another volume.
func continuesHold(view *store.View, job *restoreJob) bool {
	return job.Staging.Source == "" && slices.ContainsFunc(job.Staging.Migrations.List(), func(id swarm.ServiceID) bool {
		record, _ := view.Stack(id.Stack())
		mark := record.Restored[id.Name()]
		undoes := job.from.Kind == copies.Aside && job.from.ID <= mark.Hold.Restore
		return mark.Held() && !undoes
	})
}

// describeMigrations explains what a planned restore of a volume's own data means for its migrations, or returns "".
func (t *term) describeMigrations(ctx context.Context, job restoreJob) string {
	skips := job.Staging.SkipPreStart
	if err := t.addClients(ctx, &job); err != nil || skips || job.Staging.Source != "" || job.Staging.Migrations == "" {
		return "" // the restore itself reports the error
	}
	var names []string
	for _, id := range job.Staging.Migrations.List() {
		names = append(names, string(id))
	}
	services := prose.List(names, maxNamedMigrations)
	if job.Staging.SkipPreStart {
		return fmt.Sprintf("the migrations of %s do not run on the restored data, because an earlier restore has put them on hold", services)
	}
	return fmt.Sprintf("the migrations of %s run on the restored data, and drop again whatever they have dropped since; "+
		"to get that back, pass --skip-pre-start", services)
}
