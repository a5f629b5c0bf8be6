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

// Named reports whether the mount is a volume that the Compose file names.
func (m Mount) Named() bool { return m.Kind == MountVolume && m.Source != "" && m.Implicit == 0 }

// StorageOf returns what holds a directory that the image declares with VOLUME. The zero Cover means
// that the directory gets an anonymous volume.
//
// Docker creates such a volume unless something is mounted at exactly that path, and so hides that
// part of a parent volume. Here, a parent volume, share or host directory keeps the directory, because
// that is the storage that is backed up, restored and moved.
func (t *TaskSpec) StorageOf(declared string) Cover {
	cover := t.CoverOf(declared)
	if m := cover.Mount; cover.Target == path.Clean(declared) || m != nil && m.Kind != MountTmpfs && !m.WorkTree && m.Implicit != ImplicitImage {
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

// HasAnonymousVolumes reports whether the service's containers write to volumes that its Compose file does not name.
func (s *Service) HasAnonymousVolumes() bool {
	unnamed := func(m Mount) bool { return m.Implicit != 0 || m.Anonymous() && !m.ReadOnly }
	return len(s.Task.ImageVolumes(s.Image.Volumes)) > 0 || slices.ContainsFunc(s.Task.Mounts, unnamed)
}

// MountsWorkTree reports whether the task mounts a path of a project that `gitswarm up` runs.
func (t *TaskSpec) MountsWorkTree() bool {
	return slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.WorkTree })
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
