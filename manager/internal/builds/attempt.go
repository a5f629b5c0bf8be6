package builds

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	progressInterval = time.Second // between two Raft entries for the current step
	maxBackoff       = time.Minute
	maxAttempts      = 8   // after which an internal error of the builder is final
	maxBases         = 100 // images per build
	maxReadsSize     = 8 << 10
)

// An attempt is one run of a build.
type attempt struct {
	*Controller
	build swarm.Build    // as it was at the start
	nodes []swarm.NodeID // one per platform; none if the image exists already
	log   *buildLog

	// Only the controller's goroutine uses these.
	cancel   context.CancelFunc
	stopping bool
	released bool // the nodes are free

	done    atomic.Bool
	retryAt time.Time // valid once done

	spec  swarm.BuildSpec
	files *fileSet // nil for an upload
	reads []string // nil if unknown

	mu      sync.Mutex
	bases   map[string]swarm.Digest // that this attempt has used
	baseErr error
}

func (a *attempt) stop() {
	a.stopping = true
	a.cancel()
}

func (c *Controller) start(ctx context.Context, build swarm.Build, nodes []swarm.NodeID) {
	running, cancel := context.WithCancel(ctx)
	a := &attempt{Controller: c, build: build, nodes: nodes, log: newLog(), cancel: cancel, bases: map[string]swarm.Digest{}}
	c.attempts[build.ID] = a
	if len(nodes) > 0 {
		c.logs.Store(build.ID, a.log)
	}
	for _, node := range nodes {
		c.notePreviewCache(build, node)
	}
	c.workers.Go(func() {
		defer cancel()
		err := a.run(ctx, running)
		interrupted := err != nil && running.Err() != nil
		recordErr := a.finish(ctx, err, interrupted)
		if c.report(ctx, recordErr); recordErr != nil || err != nil && !interrupted && !a.final(err) {
			delay := backoff.Delay(time.Second, maxBackoff, build.Attempts)
			a.retryAt = time.Now().Add(delay)
			time.AfterFunc(delay, c.wake.Notify)
		}
		c.logs.Delete(build.ID)
		a.log.close()
		a.done.Store(true)
		c.wake.Notify()
	})
}

// run builds the image and copies it to a second node. Records are written under the term's context,
// because a canceled proposal might still be applied after a later one.
func (a *attempt) run(term, ctx context.Context) error {
	image := a.build.Image
	if len(a.nodes) > 0 {
		err := a.update(term, a.build.ID, func(b *swarm.Build) {
			b.State, b.Node, b.Started, b.Finished = swarm.BuildRunning, a.nodes[0], a.Store.Now(), time.Time{}
			b.Step, b.Error, b.Line = "", "", 0
		})
		if err != nil {
			return err
		}
		stop := a.publishProgress(term)
		image, err = a.buildImage(ctx)
		if stop(); err != nil {
			return err
		}
		err = a.update(term, a.build.ID, func(b *swarm.Build) {
			b.State, b.Step, b.Image, b.Bases = swarm.BuildCopying, "", image, a.bases
			a.narrow(b)
		})
		if err != nil {
			return err
		}
	}
	var prefer []swarm.NodeID
	for task := range a.Store.View().EachTask(a.build.Services[0].Stack()) {
		if task.Service == a.build.Services[0] && task.Status.State.Live() {
			prefer = append(prefer, task.Node)
		}
	}
	return a.Images.Replicate(ctx, image.Manifest, prefer...)
}

// publishProgress keeps the current step in the record until stop is called.
func (a *attempt) publishProgress(term context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(term)
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for sleep.For(ctx, progressInterval) == nil {
			a.report(term, a.update(term, a.build.ID, func(b *swarm.Build) { b.Step = a.log.currentStep() }))
		}
	})
	return func() { cancel(); publisher.Wait() }
}

