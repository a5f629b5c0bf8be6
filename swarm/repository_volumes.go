package swarm

import "slices"

// A path of the repository that a container mounts without :ro becomes a volume when something first writes
// to it. Until then it ties no task to a node, and each revision has its own files.
//
// Stored revisions and specs list such a path only as a File. Once the volume exists, a manager adds an
// ordinary named mount for it when it reads a revision. A node gets the mount in Task.Implicit either way.

// IsRepositoryPath reports whether the file is a mounted file or directory of the repository.
func (f File) IsRepositoryPath() bool { return f.Kind == FileRepo || f.Kind == FileDirectory }

// MayWriteRepository reports whether a service mounts a path of the repository without :ro. The stack may be nil.
func (s *Stack) MayWriteRepository() bool {
	if s == nil {
		return false
	}
	for i := range s.Services {
		if slices.ContainsFunc(s.Services[i].Task.Files, func(f File) bool { return f.Writable && f.IsRepositoryPath() }) {
			return true
		}
	}
	return false
}

// RepositoryVolumes returns the spec's mounts of paths of the repository.
func (t *TaskSpec) RepositoryVolumes() (mounts []Mount) {
	for _, mount := range t.Mounts {
		if mount.Repository {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// WithRepositoryVolumes returns the spec with the given mounts of paths of the repository instead of those that it has.
func (t TaskSpec) WithRepositoryVolumes(mounts []Mount) TaskSpec {
	if len(mounts) == 0 && t.RepositoryVolumes() == nil {
		return t
	}
	var others []Mount
	for _, mount := range t.Mounts {
		if !mount.Repository {
			others = append(others, mount)
		}
	}
	t.Mounts = append(others, mounts...)
	return t
}

// SameRepositoryPaths reports whether two specs mount the same paths of the repository.
func (t *TaskSpec) SameRepositoryPaths(other *TaskSpec) bool {
	paths := func(spec *TaskSpec) (names []string) {
		for _, file := range spec.Files {
			if file.IsRepositoryPath() {
				names = append(names, file.Name)
			}
		}
		return names
	}
	return slices.Equal(paths(t), paths(other))
}
