package cutover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	dockervolume "github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/migrate/docker"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A projectEngine is a Docker engine that runs a Compose project. It stops and starts containers
// but never removes them, since that would also remove their anonymous volumes.
type projectEngine struct {
	*client.Client
	node       string // gitswarm's ID for this node
	record     *record
	desired    func(ctx context.Context) (compose.Loaded, error) // loads the stack that gitswarm will run
	countNodes func(ctx context.Context) (int, error)            // size of the gitswarm cluster
}

// project is the saved state needed to restart a Compose project in Docker.
type project struct {
	Restart map[string]container.RestartPolicy `json:"restart"`          // by container name
	Folders map[string]string                  `json:"folders"`          // data directory of each volume, by its name in the Compose file
	Copies  []string                           `json:"copies,omitempty"` // CONTAINER:PATH of mounts that gitswarm serves from the repository
	Unmet   []string                           `json:"unmet,omitempty"`  // dependency conditions that were unmet when the migration began
}

// detectOrigin determines whether the stack runs in a Swarm or as a Compose project on this host.
// For a migration that has already begun, it returns the system that the stack came from.
func (m *migration) detectOrigin(ctx context.Context, engine *client.Client) (origin, error) {
	asSwarm := &swarmEngine{Client: engine, record: &m.record, printf: m.printf, done: m.steps.done}
	asProject := &projectEngine{
		Client: engine, node: m.node, record: &m.record, countNodes: m.countNodes,
		desired: func(ctx context.Context) (compose.Loaded, error) {
			return m.loadProject(ctx, m.dir, compose.Project{NameVolumes: true}) // Docker's data is copied into named volumes
		},
	}
	if m.record.Phase != phaseNone {
		if m.record.Project != nil {
			return asProject, nil
		}
		return asSwarm, nil
	}
	m.record.Project = nil // left over from an earlier migration
	containers, err := asProject.containers(ctx, m.stack)
	if err != nil {
		return nil, err
	}
	info, err := engine.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, fmt.Errorf("get Swarm status from Docker: %w", err)
	}
	if !info.Info.Swarm.ControlAvailable {
		if len(containers) == 0 && !m.record.Partial { // with a partial copy, --back still has to clean up
			return nil, errors.New("no Compose project with this name on this host, and the host is not a Swarm manager; to migrate a Swarm stack, make it a manager with `docker node promote`")
		}
		return asProject, nil
	}
	services, err := engine.ServiceList(ctx, client.ServiceListOptions{Filters: make(client.Filters).Add("label", labelStack+"="+m.stack)})
	switch {
	case err != nil:
		return nil, fmt.Errorf("list Docker services: %w", err)
	case len(containers) > 0 && len(services.Items) == 0:
		return asProject, nil
	case slices.ContainsFunc(containers, isRunning):
		return nil, errors.New("Docker has both a stack and a Compose project with this name; stop the project or remove the stack, leaving the one to migrate")
	}
	return asSwarm, nil
}

// countNodes returns the number of nodes in the gitswarm cluster.
func (m *migration) countNodes(ctx context.Context) (int, error) {
	all, err := m.nodes(ctx)
	return len(all), err
}

