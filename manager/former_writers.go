package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// formerWriters returns why a rollout cannot begin yet: one of its services takes over data from
// another stack. It waits until that stack is healthy without its writer, because an automatic
// rollback would otherwise bring the writer back.
func (s *clusterState) formerWriters(ctx context.Context, view *store.View, stack reconciler.View) (reasons []string, err error) {
	if stack.Record.Accepted.Content == stack.Record.Healthy.Content {
		return nil, nil
	}
	added := singlewriter.NewWriters(withoutUnstarted(stack.Healthy, stack.Tasks), stack.Accepted)
	if len(added) == 0 {
		return nil, nil
	}
	reused := slices.ContainsFunc(added, func(w singlewriter.Writer) bool {
		return slices.ContainsFunc(w.Spec.Mounts, func(m swarm.Mount) bool { return len(view.CopiesOf(swarm.VolumeID(m.WrittenData(w.Stack)))) > 0 })
	})
	for record := range view.EachStack() {
		if record.Preview != nil && record.Removing && len(view.Tasks(record.Name)) == 0 {
			continue // it cannot return, and its record may remain until this rollout has left its network
		}
		if record.Leaves() && record.Joint.MayReturn() {
			healthy, err := s.content(ctx, record.Healthy.Content)
			if err != nil {
				return nil, err
			}
			if len(view.Tasks(record.Name)) == 0 || placement.HasMadeWay(view, *record, healthy, stack.Accepted) {
				continue // its writers are gone, and return only after its receivers have stopped
			}
		}
		if reused && record.Name != stack.Record.Name {
			rivals, err := s.stayingRivals(ctx, view, *record, stack.Accepted, added)
			if err != nil {
				return nil, err
			}
			reasons = append(reasons, rivals...)
		}
		removal := record.Removing || record.Head.Content == "" && record.Problem != nil && (record.Held() || record.Problem.Plan != "")
		changes := func(next swarm.Rendered) bool { return next.Content != "" && next.Content != record.Healthy.Content }
		unknown := !removal && record.Head.Content == "" // its newest commit was refused
		if record.Name == stack.Record.Name || !removal && !unknown && !changes(record.Head) && !changes(record.Accepted) {
			continue
		}
		leaving, err := s.leavingWriters(ctx, view, *record, removal || unknown && !changes(record.Accepted))
		if err != nil {
			return nil, err
		}
		for _, w := range added {
			for _, former := range leaving {
				_, sameDatabase := w.Conflict(former.Writer, w.Service.DataPaths())
				if shared := w.Shared(former.Writer); len(shared) > 0 && (!unknown || changes(record.Accepted) || sameDatabase) {
					reasons = append(reasons, awaitsRemoval(view, w, former, shared[0]))
				}
			}
		}
	}
	slices.Sort(reasons)
	return slices.Compact(reasons), nil
}

// withoutUnstarted leaves out the services of a revision whose only tasks still wait to start. A removed stack
// that returns to git has such writers if another stack took their data in between.
func withoutUnstarted(revision *swarm.Stack, tasks []swarm.Task) *swarm.Stack {
	if revision == nil {
		return nil
	}
	started := make(map[string]bool)
	for _, t := range tasks {
		started[t.Service.Name()] = started[t.Service.Name()] || !t.Status.Started.IsZero()
	}
	rest := *revision
	rest.Services = slices.DeleteFunc(slices.Clone(rest.Services), func(service swarm.Service) bool {
		hasStarted, hasTasks := started[service.Name]
		return hasTasks && !hasStarted
	})
	return &rest
}

func awaitsRemoval(view *store.View, w, former singlewriter.Writer, mount swarm.Mount) string {
	return fmt.Sprintf("%s takes over %s from %s, which has not been removed yet. Run `gitswarm status %s` for details",
		w.Service.Name, view.VolumeName(swarm.VolumeID(mount.WrittenData(w.Stack))).Shown(), former.ID(), former.Stack)
}

// stayingRivals returns a reason to wait for each added writer whose database a stack still runs on the
// same volume. That stack was about to give it up at admission, but a later commit may have kept it.
// If both stacks declare the volume as their own, any writer counts, because neither means to share it.
func (s *clusterState) stayingRivals(
	ctx context.Context, view *store.View, record swarm.StackRecord, receiver *swarm.Stack, added []singlewriter.Writer,
) (reasons []string, err error) {
	healthy, err := s.content(ctx, record.Healthy.Content)
	for _, rival := range singlewriter.WritersOf(healthy) {
		for _, w := range added {
			mount, same := w.Conflict(rival.Writer, w.Service.DataPaths())
			for _, shared := range w.Shared(rival.Writer) {
				id := swarm.VolumeID(shared.WrittenData(w.Stack))
				if ownership.Owns(healthy, id) && ownership.Owns(receiver, id) {
					mount, same = shared, true
				}
			}
			if same && mount.Kind == swarm.MountVolume && !s.isRetired(ctx, view, record, healthy, rival.Service) {
				reasons = append(reasons, awaitsRemoval(view, w, rival, mount))
			}
		}
	}
	return reasons, err
}

// leavingWriters returns a stack's possible writers with only the mounts whose data its newest commit or
// its accepted revision no longer writes.
func (s *clusterState) leavingWriters(ctx context.Context, view *store.View, record swarm.StackRecord, removal bool) ([]singlewriter.Writer, error) {
	writers, err := s.possibleWriters(ctx, view, record)
	if err != nil || removal {
		return singlewriter.WritersOf(writers), err
	}
	var leaving []singlewriter.Writer
	for _, content := range slices.Compact([]swarm.Digest{record.Head.Content, record.Accepted.Content}) {
		next, err := s.content(ctx, content)
		if err != nil {
			return nil, err
		}
		if next != nil {
			leaving = append(leaving, singlewriter.AbandonedWriters(writers, next)...)
		}
	}
	return leaving, nil
}

// possibleWriters returns the writers of a stack's healthy revision, which a rollback would start, and
// those that run from an unfinished or superseded rollout. A service can therefore be listed twice.
func (s *clusterState) possibleWriters(ctx context.Context, view *store.View, record swarm.StackRecord) (*swarm.Stack, error) {
	healthy, err := s.content(ctx, record.Healthy.Content)
	if err != nil {
		return nil, err
	}
	writers := &swarm.Stack{Name: record.Name}
	for _, w := range singlewriter.WritersOf(healthy) {
		if !s.isRetired(ctx, view, record, healthy, w.Service) {
			writers.Services = append(writers.Services, *w.Service)
		}
	}
	for _, task := range view.Tasks(record.Name) {
		old, _ := healthy.Service(task.Service.Name())
		writes := task.Exclusive && task.Run == nil && task.Status.State.Live()
		if !writes || task.Spec == old.Spec {
			continue
		}
		service := swarm.Service{Name: task.Service.Name(), Replicas: 1}
		data, err := s.blobs.Get(ctx, task.Spec)
		if err == nil {
			err = codec.Decode(data, &service.Task)
		}
		if err != nil {
			return nil, err
		}
		service.Task = service.Task.WithImplicitVolumes(task.Implicit)
		writers.Services = append(writers.Services, service)
	}
	return writers, nil
}
