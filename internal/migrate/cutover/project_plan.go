package cutover

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// A projectPlanner decides how to migrate a Compose project without losing data.
type projectPlanner struct {
	project    string
	containers []container.InspectResponse
	running    []container.Summary    // from all projects
	sources    map[string]mountSource // by the mount source that Docker reports
	desired    swarm.Stack            // the stack that gitswarm will run
	locked     []string               // see compose.Loaded
	node       string                 // gitswarm's ID for this node
	nodeCount  int                    // size of the gitswarm cluster
}

// A mountSource is a host path that containers mount.
type mountSource struct {
	path       string // with symlinks resolved
	hasData    bool   // containers have written to it, or may have
	isFile     bool   // a regular file rather than a directory
	empty      bool
	remote     bool // a network share or plugin volume
	mountPoint bool // a file system is mounted at path
}

// plan returns the containers and directories to migrate, or an error explaining why the project
// cannot be migrated.
func (p projectPlanner) plan() (inventory, error) {
	inv := inventory{replicas: map[string]uint64{}, dirs: map[string]string{}}
	for _, c := range p.containers {
		if isOneOff(c) {
			if c.State.Running {
				return inventory{}, fmt.Errorf("container %s was started by `docker compose run` and cannot be migrated; wait for it to exit", nameOf(c))
			}
			continue
		}
		inv.replicas[nameOf(c)] = replicas(c)
		found, err := p.checkService(c)
		if err != nil {
			return inventory{}, err
		}
		for _, m := range c.Mounts {
			if !found { // the service runs in neither system and keeps its data in Docker
				continue
			}
			name, from, err := p.targetVolume(c, m)
			if err != nil {
				return inventory{}, err
			}
			if isSharedWrite(m, name != "", p.fromRepo(c, m)) && !slices.Contains(inv.writers, nameOf(c)) {
				inv.writers = append(inv.writers, nameOf(c))
			}
			if name == "" {
				continue
			}
			if other := inv.dirs[name]; other != "" && other != from {
				return inventory{}, fmt.Errorf("%s and %s would both map to gitswarm volume %s: %s", other, from, name, manualHint)
			}
			if err := p.checkExclusive(m, from); err != nil {
				return inventory{}, err
			}
			inv.dirs[name] = from
		}
	}
	if !slices.ContainsFunc(p.containers, isRunning) {
		return inventory{}, fmt.Errorf("the project is not running in Docker: all of its containers are stopped. Start it first: docker compose -p %s start", p.project)
	}
	return inv.withExclusive(p.containers, p.sources), nil
}

// checkService reports whether the service of c exists in the gitswarm stack. It returns an error
// if the service would run in only one of the two systems.
func (p projectPlanner) checkService(c container.InspectResponse) (found bool, err error) {
	name := serviceOf(c)
	idx := slices.IndexFunc(p.desired.Services, func(s swarm.Service) bool { return s.Name == name })
	wanted := idx >= 0 && (p.desired.Services[idx].Replicas > 0 || p.desired.Services[idx].Mode == swarm.Global)
	running := slices.ContainsFunc(p.containers, func(c container.InspectResponse) bool { return serviceOf(c) == name && isRunning(c) })
	switch {
	case running && !wanted:
		return false, fmt.Errorf("service %s is running in Docker but would not run in gitswarm; enable its profile with COMPOSE_PROFILES in the stack's .env, or stop it", name)
	case !running && wanted && !runsToCompletion(p.desired, name):
		return false, fmt.Errorf("service %s is not running in Docker, but gitswarm would start it. In the stack's Compose file, set `scale: 0` to keep it stopped, "+
			"or `deploy: {mode: replicated-job}` if it runs to completion, like a database migration", name)
	}
	return idx >= 0, nil
}

// runsToCompletion reports whether the named service is a job or is otherwise expected to exit.
func runsToCompletion(stack swarm.Stack, name string) bool {
	return stack.Awaits(name) || slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return s.Name == name && (s.Mode == swarm.ReplicatedJob || s.Mode == swarm.GlobalJob)
	})
}

