package dockerapi

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// containerRoutes shows the replicas on all nodes as containers, for tools that have no Swarm mode.
func (s *Server) containerRoutes() {
	s.get("/containers/json", minVersion, func(r *request) (any, error) {
		if !r.seesContainers() {
			return []any{}, nil
		}
		return s.onManager(s.listContainers)(r)
	})
	s.get("/containers/{name}/{rest...}", minVersion, func(r *request) (any, error) {
		if !r.seesContainers() {
			return nil, noSuchContainer(r)
		}
		return s.onManager(s.readContainer)(r)
	})
}

// seesContainers is false for the callers that released versions served: the node's socket, and
// containers that they created. A Traefik among those would suddenly publish every container.
func (r *request) seesContainers() bool {
	_, ok := r.Context().Value(serviceKey{}).(swarm.ServiceID)
	return ok
}

func noSuchContainer(r *request) error {
	return httpErrorf(http.StatusNotFound, "No such container: %s", r.PathValue("name"))
}

// routingLabels returns translate.RoutingLabels for each service of a stack, by name. The labels of a
// service that uses secret values are in the secret part of its spec. If that cannot be read, the
// service is left out.
func (c *contentLoader) routingLabels(stack *swarm.Stack) map[string]map[string]string {
	if stack == nil {
		return nil
	}
	all := make(map[string]map[string]string, len(stack.Services))
	for _, service := range stack.Services {
		labels := translate.RoutingLabels(service.Task.Labels)
		if digest, sealed := secretspec.Ref(&service.Task); sealed && len(labels) > 0 {
			var spec swarm.TaskSpec
			if secret, err := c.blobs.Get(c.ctx, digest); err != nil || secretspec.Join(&spec, secret) != nil {
				c.failed = true
				continue
			}
			labels = translate.RoutingLabels(spec.Labels)
		}
		all[service.Name] = labels
	}
	return all
}

// containersOf returns the replicas that have a container. Like matchTask, it omits one-off tasks.
func containersOf(stacks []*cachedStack) (list []translate.Container) {
	for _, stack := range stacks {
		for _, task := range stack.tasks {
			name := strings.TrimPrefix(task.value.Service, string(stack.name)+"_")
			routing, known := stack.routing[name]
			if c := (translate.Container{Task: task.value, Routing: routing}); known && !task.value.Run && c.State() != "" {
				c.Service, _ = stack.content.Service(name)
				list = append(list, c)
			}
		}
	}
	return list
}

func (s *Server) listContainers(r *request) (any, error) {
	f := r.filters
	if err := f.validateKeys("id", "name", "label", "status", "health", "network"); err != nil {
		return nil, err
	}
	all, err := r.boolParam("all")
	if err != nil {
		return nil, err
	}
	list, now := []container.Summary{}, time.Now()
	for _, c := range containersOf(s.stacks(r)) {
		summary := c.Summary(now)
		attached := len(f["network"]) == 0
		for name, endpoint := range summary.NetworkSettings.Networks {
			attached = attached || f.exact("network", name) || f.prefix("network", endpoint.NetworkID)
		}
		if (all || len(f["status"]) > 0 || summary.State == container.StateRunning) && attached && f.prefix("id", summary.ID) &&
			(f.matches("name", c.Task.Name) || f.matches("name", summary.Names[0])) && f.labels("label", summary.Labels) &&
			f.exact("status", string(summary.State)) && f.exact("health", string(c.Health())) {
			list = append(list, summary)
		}
	}
	return list, nil
}

func (s *Server) readContainer(r *request) (any, error) {
	c, err := find("container", r.PathValue("name"), containersOf(s.stacks(r)),
		translate.Container.ID, func(c translate.Container) string { return c.Task.Name })
	if failed, ok := errors.AsType[*httpError](err); ok && failed.status == http.StatusNotFound {
		return nil, noSuchContainer(r)
	} else if err != nil {
		return nil, err
	}
	switch what := r.PathValue("rest"); what {
	case "json":
		return c.Inspect(), nil
	case "logs":
		if err := r.authorizeLogs(swarm.ServiceID(c.Task.Of).Stack()); err != nil {
			return nil, err
		}
		return s.logs(r, string(c.Task.Of), c.Task.Spec.ContainerSpec.TTY)
	default:
		return nil, httpErrorf(http.StatusNotImplemented,
			"%s is not available: gitswarm's Docker API can only list and inspect containers, and read their logs", what)
	}
}

// containerEvents returns the events that describe the changes of containers between two snapshots.
func containerEvents(before, after snapshot, now time.Time) (list []events.Message) {
	emit := func(c translate.Container, action events.Action) {
		attributes := c.Labels()
		attributes["name"], attributes["image"] = c.Task.Name, c.Task.Spec.ContainerSpec.Image
		event := newEvent(events.ContainerEventType, action, c.ID(), now, attributes)
		event.Scope = "local"
		list = append(list, event)
	}
	running := func(c translate.Container) bool { return c.State() == container.StateRunning }
	oldStacks, nextStacks := changedStacks(before.stacks, after.stacks)
	previous := map[string]translate.Container{}
	for _, c := range containersOf(oldStacks) {
		previous[c.ID()] = c
	}
	for _, c := range containersOf(nextStacks) {
		old, existed := previous[c.ID()]
		delete(previous, c.ID())
		if !existed {
			emit(c, events.ActionCreate)
		}
		if running(c) && !running(old) {
			emit(c, events.ActionStart)
		}
		if running(old) && !running(c) {
			emit(c, events.ActionDie)
		}
		// Traefik reads the labels again on a health event.
		if running(c) && (c.Health() != old.Health() || !maps.Equal(c.Routing, old.Routing)) {
			emit(c, events.ActionHealthStatus+": "+events.Action(c.Health()))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(previous)) {
		if running(previous[id]) {
			emit(previous[id], events.ActionDie)
		}
		emit(previous[id], events.ActionDestroy)
	}
	return list
}
