package cutover

import (
	"context"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// start scales the services back up. Services with volumes are permanently pinned to the node that
// holds them.
func (e *swarmEngine) start(ctx context.Context, replicas map[string]uint64) error {
	for _, name := range slices.Sorted(maps.Keys(e.pins)) {
		e.printf("adding the constraint node.id==%[2]s to Docker service %[1]s, whose volumes are on that node", name, e.pins[name])
	}
	global := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		service, err := e.scale(ctx, name, replicas[name], true)
		if err != nil {
			return err
		}
		global[name] = service.Spec.Mode.Global != nil
	}
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		if err := e.await(ctx, name, func(tasks []swarm.Task) bool {
			running := slices.DeleteFunc(slices.Clone(tasks), func(t swarm.Task) bool { return !isStarted(t) })
			if global[name] && len(activeTasks(tasks)) > 0 { // the Swarm may have fewer nodes now
				return len(activeTasks(running)) == len(activeTasks(tasks))
			}
			return uint64(len(running)) >= replicas[name]
		}); err != nil {
			return err
		}
	}
	return nil
}

// stop scales the services to zero and blocks until their containers have exited.
func (e *swarmEngine) stop(ctx context.Context, services []string) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, name := range services {
		g.Go(func() error {
			procs, err := e.processes(ctx, name)
			if err != nil {
				return err
			}
			service, err := e.scale(ctx, name, 0, false)
			if err != nil {
				return err
			}
			exited := map[string]bool{}
			if slices.ContainsFunc(service.Spec.TaskTemplate.ContainerSpec.Mounts, isSharedWriteMount) {
				e.done("scaled down in Swarm")
				for _, p := range procs {
					if err := e.stopContainer(ctx, service, p); err != nil {
						return err
					}
					exited[p.container] = true
				}
			}
			return e.await(ctx, name, func(tasks []swarm.Task) bool {
				return !slices.ContainsFunc(tasks, func(t swarm.Task) bool {
					stopping := t.DesiredState == swarm.TaskStateShutdown || t.DesiredState == swarm.TaskStateRemove
					return !isFinished(t) && (!stopping || !exited[containerOf(t)])
				})
			})
		})
	}
	return g.Wait()
}

func containerOf(t swarm.Task) string {
	if t.Status.ContainerStatus == nil {
		return ""
	}
	return t.Status.ContainerStatus.ContainerID
}

// processes returns the main processes of a service's containers on this node.
func (e *swarmEngine) processes(ctx context.Context, name string) (all []process, err error) {
	tasks, err := e.tasks(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, task := range tasks {
		id := containerOf(task)
		if isFinished(task) || task.NodeID != e.node || id == "" {
			continue
		}
		found, err := e.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		if err != nil {
			return nil, fmt.Errorf("inspect a container of Docker service %s: %w", name, err)
		}
		all = append(all, processOf(found.Container))
	}
	return all, nil
}

// stopContainer stops a container of a scaled-down service, and returns as soon as its process has
// exited. Leaving this to Swarm would lengthen the downtime. Swarm first notifies the other nodes
// and waits 2s, while the container is already unreachable. Docker's cleanup then takes even
// longer.
func (e *swarmEngine) stopContainer(ctx context.Context, service swarm.Service, p process) error {
	grace := 10 * time.Second
	if set := service.Spec.TaskTemplate.ContainerSpec.StopGracePeriod; set != nil {
		grace = *set
	}
	seconds := int(grace.Round(time.Second) / time.Second)
	stopped := make(chan error, 1)
	go func() { // continues after Ctrl-C, since the next container would use the same files
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace+killTimeout)
		defer cancel()
		_, err := e.ContainerStop(ctx, p.container, client.ContainerStopOptions{Timeout: &seconds})
		stopped <- err
	}()
	for p.pid == 0 || isAlive(p.pid) {
		select {
		case err := <-stopped:
			if err != nil && !errdefs.IsNotFound(err) {
				return fmt.Errorf("stop a container of Docker service %s: %w", service.Spec.Name, err)
			}
			return nil
		case <-time.After(exitPollInterval):
		}
	}
	return nil
}

// killTimeout is how long Docker can take to kill a process after its grace period has expired.
const killTimeout = time.Minute

// exitPollInterval is how often a stopping process is polled.
const exitPollInterval = 5 * time.Millisecond

// isAlive reports whether a container's init process is still running. Once it is gone or a zombie,
// the kernel has already killed all other processes in the container.
func isAlive(pid int) bool {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, state, _ := strings.Cut(string(text), ") ")
	return err == nil && !strings.HasPrefix(state, "Z") && !strings.HasPrefix(state, "X")
}

// scale sets a service's replica count and returns the service as it was before. A global service
// has no replica count, so the run argument selects whether it runs on all of its nodes or on none.
func (e *swarmEngine) scale(ctx context.Context, name string, replicas uint64, run bool) (swarm.Service, error) {
	return e.updateService(ctx, name, func(spec *swarm.ServiceSpec) {
		if spec.Mode.Global != nil {
			spec.TaskTemplate.Placement = setConstraint(spec.TaskTemplate.Placement, translate.UnsatisfiableConstraint, !run)
		} else {
			*spec = scaled(*spec, replicas, e.pins[name])
		}
	})
}

// updateService applies mutate to a service's spec and returns the service as it was before. It
// retries if the service was modified concurrently.
func (e *swarmEngine) updateService(ctx context.Context, name string, mutate func(*swarm.ServiceSpec)) (swarm.Service, error) {
	for lastVersion := uint64(0); ; {
		found, err := retry(ctx, func(ctx context.Context) (client.ServiceInspectResult, error) {
			return e.ServiceInspect(ctx, name, client.ServiceInspectOptions{})
		})
		if err != nil {
			return swarm.Service{}, fmt.Errorf("inspect Docker service %s: %w", name, err)
		}
		spec := found.Service.Spec
		mutate(&spec)
		if reflect.DeepEqual(spec, found.Service.Spec) {
			return found.Service, nil
		}
		_, err = e.ServiceUpdate(ctx, found.Service.ID, client.ServiceUpdateOptions{Version: found.Service.Version, Spec: spec})
		if err == nil {
			return found.Service, nil
		}
		if lastVersion == found.Service.Version.Index { // the version is unchanged, so this was not a conflict
			return swarm.Service{}, fmt.Errorf("update Docker service %s: %w", name, err)
		}
		lastVersion = found.Service.Version.Index
	}
}

// await blocks until the service's tasks satisfy the given condition. It ignores tasks on nodes
// that are down.
func (e *swarmEngine) await(ctx context.Context, name string, done func([]swarm.Task) bool) error {
	for {
		tasks, err := e.tasks(ctx, name)
		if err != nil {
			return err
		}
		nodes, err := retry(ctx, func(ctx context.Context) (client.NodeListResult, error) {
			return e.NodeList(ctx, client.NodeListOptions{})
		})
		if err != nil {
			return fmt.Errorf("list Swarm nodes: %w", err)
		}
		tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { // Swarm reports tasks on a dead node as running for a day
			return slices.ContainsFunc(nodes.Items, func(n swarm.Node) bool { return n.ID == t.NodeID && n.Status.State == swarm.NodeStateDown })
		})
		if done(tasks) {
			return nil
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for Docker service %s: %w", name, err)
		}
	}
}
