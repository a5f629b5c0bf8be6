package reconciler

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A reload updates a container's files in place and signals its process, instead of replacing the
// container. It is used if the service configures a reload signal and only file contents have
// changed. A rolling update treats a reload like a new task: replicas are updated in turn,
// monitored according to the update policy, and rolled back the same way.

// reloadable returns the replica's task if an in-place reload is enough to bring it up to date.
// Otherwise it returns nil.
func (s *comparison) reloadable(st *replica, g target) *task {
	if reloadSignal(st.service, g) == "" || g.ends || s.lastOf(st, g) != nil {
		return nil
	}
	t := st.newest(func(t *task) bool { return t.staying() && t.healthy() && t.Desired == swarm.DesiredRun })
	if t == nil || t.Job || t.Generation != g.generation || !Fits(g.def, s.node(t.Node)) {
		return nil
	}
	spec := s.specOf(t)
	if spec == nil || !SameButContents(spec, &g.def.Task) || slices.ContainsFunc(s.nodes, tooOldToReload) {
		return nil
	}
	return t
}

// tooOldToReload reports whether a node's gitswarm version is too old to support reloads. The check
// applies to both managers and agents.
func tooOldToReload(node swarm.Node) bool { return node.Description.Level < swarm.ReloadLevel }

// reloadSignal returns the signal that makes the service reload its files, or "". During a
// rollback, if the earlier revision has no signal, the signal of the failed revision is used.
func reloadSignal(sv *service, g target) string {
	if sv.back && sv.to != nil {
		return cmp.Or(g.def.OnChange.Signal, sv.to.OnChange.Signal)
	}
	return g.def.OnChange.Signal
}

// specOf returns the spec of a task, or nil if it is not known.
func (s *situation) specOf(t *task) *swarm.TaskSpec {
	for _, def := range []*swarm.Service{t.replica.service.from, t.replica.service.to} {
		if def != nil && def.Spec == t.Spec {
			return &def.Task
		}
	}
	return s.view.Specs[t.Spec]
}

// SameButContents reports whether two task specs are equal apart from their file contents and stop
// settings. An in-place reload can apply such changes.
func SameButContents(a, b *swarm.TaskSpec) bool {
	return reflect.DeepEqual(withoutFileContents(*a), withoutFileContents(*b))
}

// withoutFileContents returns a copy of the task spec with its file contents cleared. It also
// clears the stop signal and grace period, which can change without replacing the container.
func withoutFileContents(spec swarm.TaskSpec) swarm.TaskSpec {
	spec.StopSignal, spec.StopGrace = "", 0
	spec.Files = slices.Clone(spec.Files)
	for i := range spec.Files {
		if spec.Files[i].Target != "" { // an entry without a target is part of the spec, not a mounted file
			spec.Files[i].Name, spec.Files[i].Content = "", ""
		}
	}
	return spec
}

// changedFiles describes the files whose contents differ, for display.
func changedFiles(from, to *swarm.TaskSpec) string {
	var names []string
	for i, file := range to.Files {
		if i < len(from.Files) && from.Files[i].Content != file.Content {
			names = append(names, fileName(file))
		}
	}
	return joinTruncated(names) + " changed"
}

// reload requests an in-place update of a task to the target's spec.
func (s *changes) reload(st *replica, t *task, g target) {
	reload := swarm.Reload{Number: 1, Signal: reloadSignal(st.service, g), At: s.now}
	if t.Reload != nil {
		reload.Number = t.Reload.Number + 1
	}
	req := swarm.Reloading{Reload: reload, Spec: g.def.Spec}
	req.Revision, req.Rollout = s.origin(st, g)

	s.desire(t, t.Desired)
	s.desires[t.ID].Reload = &req
	t.Take(req)
	s.skipSteps(g.def)
	s.touch()
	s.happened("task", st, "reloaded the files of "+req.Revision.Short()+" in place")
}

// specSince returns when the task got its current spec: at creation, or at its last reload.
func (t *task) specSince() time.Time {
	if t.Reload == nil {
		return t.Created
	}
	return later(t.Created, t.Reload.At)
}
