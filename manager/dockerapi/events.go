package dockerapi

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types"
	"github.com/moby/moby/api/types/events"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// minEventInterval is the minimum time between two checks for new events.
const minEventInterval = 200 * time.Millisecond

// events streams events for nodes, services, networks, secrets and configs. Past events are less
// detailed, because the cluster records them only for whole stacks and for nodes.
func (s *Server) events(r *request) (any, error) {
	if err := r.filters.validateKeys("config", "container", "daemon", "event", "image", "label", "network", "node", "plugin", "scope", "secret", "service", "type", "volume"); err != nil {
		return nil, err
	}
	since, err := parseTimestamp("since", r.URL.Query().Get("since"))
	if err != nil {
		return nil, err
	}
	until, err := parseTimestamp("until", r.URL.Query().Get("until"))
	if err != nil {
		return nil, err
	}
	if !until.IsZero() && until.Before(since) {
		return nil, httpErrorf(http.StatusBadRequest, "`since` time (%s) cannot be after `until` time (%s)", r.URL.Query().Get("since"), r.URL.Query().Get("until"))
	}
	media := types.MediaTypeJSON
	if r.version >= 52 {
		media = types.MediaTypeJSONLines
	}
	r.w.Header().Set("Content-Type", media)
	out := newStream(r.w)
	send := func(list []events.Message) error {
		for _, event := range list {
			if r.filters.matchEvent(event) {
				if err := out.send(append(encode(event), '\n')); err != nil {
					return err
				}
			}
		}
		return nil
	}

	changes := r.manager.Changes()
	defer changes.Close()
	now := s.takeSnapshot(r)
	replay := r.URL.Query().Get("since") != "" || !until.IsZero() // since=0 requests all retained events
	if replay && send(pastEvents(r.view().Events(0, 0), now, since, until)) != nil {
		return responseWritten{}, nil
	}
	s.streamEvents(r, changes, now, until, send)
	return responseWritten{}, nil
}

// streamEvents sends new events until the client disconnects or the requested end time is reached.
func (s *Server) streamEvents(r *request, changes Changes, before snapshot, until time.Time, send func([]events.Message) error) {
	end := (<-chan time.Time)(nil)
	if !until.IsZero() {
		end = time.After(time.Until(until))
	}
	for {
		_, _, changed := changes.Take()
		after := s.takeSnapshot(r)
		list := diffEvents(before, after, time.Now())
		if r.seesContainers() {
			list = append(list, containerEvents(before, after, time.Now())...)
		}
		if send(list) != nil {
			return
		}
		before = after
		for _, wake := range []<-chan struct{}{changed, throttle()} {
			if !s.await(r, wake, end) {
				return
			}
		}
	}
}

// eventPollInterval is how often an event stream checks for changes without being notified. Polling
// detects that the local manager has stopped. It also finds changes that affect no stack or node,
// such as a newly set secret.
const eventPollInterval = 5 * time.Second

// await blocks until a change is signaled or eventPollInterval elapses. It returns false if the
// stream should end.
func (s *Server) await(r *request, wake <-chan struct{}, end <-chan time.Time) bool {
	select {
	case <-wake:
		return true
	case <-end:
		return false
	case <-r.Context().Done():
		return false
	case <-time.After(eventPollInterval):
		return s.Manager() == r.manager
	}
}

func throttle() <-chan struct{} {
	done := make(chan struct{})
	time.AfterFunc(minEventInterval, func() { close(done) })
	return done
}

// snapshot is the cluster state that events are derived from.
type snapshot struct {
	stacks   []*cachedStack
	nodes    []swarm.Node
	networks []swarm.AllocatedNetwork
	external []store.ExternalSecret
}

func (s *Server) takeSnapshot(r *request) snapshot {
	view := r.view()
	return snapshot{s.stacks(r), view.Nodes(), view.Networks(), view.Secrets()}
}

func newEvent(kind events.Type, action events.Action, id string, at time.Time, attributes map[string]string) events.Message {
	return events.Message{Type: kind, Action: action, Actor: events.Actor{ID: id, Attributes: attributes}, Scope: "swarm", Time: at.Unix(), TimeNano: at.UnixNano()}
}

// pastEvents translates the cluster's event log to Docker events. A rollout becomes an update of
// every service in the stack.
func pastEvents(list []swarm.Event, now snapshot, since, until time.Time) []events.Message {
	var all []events.Message
	for _, event := range list {
		if event.At.Before(since) || !until.IsZero() && event.At.After(until) {
			continue
		}
		i := slices.IndexFunc(now.stacks, func(p *cachedStack) bool { return p.name == event.Stack })
		if i >= 0 && (event.Kind == "rollout" || event.Kind == "operator") {
			for _, service := range now.stacks[i].services {
				all = append(all, newEvent(events.ServiceEventType, events.ActionUpdate, service.value.ID, event.At, map[string]string{"name": service.value.Spec.Name}))
			}
		}
		for _, node := range now.nodes {
			if event.Kind == "node" && node.ID == event.Node {
				all = append(all, newEvent(events.NodeEventType, events.ActionUpdate, translate.NodeID(node.ID), event.At, map[string]string{"name": node.Description.Hostname}))
			}
		}
	}
	return all
}

// matchEvent reports whether e passes the filters.
func (f filters) matchEvent(e events.Message) bool {
	action, _, _ := strings.Cut(string(e.Action), ":") // "health_status: healthy"
	if !f.exact("type", string(e.Type)) || !f.exact("event", string(e.Action)) && !f.exact("event", action) || !f.exact("scope", e.Scope) || !f.labels("label", e.Actor.Attributes) {
		return false
	}
	for _, kind := range []events.Type{
		events.ConfigEventType, events.ContainerEventType, events.DaemonEventType, events.ImageEventType, events.NetworkEventType,
		events.NodeEventType, events.PluginEventType, events.SecretEventType, events.ServiceEventType, events.VolumeEventType,
	} {
		named := kind == e.Type && (f.prefix(string(kind), e.Actor.ID) || f.prefix(string(kind), e.Actor.Attributes["name"]))
		if len(f[string(kind)]) > 0 && !named {
			return false
		}
	}
	return true
}

// equalJSON reports whether a and b have the same JSON encoding.
func equalJSON(a, b any) bool { return bytes.Equal(encode(a), encode(b)) }
