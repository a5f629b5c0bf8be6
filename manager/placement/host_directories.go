package placement

import (
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// directories is what a stack's placement knows about host directories.
type directories struct {
	stack  reconciler.View
	nodes  func() []swarm.Node
	claims hostdir.Claims
	writes func(hostdir.Claim) bool // whether the claim's service still has the directory
}

// storedDirectories returns the recorded claims that may concern a service. It reads no revision of
// another stack, whose services are therefore taken to keep their directories.
func storedDirectories(view *store.View, stackView reconciler.View, service swarm.Service) directories {
	d := directories{stack: stackView, nodes: sync.OnceValue(view.Nodes), claims: view.HostDirectoriesOf(stackView.Record.Name)}
	if len(hostdir.Data(&service)) > 0 {
		d.claims = view.HostDirectories()
	}
	d.writes = writesOf(view, stackView, nil)
	return d
}

func (p *Placer) directories(view *store.View, stackView reconciler.View) directories {
	return directories{stack: stackView, nodes: sync.OnceValue(view.Nodes), claims: view.HostDirectories(), writes: writesOf(view, stackView, p.content)}
}

// writesOf returns directories.writes. content may be nil.
func writesOf(view *store.View, stackView reconciler.View, content func(swarm.Digest) (*swarm.Stack, error)) func(hostdir.Claim) bool {
	return func(c hostdir.Claim) bool {
		if c.Service.Stack() == stackView.Record.Name {
			return hostdir.Writes(stackView.Accepted, c)
		}
		record, exists := view.Stack(c.Service.Stack())
		if !exists || record.Removing {
			return false
		}
		if content == nil {
			return true
		}
		accepted, err := content(record.Accepted.Content)
		return err != nil || hostdir.Writes(accepted, c)
	}
}

// ClaimDirectories returns the changes that record where a stack's tasks have written host directories.
// It also covers the tasks of a cluster from before claims were recorded.
func (p *Placer) ClaimDirectories(view *store.View, stackView reconciler.View) (update hostdir.Update) {
	if uses := usesOf(view, stackView); len(uses) > 0 {
		if !p.store.Speaks(swarm.DefaultsLevel) {
			for i := range uses {
				uses[i].Role = hostdir.Role{}
			}
		}
		d := p.directories(view, stackView)
		update = d.claims.Observe(uses, d.writes)
	}
	if stackView.Accepted == nil {
		return update
	}
	unused := view.HostDirectoriesOf(stackView.Record.Name).Where(func(c hostdir.Claim) bool {
		return !hostdir.Writes(stackView.Accepted, c) && !hostdir.Writes(stackView.Healthy, c)
	})
	update.Drop = append(update.Drop, unused.Obsolete()...)
	return update
}

// usesOf returns the host directories on which a stack's tasks have started.
func usesOf(view *store.View, stackView reconciler.View) (uses []hostdir.Use) {
	tasks := sync.OnceValue(func() []swarm.Task {
		_, runs := swarm.SplitRuns(view.Tasks(stackView.Record.Name))
		return slices.Concat(stackView.Tasks, runs)
	})
	for _, stack := range stacksOf(stackView) {
		roots := hostdir.Roots(stack.Services)
		for i := range stack.Services {
			if mounts := hostdir.Mounts(&stack.Services[i]); len(mounts) > 0 {
				uses = append(uses, usesBy(view, &stack.Services[i], mounts, roots, tasks())...)
			}
		}
	}
	return uses
}

func usesBy(view *store.View, service *swarm.Service, mounts []swarm.Mount, roots []string, tasks []swarm.Task) (uses []hostdir.Use) {
	data := hostdir.Local(hostdir.Data(service), service, view.Nodes())
	for i := range tasks {
		task := &tasks[i]
		if !startedAs(task, service) {
			continue
		}
		node, isMember := view.Node(task.Node)
		if !isMember {
			continue
		}
		running := hostdir.Runs(task) && node.State != swarm.NodeDown
		for _, m := range mounts {
			bit := hostdir.Bit(&service.Task, m.Target)
			use := hostdir.Use{
				Task: task, Path: hostdir.Path(m), Running: running,
				Empty: task.Status.EmptyMounts&bit != 0, StartedEmpty: task.Status.StartedEmpty&bit != 0,
				Refused: wasRefused(tasks, task, bit),
			}
			if slices.ContainsFunc(data, func(d swarm.Mount) bool { return d.Target == m.Target }) {
				use.Role = hostdir.Role{Data: true, Separate: task.Slot > 0 && hostdir.Separate(service, task.Slot)}
				if !service.Mode.PerNode() {
					use.Role.Root = hostdir.RootOf(roots, use.Path)
				}
			}
			if task.Status.DataChange.Target == m.Target {
				use.Changed = task.Status.DataChange.Time
			}
			uses = append(uses, use)
		}
	}
	return uses
}

// wasRefused reports whether a task has started away from its data, on a node that had rejected its replica for
// lack of the files of the mount with a hostdir.Bit.
func wasRefused(tasks []swarm.Task, task *swarm.Task, bit uint64) bool {
	return task.DataNode != "" && task.DataNode != task.Node && slices.ContainsFunc(tasks, func(t swarm.Task) bool {
		same := t.Replica() == task.Replica() && t.Spec == task.Spec && t.Node == task.Node && t.DataNode == task.DataNode
		return same && t.Status.State == swarm.TaskRejected && t.Status.StartedEmpty&bit != 0
	})
}

// startedAs reports whether a task's container has run with the mounts of a service. A run has a spec of its own.
func startedAs(t *swarm.Task, service *swarm.Service) bool {
	if t.Status.Started.IsZero() || t.Service.Name() != service.Name {
		return false
	}
	if t.Run == nil {
		return t.Spec == service.Spec
	}
	return service.Schedule.Line != "" && !t.ForRestore() && !t.IsPreStart()
}

// revisionOf returns the revision that has a service, or nil.
func revisionOf(stackView reconciler.View, service *swarm.Service) *swarm.Stack {
	for _, stack := range stacksOf(stackView) {
		if found, exists := stack.Service(service.Name); exists && found.Spec == service.Spec {
			return stack
		}
	}
	return nil
}

// sharingServices returns a service and those that are linked to it by host paths which one of them writes.
func sharingServices(stackView reconciler.View, service swarm.Service) []*swarm.Service {
	return linkedServices(stackView, service, func(a, b *swarm.Service) bool {
		_, shared := a.SharedHostPath(b)
		return shared
	})
}