// targetVolume returns the gitswarm volume that receives the data of mount m, and the directory to
// copy from. Both are empty if there is nothing to copy.
//
// Mounts are matched by their path in the container, because their sources can differ between the
// two systems. For example, a directory next to the Compose file becomes a volume in gitswarm.
func (p projectPlanner) targetVolume(c container.InspectResponse, m container.MountPoint) (volume, from string, err error) {
	src, to := p.sources[m.Source], p.desiredMount(serviceOf(c), m.Destination)
	switch {
	case to.Kind == swarm.MountVolume && to.Source != "" && src.remote:
		return "", "", fmt.Errorf("volume %s of service %s is a network share or is provided by a plugin: %s", m.Name, serviceOf(c), manualHint)
	case to.Kind == swarm.MountVolume && to.Source != "" && src.mountPoint:
		return "", "", fmt.Errorf("%s is a mount point, so its data could not be swapped back by --back. Mount it by its absolute path in the stack's Compose file so that gitswarm uses it in place", src.path)
	case to.Kind == swarm.MountVolume && to.Source != "":
		root, ok := strings.CutSuffix(src.path, strings.TrimSuffix("/"+to.Subpath, "/"))
		if !ok && m.Type == mount.TypeBind {
			return "", "", fmt.Errorf("%s would map to subpath %s of gitswarm volume %s: %s", src.path, to.Subpath, to.Source, manualHint)
		}
		return to.Source, root, nil
	case to.Kind == swarm.MountBind && (to.Source == m.Source || to.Source == src.path): // both systems use the same host path
		return "", "", p.checkPinned(c, src, to)
	case src.remote && to.Kind != "":
		return "", "", nil
	case !src.hasData || src.empty || to.Kind == swarm.MountTmpfs:
		return "", "", nil
	case src.isFile && p.repoFile(c, m).Name != "":
		return "", "", p.checkWritableFile(c, m)
	case isAnonymous(m) && to.Kind == swarm.MountVolume && volumes.Rebuilt(m.Destination): // populated from the image
		return "", "", nil
	case isAnonymous(m) && (to.Kind == swarm.MountVolume || volumes.Rebuilt(m.Destination)):
		return "", "", fmt.Errorf("service %s has data in %s, in an anonymous volume that gitswarm would not keep. To migrate the data, name the volume in the stack's Compose file: "+
			"volumes: [\"NAME:%[2]s\"], and at the top level volumes: {NAME: {}}. If the data is not needed: tmpfs: [%[2]s]", serviceOf(c), m.Destination)
	case isAnonymous(m):
		return "", "", fmt.Errorf("service %s has data in %s, in a volume that is not in the Compose file. To migrate the data, add it to the service in the stack's Compose file: "+
			"volumes: [%[2]s]. If the data is not needed: tmpfs: [%[2]s]", serviceOf(c), m.Destination)
	}
	return "", "", fmt.Errorf("service %s has data in %s (%s), but the stack's Compose file mounts no volume there, so its data would be missing", serviceOf(c), m.Destination, src.path)
}

// isSharedWrite reports whether a Docker container and a gitswarm container would write to the same
// data through mount m. This is true for a migrated volume. It is also true for a host path that
// both systems mount, even if the path is still empty. It is false for sockets, and for files
// served from the repository, because each system has its own copy of those files.
func isSharedWrite(m container.MountPoint, migrated, fromRepo bool) bool {
	switch {
	case !m.RW:
		return false
	case m.Type == mount.TypeBind:
		return migrated || !fromRepo && !strings.HasSuffix(m.Source, ".sock")
	}
	return migrated || m.Type == mount.TypeVolume && !isAnonymous(m)
}

// fromRepo reports whether gitswarm serves mount m from the repository rather than from the host.
// It is false for a bind mount that both systems share, even if repository files are mounted inside
// it.
func (p projectPlanner) fromRepo(c container.InspectResponse, m container.MountPoint) bool {
	return p.desiredMount(serviceOf(c), m.Destination).Kind != swarm.MountBind && slices.ContainsFunc(p.desired.Services, func(s swarm.Service) bool {
		return s.Name == serviceOf(c) && slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool {
			return (f.Kind == swarm.FileRepo || f.Kind == swarm.FileDirectory) && strings.HasPrefix(f.Target+"/", path.Clean(m.Destination)+"/")
		})
	})
}

// repoFile returns the repository file that replaces the single-file mount m in gitswarm, or the
// zero File.
func (p projectPlanner) repoFile(c container.InspectResponse, m container.MountPoint) swarm.File {
	for _, s := range p.desired.Services {
		for _, f := range s.Task.Files {
			if s.Name == serviceOf(c) && f.Kind == swarm.FileRepo && f.Target == path.Clean(m.Destination) {
				return f
			}
		}
	}
	return swarm.File{}
}

// checkWritableFile rejects a writable single-file mount that would lose data. This happens if the
// file holds data and gitswarm would mount the copy that was made at import time.
func (p projectPlanner) checkWritableFile(c container.InspectResponse, m container.MountPoint) error {
	if !m.RW || !slices.Contains(p.locked, p.repoFile(c, m).Name) {
		return nil
	}
	return fmt.Errorf("service %s may write to the file %s, but gitswarm would mount a copy whose changes are lost. To use the same file in both, mount it by its absolute path "+
		"in the stack's Compose file: volumes: [\"%[2]s:%[3]s\"]. If the service only reads it, add :ro to the mount", serviceOf(c), m.Source, m.Destination)
}

