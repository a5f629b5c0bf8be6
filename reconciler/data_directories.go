package reconciler

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// When a project of `gitswarm up` starts to follow git, its data directories become volumes. The node copies
// a directory once, as the first container with its volume starts. All old containers that write to the
// directory must therefore stop first, whichever service they belong to. A replica whose turn comes later
// gets another container of the old revision after the copy, and the node gives that one the volume too.

// seededVolume returns the volume of next that starts with a directory that writer writes to, or "". Previous
// is the service that next replaces, and may be nil.
func (s *situation) seededVolume(writer, next, previous *swarm.Service) string {
	for _, dir := range writer.Task.Mounts {
		if !dir.WorkTree || dir.ReadOnly {
			continue
		}
		for _, m := range next.Task.Mounts {
			if m.Kind == swarm.MountVolume && m.Source != "" && (s.isDataDirectory(m.Source, dir.Source) || tookPlaceOf(m, previous, dir.Source)) {
				return m.Source
			}
		}
	}
	return ""
}

// isDataDirectory reports whether dir is, or is in, the data directory that a volume stands for.
func (s *situation) isDataDirectory(volume, dir string) bool {
	return s.view.Accepted != nil && slices.ContainsFunc(s.view.Accepted.Volumes, func(v swarm.Volume) bool {
		return v.Name == volume && v.Folder != "" && strings.Contains(dir+"/", path.Join("/", v.Folder)+"/")
	})
}

// tookPlaceOf reports whether a volume is mounted where previous had dir, or a parent of it.
func tookPlaceOf(volume swarm.Mount, previous *swarm.Service, dir string) bool {
	return previous != nil && slices.ContainsFunc(previous.Task.Mounts, func(m swarm.Mount) bool {
		return m.WorkTree && m.Target == volume.Target && strings.HasPrefix(dir+"/", m.Source+"/")
	})
}

// sharedDataDirectory stands in for seededVolume if the old definition of writer is unknown, because the
// switch came before `up` had become healthy. A service that is gone may have written to any directory.
func (s *situation) sharedDataDirectory(writer *service, next *swarm.Service) string {
	for _, v := range s.content(s.rollout.To).Volumes {
		if v.Folder != "" && mountsNamed(next, v.Name) && (writer.to == nil || mountsNamed(writer.to, v.Name)) {
			return v.Name
		}
	}
	return ""
}

func mountsNamed(def *swarm.Service, volume string) bool {
	return slices.ContainsFunc(def.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == volume })
}

// mayRunWorkTree reports whether a stack has, or may have, containers that mount a working tree.
func mayRunWorkTree(view View) bool {
	if view.Healthy != nil {
		return view.Healthy.MountsWorkTree()
	}
	return slices.ContainsFunc(view.Tasks, func(t swarm.Task) bool { return t.Revision.Branch() == "applied" })
}

// awaitsCopy reports whether the rollout gives sv a volume that has yet to get a directory which the old
// containers of writer write to.
func (s *situation) awaitsCopy(sv, writer *service) bool {
	if s.rollout.Phase.Ended() || sv.back || sv.to == nil || writer.to != nil && !writer.changed() {
		return false
	}
	var volume string
	if writer.from != nil {
		volume = s.seededVolume(writer.from, sv.to, sv.from)
	} else {
		volume = s.sharedDataDirectory(writer, sv.to)
	}
	return volume != "" && !slices.ContainsFunc(s.services, func(user *service) bool {
		started := func(t *task) bool { return t.Spec == user.to.Spec && !t.Status.Started.IsZero() }
		return user.to != nil && mountsNamed(user.to, volume) && slices.ContainsFunc(user.replicas, func(st *replica) bool { return st.any(started) })
	})
}

// directoryWriters returns the old tasks that must end before a task of the target starts.
func (s *situation) directoryWriters(sv *service, g target) (writers []*task) {
	if !s.leavesWorkTree || sv.to == nil || g.def.Spec != sv.to.Spec {
		return nil
	}
	for _, writer := range s.services {
		if !s.awaitsCopy(sv, writer) {
			continue
		}
		for _, st := range writer.all() {
			for _, t := range st.tasks {
				if t.live() && (writer.to == nil || t.Spec != writer.to.Spec) {
					writers = append(writers, t)
				}
			}
		}
	}
	return writers
}

// yieldsToCopy reports whether a replica must stay empty because its directory is about to be copied. A
// container that was created now would still get the directory.
func (s *situation) yieldsToCopy(st *replica, g target) bool {
	writer := st.service
	if !s.leavesWorkTree || writer.from == nil || g.def.Spec != writer.from.Spec {
		return false
	}
	return slices.ContainsFunc(s.services, func(sv *service) bool {
		starting := func(t *task) bool { return t.Spec == sv.to.Spec && t.staying() && s.ready(t) }
		return s.awaitsCopy(sv, writer) && slices.ContainsFunc(sv.replicas, func(other *replica) bool { return other.any(starting) })
	})
}
