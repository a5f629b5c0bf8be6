package site

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// failingServices returns the services with a replica that was failing when a state was backed up.
func failingServices(view *store.View) (ids []swarm.ServiceID) {
	for stack := range view.EachStack() {
		failed, served := make(map[swarm.Replica]bool), make(map[swarm.Replica]bool)
		for task := range view.EachTask(stack.Name) {
			switch state := task.Status.State; {
			case task.Run != nil:
			case state == swarm.TaskHealthy, state == swarm.TaskComplete:
				served[task.Replica()] = true
			case state == swarm.TaskFailed, state == swarm.TaskRejected:
				failed[task.Replica()] = true
			}
		}
		for replica := range failed {
			if !served[replica] {
				ids = append(ids, replica.Service)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// services returns the services that do not serve yet, and whether an image is still on its way.
func (t *term) services(ctx context.Context, view *store.View, record swarm.SiteRecovery) (lost []recovery.LostService, loading bool) {
	snapshot := status.Read(view, t.Store.Now(), func(digest swarm.Digest) (*swarm.Stack, error) { return t.Content(ctx, digest) })
	images := make(map[swarm.ServiceID]recovery.Image)
	for _, stack := range snapshot.Stacks {
		if stack.Preview != nil || stack.Removing {
			continue
		}
		for _, digest := range status.Running(stack) {
			content, known := snapshot.Content(digest)
			for i := 0; known && i < len(content.Services); i++ {
				service := content.Services[i]
				if image := t.Image(view, content, service); image.Lost {
					images[swarm.NewServiceID(stack.Name, swarm.DeclaredService(service.Name))] = image
					loading = loading || image.Problem == ""
				}
			}
		}
	}
	t.mu.Lock()
	recent := t.watch.Recent()
	t.mu.Unlock()
	for _, u := range snapshot.Unserved(recent) {
		s := recovery.LostService{
			Service: string(u.Service), State: recovery.Failed, Detail: u.Text, Remedy: u.Command,
			FailedBefore: slices.Contains(record.Failing, u.Service),
		}
		switch image := images[u.Service]; {
		case image.Problem != "":
			s.State, s.Detail, s.Remedy = recovery.Waiting, image.Problem, image.Remedy
		case image.Lost:
			s.State, s.Detail = recovery.Pending, "its image is being restored or rebuilt"
		case u.Starting:
			s.State = recovery.Pending
		case u.Blocked:
			s.State = recovery.Waiting
		}
		lost = append(lost, s)
	}
	return lost, loading
}

// updateSpan records whether the recovery is active. A volume that is restored late, for example
// after a node has joined, makes it active again.
func (t *term) updateSpan(ctx context.Context, view *store.View, record swarm.StateBackup, p recovery.Progress) error {
	active, busy := record.Recovery.Active, p.RestoresVolumes()
	if !active && !busy || !t.Store.Speaks(swarm.EpochLevel) {
		return nil
	}
	services, loading := t.services(ctx, view, record.Recovery)
	ready := slices.ContainsFunc(view.Nodes(), func(node swarm.Node) bool { return node.State == swarm.NodeReady })
	now := t.Store.Now()
	t.mu.Lock()
	over := t.watch.Observe(now, busy || loading || !ready, services)
	t.mu.Unlock()
	return t.update(ctx, record.Target, func(current *swarm.StateBackup) {
		if current.Recovery.Active = !over; over {
			current.Recovery.Ended = now
		}
	})
}

// quietTime is how long after the end of a recovery its result is reported. Canaries start then.
const quietTime = time.Second
