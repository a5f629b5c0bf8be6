package cutover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/env"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/migrate/docker"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

var stackName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)

// open loads the state of the stack's migration and inspects the stack in Docker and in gitswarm.
func (m *migration) open(ctx context.Context, a *cli.App, back bool) error {
	if !stackName.MatchString(m.stack) {
		return fmt.Errorf("stack names may contain only lower-case letters, digits, - and _, got %q: %s", m.stack, manualHint)
	}
	if os.Geteuid() != 0 {
		return errors.New("this command reads and writes volumes and must be run as root")
	}
	if _, err := os.Stat(filepath.Join(m.dataDir, "place.json")); err != nil {
		return fmt.Errorf("%s is not the data directory of a cluster node; specify it with --data-dir: %w", m.dataDir, err)
	}
	apiClient, err := a.Client()
	if err != nil {
		return err
	}
	var local struct{ Node string }
	if err := apiClient.Get(ctx, "/v1/machine", nil, &local); err != nil {
		return err
	}
	m.node = local.Node
	m.stored, m.storedErr = storedVariables(ctx, apiClient, m.stack)
	if m.hasRecord, err = m.loadRecord(); err != nil {
		return err
	}
	engine, err := docker.Connect(m.dockerHost)
	if err != nil {
		return err
	}
	copied := m.record.volumes()
	if m.origin, err = m.detectOrigin(ctx, engine); err != nil {
		return err
	}
	if m.participant, err = m.newParticipant(ctx); err != nil {
		return err
	}
	if back && m.record.Phase == phaseNone && m.participant == nil || m.participant != nil && m.participant.finished { // the stack never left Docker or is already back
		for _, name := range copied {
			m.volumes = append(m.volumes, newVolume(name, "", m.volumePath(name)))
		}
		return nil
	}
	return m.inspect(ctx)
}

// storedVariables returns a stack's stored variables, or none if this daemon cannot list them: a worker
// never can, and an earlier release lacks the route (404) or its public parameter (422).
func storedVariables(ctx context.Context, client *cli.Client, stack string) (map[string]compose.StoredVariable, error) {
	all, err := env.Stored(ctx, client)
	if failed, ok := errors.AsType[*failure.Failure](err); ok &&
		(failed.Code == control.CodeWorker || failed.Status == http.StatusNotFound || failed.Status == http.StatusUnprocessableEntity) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read stored variables: %w", err)
	}
	stored := map[string]compose.StoredVariable{}
	for name, value := range all[swarm.StackName(stack)] {
		stored[name] = compose.StoredVariable{Value: value, Public: true}
	}
	return stored, nil
}

// inspect records the services and volumes that the stack has in Docker.
func (m *migration) inspect(ctx context.Context) error {
	isNew := m.record.Phase == phaseNone
	found, err := m.origin.inspect(ctx, m.stack, isNew)
	if err != nil {
		return err
	}
	switch {
	case isNew && !slices.ContainsFunc(slices.Collect(maps.Values(found.replicas)), func(n uint64) bool { return n > 0 }):
		return errors.New("the stack is not running in Docker: all of its services have 0 replicas")
	case isNew:
		m.record.Replicas = found.replicas
	case m.record.Phase == phaseStopping: // services added since the interruption must be stopped too
		for name, replicas := range found.replicas {
			if _, known := m.record.Replicas[name]; !known {
				m.record.Replicas[name] = replicas
			}
		}
	}
	m.writers, m.waiting, m.ingressNodes = found.writers, found.waiting, found.nodes
	for _, name := range slices.Sorted(maps.Keys(found.dirs)) {
		m.volumes = append(m.volumes, newVolume(name, found.dirs[name], m.volumePath(name)))
	}
	return nil
}

func (m *migration) stopInDocker(ctx context.Context, services []string) error {
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	return m.origin.stop(ctx, services)
}

// startInDocker restarts the stack in Docker with the recorded replica counts.
func (m *migration) startInDocker(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	return m.origin.start(ctx, m.record.Replicas)
}

// prepare deploys the stack to gitswarm without replicas, creates its volumes on this node and
// pulls its images, so that anything missing is detected before any downtime.
func (m *migration) prepare(ctx context.Context) error {
	nodes, err := m.nodes(ctx)
	if err != nil {
		return err
	}
	m.warnNonMembers(nodes)
	desired, err := m.loadStack(ctx, nil)
	if err != nil {
		return err
	}
	if err := checkNotBuilt(desired); err != nil {
		return err
	}
	if err := checkMountsAll(desired, m.allVolumes()); err != nil {
		return err
	}
	if m.record.Project == nil { // Compose projects get a more precise check in inspect
		if err := checkPlacement(desired, m.allVolumes(), nodes, m.node); err != nil {
			return err
		}
	}
	running, err := m.tasks(ctx)
	if err != nil {
		return err
	}
	if len(running) > 0 && !m.record.Partial { // with a partial copy, the tasks are waiting for the remaining data
		return fmt.Errorf("a stack with this name is already running in gitswarm: %s", namesOf(running))
	}
	if err := m.watermark.checkOverwrite(m.volumes); err != nil {
		return err
	}
	return m.provision(ctx, desired)
}

