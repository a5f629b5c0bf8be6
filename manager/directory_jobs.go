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
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// directoryPatience is how long a commit waits for the mounted directories of one stack.
	directoryPatience = 5 * time.Second

	// maxDirectoryJobs is how many stacks may be read in the background. Each holds a file in memory.
	maxDirectoryJobs = 2

	// directoryResultKept outlasts the longest backoff of a waiting stack; see earliestRetry.
	directoryResultKept = time.Minute
)

// directoryJobs reads slow mounted directories in the background, so that other stacks and later commits do not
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

// read is renderer.readDirectories, except that it returns false while the directories are still being read.
func (jobs *directoryJobs) read(ctx context.Context, r *renderer, c *candidate, mounts []mountedDirectory) (directoryResult, bool) {
	name, inputs, running := c.found.Name, directoryInputs(c, mounts), 0
	maps.DeleteFunc(jobs.slow, func(stack swarm.StackName, job *directoryJob) bool {
		if stack == name && job.inputs != inputs {
			job.cancel()
			return true
		}
		if job.running() {
			running++
			return false
		}
		return time.Since(job.finished) > directoryResultKept
	})
	job := jobs.slow[name]
	if job == nil {
		if len(mounts) == 0 || running == maxDirectoryJobs || !c.mayWait() {
			return r.readDirectories(ctx, c, mounts), true
		}
		job = jobs.start(ctx, r, *c, mounts)
		select {
		case <-job.done:
			return job.result, true
		case <-time.After(directoryPatience):
			job.inputs, jobs.slow[name] = inputs, job
		}
	}
	if job.running() {
		return directoryResult{}, false
	}
	return job.result, true
}

// start takes a copy of the candidate, because admission goes on changing it.
func (jobs *directoryJobs) start(ctx context.Context, r *renderer, c candidate, mounts []mountedDirectory) *directoryJob {
	c.pins = slices.Clone(c.pins)
	ctx, cancel := context.WithCancel(ctx)
	job, began := &directoryJob{cancel: cancel, done: make(chan struct{})}, time.Now()
	jobs.Go(func() {
		defer cancel()
		job.result = r.readDirectories(ctx, &c, mounts)
		job.finished = time.Now()
		close(job.done)
		if job.finished.Sub(began) >= directoryPatience {
			_ = jobs.retry(ctx, c.origin.Source) // it only shortens the backoff
		}
	})
	return job
}

// mayWait reports whether waiting loses nothing. A stack that is loaded again without a change may have a pending
// revision with an approval, which a new problem would replace.
func (c *candidate) mayWait() bool {
	return c.touch != touchNo || c.record.Problem != nil && c.record.Problem.Kind == swarm.ProblemWaiting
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
