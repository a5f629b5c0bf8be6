package swarm

import (
	"path"
	"slices"
	"strings"
)

// Two containers of one replica that write the same files can corrupt them: a database keeps
// working from its cached state while another instance modifies its data directory.

// OrderOf returns the update order to use for the service, which is never AutoOrder. This is normally the order in
// the policy. A single-replica service that writes local data is always updated stop-first, because its
// application may not tolerate a second writer. A service is assumed to tolerate one if it has
// several replicas, runs on every node or sets Overlap. Slot directories belong to one replica, so only Overlap
// lets two containers share those. Implicit volumes are left to the reconciler, which knows whether they hold data.
func (s *Service) OrderOf(policy RolloutPolicy) Order {
	_, alone := s.WritesAlone()
	_, bySlot := s.WritesSlotDirectoryAlone()
	switch {
	case alone || bySlot:
		return StopFirst
	case policy.Order != AutoOrder:
		return policy.Order
	case s.MayOverlapByDefault():
		return StartFirst
	}
	return StopFirst
}

// MayOverlapByDefault reports whether a service receives traffic, and declares nothing that a second container of
// a replica would have to share. A service without traffic may be a worker or a bot that must not run twice.
func (s *Service) MayOverlapByDefault() bool {
	forwards := func(r Route) bool { return r.Port != 0 || r.Scheme != SchemeNone && r.Closed == "" } // the image may provide the port
	receivesTraffic := len(s.Ports) > 0 || s.Exposed != "" || slices.ContainsFunc(s.Routes, forwards)
	ends := s.Mode.Job() || s.Schedule.Line != "" || s.PreStart != nil
	hasData := slices.ContainsFunc(s.Task.Mounts, func(m Mount) bool {
		writesShare := m.Kind == MountFilesystem && !m.ReadOnly && m.Filesystem != "tmpfs"
		return m.Implicit == 0 && writesData(m) || writesShare || writesHostPath(m)
	})
	fixedAddress := slices.ContainsFunc(s.Task.Networks, func(a Attachment) bool { return a.Address != "" || a.Address6 != "" })
	hasIdentity := fixedAddress || s.Quorum != "" || s.Task.Beside() != ""
	holdsHost := len(s.Task.HostPorts) > 0 || s.Task.HostNet || len(s.Task.Devices) > 0
	return receivesTraffic && !ends && !hasData && !hasIdentity && !holdsHost
}

// WritesAlone reports whether the service must be the only writer of its local data, and returns
// the first mount that requires this. A directory of a working tree usually holds source code, so it
// counts only where the image keeps its data, but then even if the project is in a directory such as /tmp.
func (s *Service) WritesAlone() (Mount, bool) {
	if s.Overlap || s.Replicas > 1 || s.Mode.PerNode() {
		return Mount{}, false
	}
	for _, mount := range s.Task.Mounts {
		if !mount.WorkTree && mount.Implicit == 0 && writesData(mount) || mount.WorkTree && slices.Contains(s.DataPaths(), mount.Target) {
			return mount, true
		}
	}
	return Mount{}, false
}

// WritesSlotDirectoryAlone is like WritesAlone for a directory that {{.Task.Slot}} gives to each replica.
func (s *Service) WritesSlotDirectoryAlone() (Mount, bool) {
	for _, mount := range s.Task.Mounts {
		if !s.Overlap && writesData(mount) && strings.Contains(mount.Source+mount.Subpath, ".Task.Slot") {
			return mount, true
		}
	}
	return Mount{}, false
}

// WritesSameData reports whether containers of the two specs would write the same volume or data
// directory if they ran on one node.
func (t *TaskSpec) WritesSameData(other *TaskSpec) bool {
	return slices.ContainsFunc(t.Mounts, func(a Mount) bool {
		return writesData(a) && slices.ContainsFunc(other.Mounts, func(b Mount) bool {
			return writesData(b) && a.Kind == b.Kind && a.Source == b.Source
		})
	})
}

func writesData(mount Mount) bool {
	return !mount.ReadOnly && (mount.Kind == MountVolume && mount.Source != "" || mount.Kind == MountBind && holdsData(mount))
}

// holdsData reports whether a bind mount may be a data directory. Sockets, single files and system
// directories are assumed to be mounted for other purposes.
func holdsData(mount Mount) bool {
	return path.Ext(mount.Source) == "" && path.Ext(mount.Target) == "" && outsideSystemDirs(mount)
}

// writesHostPath also counts names with a dot, which may be directories such as /srv/example.org or ~/.n8n.
func writesHostPath(mount Mount) bool {
	writableBind := mount.Kind == MountBind && !mount.ReadOnly && !mount.WorkTree
	return writableBind && path.Ext(mount.Source) != ".sock" && outsideSystemDirs(mount)
}

func outsideSystemDirs(mount Mount) bool {
	for _, dir := range []string{"/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/tmp", "/usr", "/var/run"} {
		if mount.Source == dir || strings.HasPrefix(mount.Source, dir+"/") {
			return false
		}
	}
	return mount.Source != "/"
}