// buildImage builds each platform on its node, and joins the results.
func (a *attempt) buildImage(ctx context.Context) (swarm.ImageFacts, error) {
	service := a.build.Services[0]
	request := wire.BuildRequest{
		Image: swarm.BuiltImageName(service.Stack(), service.Name()), Time: a.build.Queued,
		Scope: cacheScope(a.build), Preview: a.build.Preview != "", Seed: a.seedScope(), Upload: a.build.Upload != "",
	}
	if err := a.loadInputs(ctx, &request); err != nil {
		return swarm.ImageFacts{}, err
	}
	var manifests []swarm.Digest
	for i, node := range a.nodes {
		request.Platform = a.build.Platforms[i]
		image, err := a.buildOn(ctx, node, request)
		if err != nil || len(a.nodes) == 1 {
			return image.Facts, err
		}
		manifests = append(manifests, image.Manifest)
	}
	index, err := a.Images.Join(ctx, request.Image, manifests)
	return index.Facts, err
}

func (a *attempt) buildOn(ctx context.Context, node swarm.NodeID, request wire.BuildRequest) (swarm.ClusterImage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	described, _ := a.Store.View().Node(node)
	a.log.write(fmt.Sprintf("building %s at %s for %s on %s\n", a.build.Services[0], a.build.Revision.Short(), request.Platform, described.Description.Hostname))
	result, err := a.Agents.Build(ctx, node, request, dispatcher.BuildHandler{
		Files: a.archiver(ctx), Step: a.log.step, Log: a.log.output,
		Base: func(lookup context.Context, image, _ string) (swarm.PullRequest, error) {
			pull, err := a.baseImage(lookup, image)
			if err == nil {
				context.AfterFunc(ctx, a.Agents.AllowImage(node, pull.Manifest))
			}
			return pull, err
		},
	})
	if err != nil {
		return swarm.ClusterImage{}, err
	}
	a.reads = append(append([]string{}, a.reads...), result.Paths...)
	return a.Images.Register(ctx, node, swarm.ClusterImage{Manifest: swarm.Digest(result.Digest), Repository: request.Image})
}

// narrow restricts a build's identity to the files that the builder reported as read.
func (a *attempt) narrow(b *swarm.Build) {
	if a.files == nil {
		return
	}
	b.Reads = nil
	if a.reads != nil && len(strings.Join(a.reads, " ")) <= maxReadsSize {
		b.Reads = map[string][]string{mainContext: a.reads}
	}
	b.Files = a.files.digest(b.Reads)
}

// final reports whether another attempt with the same inputs would fail in the same way.
func (a *attempt) final(err error) bool {
	if _, bad := errors.AsType[*InputError](errors.Join(err, a.baseErr)); bad {
		return true
	}
	failure, ok := errors.AsType[*buildproto.Failure](err)
	if !ok || a.baseErr != nil {
		return false
	}
	return failure.Code != buildproto.Internal && failure.Code != buildproto.NoImage || a.build.Attempts+1 >= maxAttempts
}

// finish records the outcome and the log.
func (a *attempt) finish(ctx context.Context, cause error, interrupted bool) (err error) {
	switch {
	case interrupted:
		a.log.write("canceled\n")
	case cause != nil:
		a.log.write("error: " + cause.Error() + "\n")
	}
	log := a.build.Log
	if len(a.nodes) > 0 {
		text, _, _ := a.log.read(0)
		if log, err = a.Blobs.PutSecret(ctx, text); err != nil {
			return err
		}
	}
	return a.update(ctx, a.build.ID, func(b *swarm.Build) {
		b.State, b.Log, b.Step, b.Error = swarm.BuildQueued, log, "", ""
		switch {
		case cause == nil:
			b.State, b.Finished = swarm.BuildSucceeded, a.Store.Now()
		case interrupted: // the queue cancels it or starts it again
		case a.final(cause):
			a.markFailed(b, cause)
		default:
			b.Attempts, b.Error = b.Attempts+1, oneLine(cause.Error())
		}
	})
}

func (a *attempt) markFailed(b *swarm.Build, cause error) {
	b.State, b.Finished, b.Error = swarm.BuildFailed, a.Store.Now(), oneLine(cause.Error())
	a.reads = b.Reads[mainContext]
	if failure, ok := errors.AsType[*buildproto.Failure](cause); ok {
		b.Step, b.Line = oneLine(failure.Step), failure.Line
		if failure.Paths != nil {
			a.reads = failure.Paths
		}
		b.Error = oneLine((&buildproto.Failure{Message: failure.Message, LastLine: failure.LastLine}).Error())
	}
	if b.Image.Manifest == "" { // a failed rebuild keeps the identity of the deployed build
		a.narrow(b)
	}
}