// containers returns the project's containers, including one-off containers created by `docker
// compose run`.
func (e *projectEngine) containers(ctx context.Context, name string) (all []container.InspectResponse, err error) {
	list, err := e.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: make(client.Filters).Add("label", translate.LabelProject+"="+name)})
	if err != nil {
		return nil, fmt.Errorf("list Docker containers: %w", err)
	}
	for _, item := range list.Items {
		c, err := e.ContainerInspect(ctx, item.ID, client.ContainerInspectOptions{})
		if err != nil {
			return nil, fmt.Errorf("inspect Docker container %s: %w", strings.Join(item.Names, ", "), err)
		}
		all = append(all, c.Container)
	}
	slices.SortFunc(all, func(a, b container.InspectResponse) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func (e *projectEngine) inspect(ctx context.Context, name string, isNew bool) (inventory, error) {
	containers, err := e.containers(ctx, name)
	if err != nil {
		return inventory{}, err
	}
	volumes, err := e.VolumeList(ctx, client.VolumeListOptions{})
	if err != nil {
		return inventory{}, fmt.Errorf("list Docker volumes: %w", err)
	}
	found := projectPlanner{project: name, containers: containers, sources: map[string]mountSource{}, node: e.node}
	for _, c := range containers {
		for _, m := range c.Mounts {
			found.sources[m.Source] = inspectMount(m, c.Created, volumes.Items)
		}
	}
	if !isNew {
		return e.record.resumeProject(name, containers, found.sources)
	}
	running, err := e.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return inventory{}, fmt.Errorf("list Docker containers: %w", err)
	}
	found.running = running.Items
	desired, err := e.desired(ctx)
	if err != nil {
		return inventory{}, err
	}
	found.desired, found.locked = desired.Stack, desired.Locked
	found.markModifiedFiles(desired.Contents)
	if found.nodeCount, err = e.countNodes(ctx); err != nil {
		return inventory{}, err
	}
	all, err := found.plan()
	if err != nil {
		return inventory{}, err
	}
	e.record.Project = &project{Restart: map[string]container.RestartPolicy{}, Folders: all.dirs, Copies: found.repoMounts(), Unmet: unmetConditions(containers)}
	for _, c := range containers {
		e.record.Project.Restart[nameOf(c)] = c.HostConfig.RestartPolicy
	}
	return all, nil
}

// inspectMount examines the host path behind a container's mount.
func inspectMount(m container.MountPoint, created string, volumes []dockervolume.Volume) mountSource {
	found := mountSource{path: m.Source}
	if idx := slices.IndexFunc(volumes, func(v dockervolume.Volume) bool { return m.Type == mount.TypeVolume && v.Name == m.Name }); idx >= 0 {
		options := volumes[idx].Options
		if found.remote = volumes[idx].Driver != "local" || len(options) > 0; strings.Contains(options["o"], "bind") {
			found.path, found.remote = options["device"], false
		}
	}
	if real, err := filepath.EvalSymlinks(found.path); err == nil {
		found.path = real
	}
	files, err := os.ReadDir(found.path)
	found.empty = err == nil && len(files) == 0
	if info, err := os.Stat(found.path); err == nil {
		found.isFile = info.Mode().IsRegular()
	}
	switch {
	case m.Type == mount.TypeVolume:
		found.hasData = !found.empty
	case m.Type == mount.TypeBind && m.RW:
		found.hasData = docker.HoldsData(found.path, created) || found.isFile && docker.IsWritten(found.path, created)
	}
	found.mountPoint = isMountPoint(found.path)
	return found
}

// markModifiedFiles compares each mounted file with its version in the repository. A file that
// differs is marked as holding data.
func (p projectPlanner) markModifiedFiles(repository map[string][]byte) {
	for _, c := range p.containers {
		for _, m := range c.Mounts {
			source, repoFile := p.sources[m.Source], p.repoFile(c, m)
			if !source.isFile || source.hasData || repoFile.Name == "" {
				continue
			}
			data, err := os.ReadFile(source.path)
			source.hasData = err != nil || !bytes.Equal(data, repository[string(repoFile.Content)])
			p.sources[m.Source] = source
		}
	}
}

// isMountPoint reports whether path is a mount point, which cannot be renamed.
func isMountPoint(path string) bool {
	var self, parent syscall.Stat_t
	return syscall.Stat(path, &self) == nil && syscall.Stat(filepath.Dir(path), &parent) == nil && self.Dev != parent.Dev
}