// allVolumes returns every volume to migrate. Volumes on other nodes have only their name set.
func (m *migration) allVolumes() []volume {
	all := slices.Clone(m.volumes)
	for _, name := range slices.Sorted(maps.Keys(m.record.Away)) {
		all = append(all, volume{name: name})
	}
	return all
}

// provision creates the stack's volumes and pulls each service's image by starting a one-off
// container from it.
func (m *migration) provision(ctx context.Context, desired swarm.Stack) error {
	if err := m.createVolumes(ctx); err != nil {
		return err
	}
	m.printf("registering the stack with gitswarm and pulling its images")
	if err := m.begin(ctx); err != nil {
		return err
	}
	for _, service := range desired.Services {
		name := m.stack + "/" + service.Name
		if _, err := m.run(ctx, "run", "-T", "--timeout", pullTimeout.String(), "--entrypoint", "true", name); err != nil && !containerCreated(err) {
			return fmt.Errorf("pull the image of %s: %w", name, err)
		}
	}
	return nil
}

// pullTimeout limits the image pull for one service. It can be generous because the stack is still
// running in Docker.
const pullTimeout = time.Hour

// containerCreated reports whether a failed `gitswarm run` created its container. If it did, the
// pull succeeded, and the run failed only because the image lacks the command.
func containerCreated(err error) bool {
	failed, ok := errors.AsType[*RunError](err)
	return ok && failed.exited() || causeOf(err).code == control.CodeExec
}

// loadStack loads the stack that gitswarm will run.
func (m *migration) loadStack(ctx context.Context, profiles []string) (swarm.Stack, error) {
	loaded, err := m.load(ctx, m.dir, profiles)
	return loaded.Stack, err
}

// load loads the stack from dir, which contains one subdirectory per stack.
func (m *migration) load(ctx context.Context, dir string, profiles []string) (compose.Loaded, error) {
	project := compose.Project{Profiles: profiles}
	for _, v := range m.allVolumes() { // the cluster has them before it loads the stack
		project.Volumes = append(project.Volumes, v.name)
	}
	return m.loadProject(ctx, dir, project)
}

func (m *migration) loadProject(ctx context.Context, dir string, project compose.Project) (compose.Loaded, error) {
	if _, err := os.Stat(filepath.Join(dir, translate.StackDir(m.stack), translate.ComposeFile)); err != nil {
		return compose.Loaded{}, fmt.Errorf("stack not found in %s; generate it with `gitswarm import swarm FOLDER` or `gitswarm import compose FOLDER`: %w", dir, err)
	}
	project.Name, project.Dir = m.stack, translate.StackDir(m.stack)
	loaded, err := compose.Load(ctx, compose.Limits{}, compose.FromDir(dir), project)
	if err != nil && len(m.stored) > 0 { // not at first, because a default is closer to a secret value than its stand-in
		project.Stored = m.stored
		loaded, err = compose.Load(ctx, compose.Limits{}, compose.FromDir(dir), project)
	}
	if err != nil {
		return compose.Loaded{}, fmt.Errorf("load the stack from %s: %w", dir, errors.Join(err, m.storedErr))
	}
	return loaded, nil
}

// nodes lists the nodes of the gitswarm cluster.
func (m *migration) nodes(ctx context.Context) (all []status.Node, err error) {
	out, err := m.run(ctx, "node", "ls", "-o", "json")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, fmt.Errorf("parse the node list: %w", err)
	}
	return all, nil
}

// warnNonMembers warns about Swarm nodes that are not in the gitswarm cluster and will therefore
// stop serving the stack's published ports.
func (m *migration) warnNonMembers(nodes []status.Node) {
	var others []string
	for address, hostname := range m.ingressNodes {
		if !slices.ContainsFunc(nodes, func(n status.Node) bool {
			host, _, err := net.SplitHostPort(n.Address)
			if err != nil { // no port
				host = n.Address
			}
			return n.Hostname == hostname || host != "" && host == address
		}) {
			others = append(others, hostname)
		}
	}
	if slices.Sort(others); len(others) > 0 {
		m.printf("These Swarm nodes are not in the cluster and will stop serving the stack's published ports: %s", strings.Join(others, ", "))
	}
}

