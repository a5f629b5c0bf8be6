package swarm

import (
	"path"
	"slices"
)

// A Cover is what provides a path in a container: a mount, or a file or directory of the revision.
// The zero Cover stands for the image and the container's writable layer.
type Cover struct {
	Target string // the mount point, cleaned
	Mount  *Mount
	File   *File
}

// CoverOf returns what provides a path in a container of the spec: the mount or file whose target is
// the path itself, or else its closest parent. Of two with one target, the later hides the earlier.
func (t *TaskSpec) CoverOf(name string) (cover Cover) {
	consider := func(target string, mount *Mount, file *File) {
		if target == "" { // the secret part of a spec is not mounted
			return
		}
		if target = path.Clean(target); len(target) >= len(cover.Target) && (target == "/" || containsPath(target, name)) {
			cover = Cover{Target: target, Mount: mount, File: file}
		}
	}
	for i := range t.Mounts {
		consider(t.Mounts[i].Target, &t.Mounts[i], nil)
	}
	for i := range t.Files {
		consider(t.Files[i].Target, nil, &t.Files[i])
	}
	return cover
}

// Anonymous reports whether the mount is a volume without a name.
func (m Mount) Anonymous() bool { return m.Kind == MountVolume && m.Source == "" }

// StorageOf returns what holds a directory that the image declares with VOLUME. The zero Cover means
// that the directory gets an anonymous volume.
//
// Docker creates such a volume unless something is mounted at exactly that path, and so hides that
// part of a parent volume. Here, a parent volume, share or host directory keeps the directory, because
// that is the storage that is backed up, restored and moved.
func (t *TaskSpec) StorageOf(declared string) Cover {
	cover := t.CoverOf(declared)
	if m := cover.Mount; cover.Target == path.Clean(declared) || m != nil && m.Kind != MountTmpfs && !m.WorkTree {
		return cover
	}
	return Cover{}
}

// ImageVolumes returns the anonymous volumes that a container gets for the VOLUMEs of its image.
func (t *TaskSpec) ImageVolumes(declared []string) (mounts []Mount) {
	for _, dir := range declared {
		dir = path.Clean(dir)
		reserved := dir == "/" || inAny(dir, "/dev", "/proc", "/sys")
		known := slices.ContainsFunc(mounts, func(m Mount) bool { return m.Target == dir })
		if path.IsAbs(dir) && !reserved && !known && t.StorageOf(dir) == (Cover{}) {
			mounts = append(mounts, Mount{Kind: MountVolume, Target: dir})
		}
	}
	return mounts
}

// AnonymousVolumes returns the writable anonymous volumes of the service's containers: those of the
// Compose file, and those of the image.
func (s *Service) AnonymousVolumes() []Mount {
	mounts := s.Task.ImageVolumes(s.Image.Volumes)
	for _, mount := range s.Task.Mounts {
		if mount.Anonymous() && !mount.ReadOnly {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// AnonymousData returns the first anonymous volume in which a replica may keep data, as opposed to build
// output, caches, logs and temporary files.
func (s *Service) AnonymousData() (Mount, bool) {
	if s.Mode.Job() {
		return Mount{}, false
	}
	for _, mount := range s.AnonymousVolumes() {
		if !IsBuildOutput(mount.Target) && !inAny(mount.Target, "/tmp", "/var/cache", "/var/log", "/var/tmp") {
			return mount, true
		}
	}
	return Mount{}, false
}

// MountsWorkTree reports whether the task mounts a path of a project that `gitswarm up` runs.
func (t *TaskSpec) MountsWorkTree() bool {
	return slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.WorkTree })
}

// WaitsFor reports whether a replica whose anonymous volumes are on a node waits for that node instead of
// moving. A replica in the namespaces of another service of its stack does as that service does.
func (s *Service) WaitsFor(node *Node, stack *Stack) bool {
	if node == nil || !node.KeepsVolumes {
		return false
	}
	if name := s.Task.Beside(); name != "" {
		owner, _ := stack.Service(name)
		s = &owner
	}
	_, hasData := s.AnonymousData()
	return hasData && !s.Mode.PerNode() && s.Task.Beside() == "" && s.Fits(node)
}

// WritesAnonymousDataAlone reports whether a replica's new container must wait for the old one to stop,
// because it takes over an anonymous volume, and returns that volume.
func (s *Service) WritesAnonymousDataAlone() (Mount, bool) {
	if s.Overlap {
		return Mount{}, false
	}
	return s.AnonymousData()
}

var buildOutput = []string{"node_modules", "vendor", "venv", ".venv", "__pycache__", ".next", ".nuxt", "dist", "build", "target"}

// IsBuildOutput reports whether a directory in a container holds what the image's build produced. An
// anonymous volume there is kept only as long as the image, or it would hide the files of the next one.
func IsBuildOutput(dir string) bool { return slices.Contains(buildOutput, path.Base(dir)) }

func inAny(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return containsPath(dir, name) })
}

// MountsWorkTree reports whether any service mounts a working tree. The stack may be nil.
func (s *Stack) MountsWorkTree() bool {
	return s != nil && slices.ContainsFunc(s.Services, func(service Service) bool { return service.Task.MountsWorkTree() })
}
