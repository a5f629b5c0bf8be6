package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// directoryPatience is how long a commit waits for the mounted directories of one stack.
	directoryPatience = 5 * time.Second

	// maxDirectoryJobs is how many stacks may be read in the background. Each holds a file in memory.
	maxDirectoryJobs = 2

	// directoryErrorKept outlasts the longest backoff of a waiting stack; see earliestRetry.
	directoryErrorKept = time.Minute

	// directoryResultKept is well below the age at which unreferenced blobs are removed.
	directoryResultKept = 20 * time.Minute
)

// directoryJobs reads slow mounted directories in the background, so that later commits and other sources do not
// wait for them. The stack waits like one whose image is missing, and a retry collects the result.
//
// Only the commits controller uses it.
type directoryJobs struct {
	sync.WaitGroup
	retry func(context.Context, swarm.SourceID) error
	slow  map[swarm.StackName]*directoryJob
}

type directoryJob struct {
	inputs string // see directoryInputs
	mounts []mountedDirectory
	cancel context.CancelFunc
	done   chan struct{} // closed when the fields below are set

	result   directoryResult
	finished time.Time
}

func (j *directoryJob) running() bool {
	select {
	case <-j.done:
		return false
	default:
		return true
	}
}

// expired reports whether nobody has collected the job's result in time.
func (j *directoryJob) expired() bool {
	if j.running() {
		return false
	}
	if j.result.err != nil {
		return time.Since(j.finished) > directoryErrorKept
	}
	return time.Since(j.finished) > directoryResultKept
}

// asRevision returns a stack that mounts what a finished job has stored, for the next read to build on.
func (j *directoryJob) asRevision() *swarm.Stack {
	var service swarm.Service
	for _, mount := range j.mounts {
		if dir, stored := j.result.stored[mount.Content]; stored {
			mount.Content = dir.root
			service.Task.Files = append(service.Task.Files, mount.File)
		}
	}
	return &swarm.Stack{Services: []swarm.Service{service}}
}

// read is renderer.readDirectories, except that it returns false while the directories are still being read.
func (jobs *directoryJobs) read(ctx context.Context, r *renderer, p *proposal, c *candidate, mounts []mountedDirectory) (directoryResult, bool) {
	maps.DeleteFunc(jobs.slow, func(_ swarm.StackName, job *directoryJob) bool { return job.expired() })
	name, inputs, mayWait := c.found.Name, directoryInputs(c, mounts), p.letsWait(c)
	reader := *c // admission keeps changing the candidate
	reader.pins = slices.Clone(c.pins)
	if job := jobs.slow[name]; job != nil {
		// A job for older files of the same directories continues. Otherwise frequent commits would starve the stack.
		if !slices.EqualFunc(job.mounts, mounts, func(a, b mountedDirectory) bool { return a.Name == b.Name }) {
			job.cancel()
		} else if mayWait && job.running() {
			return directoryResult{}, false
		} else if <-job.done; job.inputs == inputs {
			return job.result, true
		} else {
			reader.pins = slices.Insert(reader.pins, 0, job.asRevision())
		}
		delete(jobs.slow, name)
	}
	if len(mounts) == 0 || !mayWait || jobs.running() >= maxDirectoryJobs {
		return r.readDirectories(ctx, &reader, mounts), true
	}
	job := jobs.start(ctx, r, &reader, mounts)
	select {
	case <-job.done:
		return job.result, true
	case <-time.After(directoryPatience):
		job.inputs, jobs.slow[name] = inputs, job
		return directoryResult{}, false
	}
}

// cancelObsolete ends the running jobs of stacks that no longer wait, for example because a commit has removed them.
// A finished job is kept, because a stack that now waits for a build is read again afterwards.
func (jobs *directoryJobs) cancelObsolete(view *store.View) {
	for name, job := range jobs.slow {
		record, _ := view.Stack(name)
		if waits := record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting; !waits && job.running() {
			job.cancel()
			delete(jobs.slow, name)
		}
	}
}

func (jobs *directoryJobs) running() (count int) {
	for _, job := range jobs.slow {
		if job.running() {
			count++
		}
	}
	return count
}

func (jobs *directoryJobs) start(ctx context.Context, r *renderer, c *candidate, mounts []mountedDirectory) *directoryJob {
	ctx, cancel := context.WithCancel(ctx)
	job, began := &directoryJob{mounts: mounts, cancel: cancel, done: make(chan struct{})}, time.Now()
	jobs.Go(func() {
		defer cancel()
		job.result = r.readDirectories(ctx, c, mounts)
		job.finished = time.Now()
		close(job.done)
		if job.finished.Sub(began) >= directoryPatience {
			_ = jobs.retry(ctx, c.origin.Source) // it only shortens the backoff
		}
	})
	return job
}

// letsWait reports whether a candidate can be judged later without changing any verdict. The stacks that one commit
// changes need one approval if any of them endangers data, so they are never split. A new problem would also
// replace a pending plan.
func (p *proposal) letsWait(c *candidate) bool {
	if c.touch == touchNo {
		return c.record.Problem != nil && c.record.Problem.Kind == swarm.ProblemWaiting
	}
	changesOthers := slices.ContainsFunc(p.candidates, func(other *candidate) bool { return other != c && other.touch != touchNo })
	removes := len(p.removed)+len(p.released) > 0
	hasPlan := pendingPlan(c.record) != "" || len(p.superseded) > 0
	return !changesOthers && !removes && !hasPlan
}

// directoryInputs identifies everything that the result of readDirectories depends on.
func directoryInputs(c *candidate, mounts []mountedDirectory) string {
	inputs := fmt.Sprintln(c.found.Dir, revisions.Base(c.record).Content)
	for _, mount := range mounts {
		id, err := c.origin.Commit.Tree.Hash(compose.NewDirectoryScan(mount.File).Path)
		inputs += fmt.Sprintln(mount.service, mount.Name, mount.Content, id, err)
	}
	return inputs
}