// stop stops the containers in reverse dependency order. It first disables their restart policies
// so that a restart of the Docker daemon does not bring them back; start restores the policies.
func (e *projectEngine) stop(ctx context.Context, names []string) error {
	containers, err := e.inspectContainers(ctx, names)
	if err != nil {
		return err
	}
	for _, c := range containers {
		if err := e.setRestartPolicy(ctx, c, container.RestartPolicy{Name: container.RestartPolicyDisabled}); err != nil {
			return err
		}
	}
	for _, group := range slices.Backward(startOrder(containers)) {
		var g errgroup.Group
		for _, c := range group {
			g.Go(func() error {
				if _, err := e.ContainerStop(ctx, c.ID, client.ContainerStopOptions{}); err != nil {
					return fmt.Errorf("stop Docker container %s: %w", nameOf(c), err)
				}
				return nil
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// start restarts the containers that were running before the migration. Like `docker compose
// start`, it starts them in dependency order. It does not wait for a dependency condition that was
// already unmet when the migration began, because the container was running without it.
func (e *projectEngine) start(ctx context.Context, replicas map[string]uint64) error {
	containers, err := e.inspectContainers(ctx, slices.Collect(maps.Keys(replicas)))
	if err != nil {
		return err
	}
	for _, c := range containers {
		if policy, known := e.record.Project.Restart[nameOf(c)]; known {
			if err := e.setRestartPolicy(ctx, c, policy); err != nil {
				return err
			}
		}
	}
	containers = slices.DeleteFunc(containers, func(c container.InspectResponse) bool { return replicas[nameOf(c)] == 0 })
	for _, group := range startOrder(containers) {
		for _, c := range group {
			for _, dep := range containers {
				condition := conditions(c)[serviceOf(dep)]
				if slices.Contains(e.record.Project.Unmet, conditionKey(dep, condition)) {
					continue
				}
				if err := e.await(ctx, dep, condition); err != nil {
					return err
				}
			}
			if err := e.startContainer(ctx, c); err != nil {
				return err
			}
		}
	}
	return nil
}

// portReleaseTimeout is how long gitswarm can take to release a port after its containers have
// exited.
const portReleaseTimeout = 10 * time.Second

// startContainer starts a container, retrying because its ports may still be in use.
func (e *projectEngine) startContainer(ctx context.Context, c container.InspectResponse) error {
	ctx, cancel := context.WithTimeout(ctx, portReleaseTimeout)
	defer cancel()
	for {
		_, err := e.ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 10*pollInterval) != nil {
			return fmt.Errorf("start Docker container %s: %w", nameOf(c), err)
		}
	}
}

// await blocks until c meets a dependency condition. It also returns if Docker marks c unhealthy,
// because the dependent container was running before and must be restarted regardless.
func (e *projectEngine) await(ctx context.Context, c container.InspectResponse, condition string) error {
	for {
		resp, err := e.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return fmt.Errorf("inspect Docker container %s: %w", nameOf(c), err)
		}
		if state := resp.Container.State; meets(state, condition) || condition == serviceHealthy && state.Health != nil && state.Health.Status == container.Unhealthy {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for Docker container %s: %s: %w", nameOf(c), condition, err)
		}
	}
}

func (e *projectEngine) setRestartPolicy(ctx context.Context, c container.InspectResponse, policy container.RestartPolicy) error {
	if c.HostConfig.RestartPolicy == policy {
		return nil
	}
	if _, err := e.ContainerUpdate(ctx, c.ID, client.ContainerUpdateOptions{RestartPolicy: &policy}); err != nil {
		return fmt.Errorf("set the restart policy of container %s: %w", nameOf(c), err)
	}
	return nil
}

// inspectContainers returns the containers with the given names.
func (e *projectEngine) inspectContainers(ctx context.Context, names []string) (all []container.InspectResponse, err error) {
	slices.Sort(names)
	for _, name := range names {
		c, err := e.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
		if err != nil {
			return nil, fmt.Errorf("inspect Docker container %s: %w", name, err)
		}
		all = append(all, c.Container)
	}
	return all, nil
}
