package pullrequests

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxTables       = 50
	maxTableName    = 200 // bytes
	observerTimeout = time.Minute
)

// A tableObserver watches one PostgreSQL server of the temporary preview.
type tableObserver struct {
	task swarm.TaskID
	stop func(context.Context, swarm.TaskID) ([]dbdump.TableEffect, error)
}

// postgresServers returns the temporary preview's running PostgreSQL containers. One without a named volume has no
// seed, and may use the image only for its client.
func (r *rehearsal) postgresServers(ctx context.Context) (servers []swarm.Task) {
	view := r.Store.View()
	for _, stack := range r.temporaryStacks(r.key()) {
		content, err := r.content(ctx, stack.Accepted.Content)
		if err != nil {
			continue
		}
		for _, task := range view.Tasks(stack.Name) {
			service, _ := content.Service(task.Service.Name())
			serves := task.Run == nil && !task.Job && task.Status.State == swarm.TaskHealthy
			if serves && dbdump.Detect(service) == swarm.Postgres && slices.ContainsFunc(service.Task.Mounts, isNamedVolume) {
				servers = append(servers, task)
			}
		}
	}
	return servers
}

func isNamedVolume(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && !m.Anonymous() }

// observeTables starts the observers, which run until ctx ends. Without them, the rehearsal still has a result.
func (r *rehearsal) observeTables(ctx context.Context) (observers []tableObserver) {
	for _, server := range r.postgresServers(ctx) {
		ctx, cancel := context.WithCancel(ctx)
		timeout := time.AfterFunc(observerTimeout, cancel)
		stop, err := dbdump.Observe(ctx, r.Command, server.ID)
		if timeout.Stop(); err != nil {
			r.Log.Warn("cannot observe a rehearsal's database", "service", server.Service, "err", err)
			r.result.Unobserved = true
			continue
		}
		observers = append(observers, tableObserver{server.ID, stop})
	}
	return observers
}

// recordTables stops the observers. A server that the commit has replaced is asked through its successor.
func (r *rehearsal) recordTables(ctx context.Context, observers []tableObserver) {
	ctx, cancel := context.WithTimeout(ctx, observerTimeout)
	defer cancel()
	servers, result := r.postgresServers(ctx), &r.result
	var errs error
	for _, observer := range observers {
		current := observer.task
		if len(servers) == 1 && len(observers) == 1 {
			current = servers[0].ID
		}
		effects, err := observer.stop(ctx, current)
		errs = errors.Join(errs, err)
		for _, effect := range effects {
			result.Tables = append(result.Tables, tableOf(effect))
		}
	}
	if errs != nil {
		r.Log.Warn("the observation of a rehearsal's database is incomplete", "preview", r.preview.Name, "err", errs)
	}
	result.Unobserved = result.Unobserved || errs != nil || len(observers) == 0 && len(servers) > 0
	result.Observed = len(observers) > 0 && !result.Unobserved
	slices.SortStableFunc(result.Tables, func(a, b previewenv.Table) int { return cmp.Compare(b.Locked, a.Locked) })
	result.Tables = result.Tables[:min(len(result.Tables), maxTables)]
}

func tableOf(effect dbdump.TableEffect) previewenv.Table {
	table := previewenv.Table{
		Name: shorten.Bytes(effect.Name, maxTableName), Size: effect.Size, Locked: effect.Held,
		Rewritten: effect.Rewritten, Dropped: effect.Dropped,
	}
	if effect.Lock != "" {
		table.Blocks = "writes"
	}
	if effect.BlocksReads() {
		table.Blocks = "reads and writes"
	}
	if effect.WritesBlocked > effect.Held+2*dbdump.SampleInterval {
		table.WritesBlocked = effect.WritesBlocked
	}
	return table
}
