package volumebackup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/swarm"
)

// offsiteState is the in-memory state of off-site backups. Losing it only repeats or delays upkeep.
// The zero value is ready to use.
type offsiteState struct {
	mu           sync.Mutex
	jobs         map[string]offsiteJob
	repositories map[repositoryID]*repositoryState
	continuous   atomic.Pointer[windowPolicies]
	spareKeys    sync.Mutex // held while one is stored, because a node cannot write one file twice at once
}

// offsiteJob is the schedule of one recurring piece of upkeep.
type offsiteJob struct {
	next     time.Time
	failures int
}

func (s *offsiteState) due(key string, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !now.Before(s.jobs[key].next)
}

// finished schedules a job's next run: after the interval, or with backoff if it failed.
func (s *offsiteState) finished(key string, now time.Time, interval time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	job := offsiteJob{next: now.Add(interval)}
	if failures := s.jobs[key].failures; err != nil {
		job = offsiteJob{now.Add(backoff.Delay(5*time.Second, 5*time.Minute, failures)), failures + 1}
	}
	if s.jobs == nil {
		s.jobs = make(map[string]offsiteJob)
	}
	s.jobs[key] = job
}

// repositoryID identifies a restic repository.
type repositoryID struct {
	target string
	volume swarm.VolumeID
}

func repositoryOf(backup swarm.Backup) repositoryID {
	return repositoryID{backup.Offsite.Target, backup.Volume}
}

// repositoryState keeps pruning, which needs a repository to itself, out of the way of backups and
// restores.
type repositoryState struct {
	users       int
	cancelPrune context.CancelFunc // nil unless a prune is running
	garbage     bool               // snapshots were deleted since the last prune began
}

// update calls change with a repository's state.
func (s *offsiteState) update(id repositoryID, change func(*repositoryState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.repositories == nil {
		s.repositories = make(map[repositoryID]*repositoryState)
	}
	if s.repositories[id] == nil {
		s.repositories[id] = new(repositoryState)
	}
	change(s.repositories[id])
}

// use interrupts a running prune, and prevents another until release is called.
func (s *offsiteState) use(id repositoryID) (release func()) {
	s.update(id, func(r *repositoryState) {
		r.users++
		if r.cancelPrune != nil {
			r.cancelPrune()
		}
	})
	return func() { s.update(id, func(r *repositoryState) { r.users-- }) }
}

// prunable returns the unused repositories that contain garbage.
func (s *offsiteState) prunable() (ids []repositoryID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.repositories {
		if r.garbage && r.users == 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// exclusively runs prune with a context that use cancels.
func (s *offsiteState) exclusively(ctx context.Context, id repositoryID, prune func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.update(id, func(r *repositoryState) {
		r.cancelPrune, r.garbage = cancel, false
		if r.users > 0 {
			cancel()
		}
	})
	err := ctx.Err()
	if err == nil {
		err = prune(ctx)
	}
	s.update(id, func(r *repositoryState) { r.cancelPrune, r.garbage = nil, r.garbage || err != nil })
	return err
}