// repoMounts lists the mounts that gitswarm serves from the repository. The list is saved for the
// reverse migration.
func (p projectPlanner) repoMounts() (all []string) {
	for _, c := range p.containers {
		for _, m := range c.Mounts {
			if p.fromRepo(c, m) {
				all = append(all, mountKey(c, m))
			}
		}
	}
	return all
}

func mountKey(c container.InspectResponse, m container.MountPoint) string {
	return nameOf(c) + ":" + m.Destination
}

// isAnonymous reports whether m is an anonymous volume.
func isAnonymous(m container.MountPoint) bool {
	return m.Type == mount.TypeVolume && len(m.Name) == 64 && !strings.ContainsAny(m.Name, "_-.")
}

// desiredMount returns a service's mount at the given container path, as defined in the gitswarm
// stack.
func (p projectPlanner) desiredMount(service, target string) swarm.Mount {
	for _, s := range p.desired.Services {
		for _, m := range s.Task.Mounts {
			if s.Name == service && path.Clean(m.Target) == path.Clean(target) {
				return m
			}
		}
	}
	return swarm.Mount{}
}

// checkPinned rejects a service that keeps data in a host path but could be scheduled on another
// node.
func (p projectPlanner) checkPinned(c container.InspectResponse, src mountSource, to swarm.Mount) error {
	probe := swarm.Service{Task: swarm.TaskSpec{Mounts: []swarm.Mount{to}}}
	if p.nodeCount < 2 || (src.isFile || !src.hasData) && !probe.WritesFolders() {
		return nil
	}
	for _, s := range p.desired.Services {
		if s.Name == serviceOf(c) && !slices.ContainsFunc(s.Constraints, func(rule string) bool {
			return strings.HasPrefix(rule, "node.hostname==") || strings.HasPrefix(rule, "node.id==")
		}) {
			return fmt.Errorf("service %s has data in %s, but gitswarm could start it on another node. Pin it to this node in the stack's Compose file: "+
				"deploy: {placement: {constraints: [node.id == %s]}}", s.Name, to.Source, p.node)
		}
	}
	return nil
}

// checkExclusive rejects a mount whose data is also used by containers outside the project.
func (p projectPlanner) checkExclusive(m container.MountPoint, from string) error {
	for _, c := range p.running {
		if c.Labels[translate.LabelProject] == p.project {
			continue
		}
		for _, other := range c.Mounts {
			if m.Name != "" && other.Name == m.Name || strings.HasPrefix(other.Source+"/", from+"/") {
				return fmt.Errorf("container %s also mounts %s; stop it first", strings.TrimPrefix(strings.Join(c.Names, ", "), "/"), cmp.Or(m.Name, from))
			}
		}
	}
	return nil
}

// resumeProject returns the inventory of a project whose migration has already begun. It fails if
// the Docker containers are gone or have been started again, because the stack could then not be
// returned to Docker.
func (r *record) resumeProject(name string, containers []container.InspectResponse, sources map[string]mountSource) (inventory, error) {
	inv := inventory{replicas: map[string]uint64{}, dirs: r.Project.Folders}
	var mounted []string // mount sources of all containers
	for _, c := range containers {
		if isOneOff(c) {
			continue
		}
		if isRunning(c) && r.Phase == phaseMoved {
			return inventory{}, fmt.Errorf("the project is also running in Docker; stop it first: docker compose -p %s stop", name)
		}
		inv.replicas[nameOf(c)] = replicas(c)
		if _, known := r.Project.Restart[nameOf(c)]; !known {
			r.Project.Restart[nameOf(c)] = c.HostConfig.RestartPolicy
		}
		for _, m := range c.Mounts {
			src := sources[m.Source]
			mounted = append(mounted, src.path+"/")
			migrated := slices.ContainsFunc(slices.Collect(maps.Values(r.Project.Folders)), func(from string) bool { return strings.HasPrefix(src.path+"/", from+"/") })
			if isSharedWrite(m, migrated, slices.Contains(r.Project.Copies, mountKey(c, m))) && !slices.Contains(inv.writers, nameOf(c)) {
				inv.writers = append(inv.writers, nameOf(c))
			}
		}
	}
	for _, recorded := range slices.Sorted(maps.Keys(r.Replicas)) {
		if _, found := inv.replicas[recorded]; !found {
			return inventory{}, fmt.Errorf("Docker container %s no longer exists; recreate it: docker compose -p %s create", recorded, name)
		}
	}
	for _, volume := range slices.Sorted(maps.Keys(r.Project.Folders)) {
		from := r.Project.Folders[volume]
		if r.Phase == phaseMoved && !slices.ContainsFunc(mounted, func(path string) bool { return strings.HasPrefix(path, from+"/") }) {
			return inventory{}, fmt.Errorf("Docker's containers were recreated and no longer mount %s, the source of volume %s: %s", from, volume, manualHint)
		}
	}
	return inv.withExclusive(containers, sources), nil
}
