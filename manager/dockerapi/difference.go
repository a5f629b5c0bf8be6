package dockerapi

import (
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/events"
	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

// thing is something that events are about.
type thing[T any] struct {
	id, name string
	value    T
}

// difference tells what happened between two moments.
func difference(before, after moment, now time.Time) []events.Message {
	old, next := changedPages(before.pages, after.pages)
	files := func(kind swarm.FileKind, at moment) []thing[bool] { // of all pages: stacks share external ones
		return each(allFiles(kind, at.given, at.pages), func(f file) thing[bool] { return thing[bool]{id: f.id, name: f.about.Name} })
	}
	never := func(_, _ bool) map[string]string { return nil }
	networkOf := func(n swarm.AllocatedNetwork) thing[bool] {
		shown := translate.Network(n, nil, time.Time{})
		return thing[bool]{id: shown.ID, name: shown.Name}
	}
	nodeOf := func(n swarm.Node) thing[swarm.Node] {
		return thing[swarm.Node]{translate.NodeID(n.ID), n.Description.Hostname, n}
	}
	serviceOf := func(s docker.Service) thing[docker.Service] { return thing[docker.Service]{s.ID, s.Spec.Name, s} }

	return slices.Concat(
		compare(events.NodeEventType, now, each(before.nodes, nodeOf), each(after.nodes, nodeOf), nodeChange),
		compare(events.NetworkEventType, now, each(before.networks, networkOf), each(after.networks, networkOf), never),
		compare(events.SecretEventType, now, files(swarm.FileSecret, before), files(swarm.FileSecret, after), never),
		compare(events.ConfigEventType, now, files(swarm.FileConfig, before), files(swarm.FileConfig, after), never),
		compare(events.ServiceEventType, now, each(values(old, services), serviceOf), each(values(next, services), serviceOf), serviceChange),
	)
}

// changedPages leaves out the stacks that are as they were.
func changedPages(before, after []*page) (old, next []*page) {
	without := func(list, others []*page) []*page {
		there := make(map[*page]bool, len(others))
		for _, each := range others {
			there[each] = true
		}
		return slices.DeleteFunc(slices.Clone(list), func(p *page) bool { return there[p] })
	}
	return without(before, after), without(after, before)
}

func values[T any](pages []*page, of func(*page) []*entry[T]) []T {
	var list []T
	for _, each := range all(pages, of) {
		list = append(list, each.value)
	}
	return list
}

func each[T, V any](list []T, as func(T) thing[V]) []thing[V] {
	things := make([]thing[V], 0, len(list))
	for _, value := range list {
		things = append(things, as(value))
	}
	return things
}

// compare finds what was made, changed and removed. Changed returns the attributes of a
// change, or nil for none.
func compare[V any](kind events.Type, now time.Time, before, after []thing[V], changed func(old, next V) map[string]string) []events.Message {
	had := make(map[string]thing[V], len(before))
	for _, old := range before {
		had[old.id] = old
	}
	var list []events.Message
	for _, next := range after {
		old, was := had[next.id]
		delete(had, next.id)
		if !was {
			list = append(list, newEvent(kind, events.ActionCreate, next.id, now, map[string]string{"name": next.name}))
		} else if attributes := changed(old.value, next.value); attributes != nil {
			attributes["name"] = next.name
			list = append(list, newEvent(kind, events.ActionUpdate, next.id, now, attributes))
		}
	}
	for _, old := range before {
		if _, left := had[old.id]; left {
			list = append(list, newEvent(kind, events.ActionRemove, old.id, now, map[string]string{"name": old.name}))
			delete(had, old.id)
		}
	}
	return list
}

// noted adds what an attribute was and is, where that differs.
func noted(attributes map[string]string, name, old, next string) map[string]string {
	if old == next {
		return attributes
	}
	if attributes == nil {
		attributes = map[string]string{}
	}
	if old != "" {
		attributes[name+".old"] = old
	}
	attributes[name+".new"] = next
	return attributes
}

func nodeChange(old, next swarm.Node) map[string]string {
	attributes := noted(nil, "availability", string(translate.Availability(old.Availability)), string(translate.Availability(next.Availability)))
	attributes = noted(attributes, "role", old.Role, next.Role)
	attributes = noted(attributes, "state", string(old.State), string(next.State))
	if attributes == nil && !same(old.Labels, next.Labels) {
		return map[string]string{}
	}
	return attributes
}

func serviceChange(old, next docker.Service) map[string]string {
	attributes := noted(nil, "image", old.Spec.TaskTemplate.ContainerSpec.Image, next.Spec.TaskTemplate.ContainerSpec.Image)
	attributes = noted(attributes, "replicas", replicas(old), replicas(next))
	attributes = noted(attributes, "updatestate", updateState(old), updateState(next))
	if attributes == nil && !same(old.Spec, next.Spec) {
		return map[string]string{}
	}
	return attributes
}

func replicas(service docker.Service) string {
	if mode := service.Spec.Mode.Replicated; mode != nil && mode.Replicas != nil {
		return strconv.FormatUint(*mode.Replicas, 10)
	}
	return ""
}

func updateState(service docker.Service) string {
	if service.UpdateStatus == nil {
		return ""
	}
	return string(service.UpdateStatus.State)
}
