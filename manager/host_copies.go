package manager

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A data directory of `gitswarm up` that becomes a volume is copied when a container starts with that
// volume. A cron job or a service without replicas starts none, so the rollout's last step copies what is
// left and records the volumes on this node. A healthy stack thus no longer needs the directories.

// hostCopyPoll is how often a rollout checks whether its copy has ended.
const hostCopyPoll = 250 * time.Millisecond

// hostCopies are the copies that rollouts wait for. They run beside the reconcile loop, which owns them.
type hostCopies struct {
	running sync.WaitGroup
	byStack map[swarm.StackName]*hostCopy
}

type hostCopy struct {
	copies []hostmounts.Seed
	result chan error // nil between attempts
	retry  time.Time
	why    string // what the rollout waits for
}

// recordWorkTree tells this host's node about the directories of a project that `up` deploys.
func (p *applier) recordWorkTree(c *candidate) error {
	if p.config.DataDir == "" {
		return nil
	}
	record := hostmounts.Of(c.before, c.stack)
	record.Dir, record.Partial = p.hostDir, p.outline.Partial
	isNew := func(volume string) bool { return !p.config.hasFiles(p.view, swarm.NewVolumeID(c.found.Name, volume)) }
	for _, volume := range c.stack.Volumes {
		if volume.Folder == "" {
			continue
		}
		dir := path.Join(p.hostDir, volume.Folder)
		bind := []swarm.Mount{{Source: dir, WorkTree: true}}
		if p.workTree.confine(&swarm.Stack{Services: []swarm.Service{{Task: swarm.TaskSpec{Mounts: bind}}}}); bind[0].WorkTree {
			record.DataDirs = append(record.DataDirs, dir)
		} else if isNew(volume.Name) && hostmounts.HoldsFiles(dir) {
			return fmt.Errorf("cannot copy %s into volume %s, because it is a system path outside the project; move it into the project", dir, volume.Name)
		}
	}
	record.AddVolumes(c.stack, isNew)
	_, err := hostmounts.Update(hostmounts.Path(p.config.DataDir, c.found.Name), func(r *hostmounts.Record) { *r = record })
	return err
}

// hasFiles reports whether a volume is on the disk of this host's node.
func (c *Config) hasFiles(view *store.View, id swarm.VolumeID) bool {
	node, _ := view.Node(c.Node)
	_, found := node.Description.Volumes.Find(id)
	return found
}

// planHostCopies returns the host directories that the accepted revision's new volumes start with. It
// records them for the node, so it must be called before the revision gets any task.
func (a *advancer) planHostCopies(view *store.View, stack reconciler.View) (copies []hostmounts.Seed, err error) {
	name, healthy := stack.Record.Name, stack.Record.Healthy
	if a.config.CopyHostDirectory == nil || stack.Accepted == nil || stack.Record.Leaves() ||
		healthy.Content == stack.Record.Accepted.Content || healthy.Content != "" && healthy.Revision.Branch() != manual.AppliedRef {
		return nil, nil
	}
	isNew := func(volume string) bool {
		id := swarm.NewVolumeID(name, volume)
		mounts := func(s swarm.Service) bool { return slices.Contains(placement.MountedVolumes(name, s), id) }
		unusable := func(v swarm.KeptVolume) bool {
			return v.Node != a.config.Node || !v.Current() || view.HoldOn(v).Active() || v.Fault != ""
		}
		return (stack.Healthy == nil || !slices.ContainsFunc(stack.Healthy.Services, mounts)) && !slices.ContainsFunc(view.CopiesOf(id), unusable)
	}
	record, err := hostmounts.Update(hostmounts.Path(a.config.DataDir, name), func(r *hostmounts.Record) {
		r.AddVolumes(stack.Accepted, func(volume string) bool {
			return isNew(volume) && !a.config.hasFiles(view, swarm.NewVolumeID(name, volume))
		})
	})
	for _, service := range stack.Accepted.Services {
		for _, m := range service.Task.Mounts {
			if c, found := record.CopyFor(service.Name, service.Task.Mounts, m); found && isNew(m.Source) && !slices.Contains(copies, c) {
				copies = append(copies, c)
			}
		}
	}
	return copies, err
}

// decide is reconciler.Advance, except that a rollout succeeds only after its host directories have been
// copied. It also returns the records of the volumes that the copies have created.
func (a *advancer) decide(ctx context.Context, view *store.View, stack reconciler.View, now time.Time) (swarm.Decision, []swarm.KeptVolume, error) {
	copies, err := a.planHostCopies(view, stack)
	decision := reconciler.Advance(stack, now)
	ended := decision.Ended
	deploys := ended != nil && ended.Phase == swarm.PhaseHealthy && ended.To.Content == stack.Record.Accepted.Content
	if len(copies) == 0 || err != nil || !deploys {
		return decision, nil, err
	}
	if why := a.awaitHostCopies(ctx, stack.Record.Name, copies, now); why != "" {
		stack.Obstacles, stack.Barred = []string{why}, true
		decision = reconciler.Advance(stack, now)
		decision.AskAt = now.Add(hostCopyPoll)
		return decision, nil, nil
	}
	var created []swarm.KeptVolume
	for _, c := range copies {
		if id := swarm.NewVolumeID(stack.Record.Name, c.Volume); len(view.CopiesOf(id)) == 0 {
			created = append(created, swarm.KeptVolume{ID: id, Node: a.config.Node})
		}
	}
	return decision, created, nil
}

// awaitHostCopies starts or retries the copies, and returns what the rollout waits for, or "".
func (a *advancer) awaitHostCopies(ctx context.Context, name swarm.StackName, copies []hostmounts.Seed, now time.Time) string {
	c := a.copies.byStack[name]
	if c == nil || !slices.Equal(c.copies, copies) {
		var dirs []string
		for _, c := range copies {
			dirs = append(dirs, c.Source+" into volume "+c.Volume)
		}
		c = &hostCopy{copies: copies, why: "copying " + strings.Join(dirs, ", ")}
		a.copies.byStack[name] = c
	}
	if c.result == nil && !now.Before(c.retry) {
		result := make(chan error, 1)
		c.result = result
		a.copies.running.Go(func() {
			var err error
			for i := 0; i < len(copies) && err == nil; i++ {
				err = a.config.CopyHostDirectory(ctx, name, copies[i])
			}
			result <- err
		})
	}
	select {
	case err := <-c.result:
		if err == nil {
			delete(a.copies.byStack, name)
			return ""
		}
		c.result, c.retry, c.why = nil, now.Add(controller.MaxBackoff), err.Error()
	default:
	}
	return c.why
}
