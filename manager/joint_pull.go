package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/joint"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A receiverPull downloads one image to a node whose data is about to move to another stack.
type receiverPull struct {
	cancel context.CancelFunc
	result atomic.Pointer[error] // of the last attempt; nil during the first
}

// Pull covers the services that write the data, and their pre_start steps.
func (r *jointRound) Pull(p *joint.Part) (done bool, err error) {
	next := r.contents[p.Name].next
	if next == nil || r.agents.volumes == nil {
		return true, nil
	}
	done = true
	for _, service := range next.Services {
		owner, _ := next.Service(swarm.DeclaredService(service.Name))
		for _, mount := range owner.Task.Mounts {
			data := mount.WrittenData(p.Name)
			if !slices.Contains(p.Takes, joint.Item{Data: data}) {
				continue
			}
			for _, id := range r.nodesWriting(data) {
				if node, _ := r.view.Node(id); isLost(r.view, id) || !owner.Fits(&node) {
					continue
				}
				if result := r.pull(id, service).result.Load(); result == nil {
					done = false
				} else if *result != nil && err == nil {
					done, err = false, fmt.Errorf("pull the image of %s on %s: %w", owner.Name, hostname(r.view, id), *result)
				}
			}
		}
	}
	return done, err
}

// nodesWriting returns the nodes on which held givers run a writer of the data.
func (r *jointRound) nodesWriting(data string) []swarm.NodeID {
	if r.dataNodes == nil {
		r.dataNodes = make(map[string][]swarm.NodeID)
		for name, c := range r.contents {
			replicas := replicasByService(r.view, name)
			for _, w := range singlewriter.AbandonedWriters(c.base, c.next) {
				for _, mount := range w.Spec.Mounts {
					key := mount.WrittenData(name)
					for _, task := range replicas[w.Service.Name] {
						r.dataNodes[key] = append(r.dataNodes[key], task.Node)
					}
				}
			}
		}
	}
	slices.Sort(r.dataNodes[data])
	return r.dataNodes[data]
}

// pull returns the download of a service's image, and starts it if necessary. It is retried until it succeeds.
func (r *jointRound) pull(node swarm.NodeID, service swarm.Service) *receiverPull {
	key := imageOnNode{service.Task.Manifest, node}
	if r.pulls[key] = cmp.Or(r.pulls[key], r.pullsBefore[key]); r.pulls[key] != nil {
		return r.pulls[key]
	}
	ctx, cancel := context.WithCancel(r.ctx)
	pull, j := &receiverPull{cancel: cancel}, r.joints // the round would keep its view in memory
	j.pulls[key] = pull
	j.pulling.Go(func() {
		for delay := (backoff.Backoff{Base: time.Second, Limit: time.Minute}); ; {
			attempt, stop := context.WithTimeout(ctx, max(service.Deadline, reconciler.DefaultDeadline))
			err := j.pullImage(attempt, node, service)
			stop()
			pull.result.Store(&err)
			if j.pulled.Notify(); err == nil || sleep.For(ctx, delay.Next()) != nil {
				return
			}
		}
	})
	return pull
}

func (r *jointRound) cancelUnusedPulls() {
	for key, pull := range r.pullsBefore {
		if r.pulls[key] == nil {
			pull.cancel()
		}
	}
}

func (j *joints) stopPulls() {
	for _, pull := range j.pulls {
		pull.cancel()
	}
	j.pulling.Wait()
}
