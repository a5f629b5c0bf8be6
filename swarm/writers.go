package swarm

import (
	"path"
	"slices"
	"strings"
)

// WrittenData identifies across stacks what a mount writes: a volume by its ID, and a host directory
// by its path. It returns "" if the mount writes no data.
func (m Mount) WrittenData(stack StackName) string {
	switch {
	case !writesData(m):
		return ""
	case m.Kind == MountBind:
		return path.Clean(m.Source)
	}
	return string(NewVolumeID(stack, m.Source))
}

// ProvidesFiles reports whether a service that others await only fills volumes for them, as with a site's assets.
// Unlike a migration, it has no settings for a database, and it copies files or is their only writer.
func (s *Stack) ProvidesFiles(name string) bool {
	provider, _ := s.Service(name)
	task := &provider.Task
	mayKnowDatabase := len(provider.DependsOn) > 0 || len(task.Env) > 0 || len(task.Files) > 0
	if mayKnowDatabase || !slices.ContainsFunc(task.Mounts, writesData) {
		return false
	}
	isCopy := func(word string) bool { return word == "cp" || word == "rsync" }
	command := strings.Fields(strings.Join(slices.Concat(task.Entrypoint, task.Command), " "))
	writesToo := func(other Service) bool { return other.Name != name && other.Task.WritesSameData(task) }
	return slices.ContainsFunc(command, isCopy) || !slices.ContainsFunc(s.Services, writesToo)
}

// DataPaths returns the mount points that hold the data of a single-replica service according to its
// image, which declares them with VOLUME. Database images do that for their data directory.
func (s *Service) DataPaths() (paths []string) {
	if !s.keepsOwnData() {
		return nil
	}
	for i, mount := range s.Task.Mounts {
		declares := func(dir string) bool {
			return s.Task.StorageOf(dir).Mount == &s.Task.Mounts[i] || containsPath(dir, mount.Target)
		}
		persists := mount.Named() || mount.Kind == MountBind && path.Ext(mount.Target) == ""
		if persists && !mount.ReadOnly && slices.ContainsFunc(s.Image.Volumes, declares) {
			paths = append(paths, mount.Target)
		}
	}
	return paths
}

// keepsOwnData reports whether the service is one long-running container that is alone with its data.
func (s *Service) keepsOwnData() bool {
	return !s.Overlap && s.Replicas <= 1 && !s.Mode.PerNode() && !s.Mode.Job() && s.Schedule.Line == "" && s.PreStart == nil
}

// DataDirectories returns the bind mounts that hold the data of a single-replica service.
func (s *Service) DataDirectories() []Mount {
	if !s.keepsOwnData() {
		return nil
	}
	return s.Task.DataDirectories(s.DataPaths())
}

// DataDirectories returns the bind mounts that hold data: those at the given Service.DataPaths, or, if
// the image declares none, all outside a working tree that may be a data directory.
func (t *TaskSpec) DataDirectories(dataPaths []string) []Mount {
	return slices.DeleteFunc(slices.Clone(t.Mounts), func(m Mount) bool {
		return m.Kind != MountBind || !slices.Contains(dataPaths, m.Target) && (len(dataPaths) > 0 || m.WorkTree || !writesData(m))
	})
}

// A Writer is a task spec together with the stack that its volume names belong to.
type Writer struct {
	Stack StackName
	Spec  *TaskSpec
}

// Shared returns the mounts by which w writes data that the other writer writes too.
func (w Writer) Shared(other Writer) (mounts []Mount) {
	for _, mount := range w.Spec.Mounts {
		data := mount.WrittenData(w.Stack)
		dir := path.Join(data, mount.Subpath)
		if data != "" && slices.ContainsFunc(other.Spec.Mounts, func(m Mount) bool {
			otherDir := path.Join(data, m.Subpath)
			return m.WrittenData(other.Stack) == data && (containsPath(dir, otherDir) || containsPath(otherDir, dir))
		}) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// Conflict returns the mount by which w would be a second instance of the other writer's application
// on the same data. Only the given mount points count, see Service.DataPaths. Different applications
// may share a volume, as they can under Docker Compose.
func (w Writer) Conflict(other Writer, dataPaths []string) (Mount, bool) {
	if w.Stack == other.Stack || !w.SameApplication(other) {
		return Mount{}, false
	}
	for _, mount := range w.Shared(other) {
		if slices.Contains(dataPaths, mount.Target) {
			return mount, true
		}
	}
	return Mount{}, false
}

// SameApplication reports whether two writers run the same image, in any version, and either both or
// neither replace its entrypoint.
func (w Writer) SameApplication(other Writer) bool {
	return w.imageName() == other.imageName() && (len(w.Spec.Entrypoint) == 0) == (len(other.Spec.Entrypoint) == 0)
}

// imageName returns the last element of the image's repository: "postgres". For a built image, that
// is the name of its service.
func (w Writer) imageName() string {
	name, _, _ := strings.Cut(w.Spec.Image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return name
}

// DatabaseImage identifies the database in a task's image for its node, in case the image's name does not.
type DatabaseImage struct {
	Product string `cbor:"1,keyasint,omitempty"` // see dbserver.Server
	DataDir string `cbor:"2,keyasint,omitempty"` // empty if the image does not state it
}