func (m *migration) createVolumes(ctx context.Context) error {
	existing, err := m.listVolumes(ctx)
	if err != nil {
		return err
	}
	for _, v := range m.volumes {
		id, found := m.stack+"/"+v.name, false
		for _, known := range existing {
			if known.ID == id && known.Node != m.node {
				return fmt.Errorf("volume %s already exists in gitswarm on node %s; delete it with `gitswarm volume rm %s`", id, known.Hostname, id)
			}
			found = found || known.ID == id
		}
		if found {
			continue
		}
		if _, err := m.run(ctx, "volume", "create", id, "--node", m.node); err != nil {
			return err
		}
	}
	return nil
}

// listVolumes lists gitswarm's volumes, excluding dropped ones and stale copies left behind by a
// volume move.
func (m *migration) listVolumes(ctx context.Context) ([]status.Volume, error) {
	out, err := m.run(ctx, "volume", "ls", "-o", "json")
	if err != nil {
		return nil, err
	}
	var all []status.Volume
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, fmt.Errorf("parse the volume list: %w", err)
	}
	return slices.DeleteFunc(all, func(v status.Volume) bool {
		return v.Dropped != nil || v.Move != nil && v.Move.Ended != nil && v.Move.Problem == ""
	}), nil
}

// fetchVolumes moves back to this node any volumes that gitswarm has moved to other nodes since the
// migration.
func (m *migration) fetchVolumes(ctx context.Context) error {
	for {
		existing, err := m.listVolumes(ctx)
		if err != nil {
			return err
		}
		err = checkAllOnNode(m.node, existing, m.stack, m.volumes)
		away, moved := errors.AsType[*remoteVolumeError](err)
		if !moved {
			return err
		}
		m.printf("%s; moving it back to this node", away)
		if err := m.fetchVolume(ctx, away.volume); err != nil {
			return fmt.Errorf("%w; move it to this node, then run the command again: %w", away, err)
		}
	}
}

// fetchVolume moves a volume back to this node. The earlier move left a stale copy here, so
// fetchVolume retries while gitswarm is still removing that copy.
func (m *migration) fetchVolume(ctx context.Context, volume string) error {
	for deadline := time.Now().Add(m.timeout); ; {
		_, err := m.run(ctx, "volume", "move", volume, m.node)
		if err == nil || causeOf(err).code != control.CodeStaleCopy || time.Now().After(deadline) || sleep.For(ctx, time.Second) != nil {
			return err
		}
	}
}

// tasks lists the stack's live tasks in gitswarm.
func (m *migration) tasks(ctx context.Context) (found []status.Task, err error) {
	out, err := m.run(ctx, "ps", "-o", "json")
	if err != nil {
		return nil, err
	}
	var all []status.Task
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		return nil, fmt.Errorf("parse the task list: %w", err)
	}
	for _, task := range all {
		var state swarm.TaskState
		if err := state.UnmarshalText([]byte(task.State)); err != nil {
			return nil, fmt.Errorf("parse the state of task %s: %w", task.ID, err)
		}
		if strings.HasPrefix(task.ID, m.stack+"/") && state.Live() { // the last finished task of a cron job is listed too
			found = append(found, task)
		}
	}
	return found, nil
}

func namesOf(tasks []status.Task) string {
	var ids []string
	for _, task := range tasks {
		ids = append(ids, task.ID)
	}
	return strings.Join(ids, ", ")
}

// maxApplyRetries limits how often apply retries, for example after a conflict with a concurrent
// apply.
const maxApplyRetries = 10

// Flags for apply. fromDocker declares that Docker also holds the stack's ports. untilHealthy waits
// for the rollout. The other two replace the default reason, which states that the stack is
// migrating to gitswarm.
const (
	fromDocker   = "--from-docker"
	untilHealthy = "--wait"
	inDocker     = "--reason=" + swarm.InDocker // no migration is in progress
	toDocker     = "--reason=" + swarm.ToDocker // new connections go to Docker
)

// apply deploys the stack from dir to gitswarm. Plans that need approval are approved
// automatically, since the operator has explicitly requested the migration.
func (m *migration) apply(ctx context.Context, dir string, flags ...string) error {
	args := append([]string{"apply", dir, "--stack", m.stack, "--timeout", m.timeout.Round(time.Second).String()}, flags...)
	if !slices.Contains(flags, inDocker) && !slices.Contains(flags, toDocker) {
		args = append(args, "--reason", "it moves from Docker")
	}
	if m.source != "" {
		args = append(args, "--source", m.source)
	}
	_, err := m.run(ctx, args...)
	for retries := 0; err != nil && retries < maxApplyRetries && ctx.Err() == nil; retries++ {
		switch cause := causeOf(err); cause.code {
		case control.CodeNotApproved:
			_, err = m.run(ctx, append(args[:len(args):len(args)], "--approve", cause.plan)...)
		case control.CodeConcurrent: // another stack is being migrated concurrently
			_, err = m.run(ctx, args...)
		default:
			retries = maxApplyRetries
		}
	}
	if err != nil {
		return fmt.Errorf("apply the stack in gitswarm: %w", err)
	}
	return nil
}
