package store

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Level is what this build knows of commands and assignments.
const Level = swarm.Level

// IPv6Level is that of the first build whose agents know networks with IPv6.
const IPv6Level = 5

// InputsLevel is that of the first build that remembers what stacks were read from.
const InputsLevel = 8

// StoppingLevel is that of the first build whose endpoints say how containers are
// stopped.
const StoppingLevel = 8

// NoRoomLevel is that of the first build that knows tasks which stop another one
// first because no node has room for both.
const NoRoomLevel = 8

// ToldLevel is that of the first build that remembers what events said of how a
// stack runs.
const ToldLevel = 9

// LacksLevel is that of the first build that knows why a node runs no containers.
const LacksLevel = 9

// ClaimLevel is that of the first build whose machines keep their instance until they
// restart, and have to ask when another one is the node.
const ClaimLevel = 10

// MoveLevel is that of the first build that moves volumes from node to node.
const MoveLevel = 10

// RunLevel is that of the first build that knows tasks which are no replicas.
const RunLevel = 10

// ApplyLevel is that of the first build that takes stacks by hand.
const ApplyLevel = 10

// PreviewLevel is that of the first build that knows previews of pull requests.
const PreviewLevel = 10

// CertificatesLevel is that of the first build that knows certificates of host names.
const CertificatesLevel = 10

// NewsLevel is that of the first build that sends news.
const NewsLevel = 11

// KnownAsLevel is that of the first build that finds a stack's network by the name that the
// stack gave it.
const KnownAsLevel = 11

// ReviewsLevel is that of the first build that comments on pull requests.
const ReviewsLevel = 12

// IdleLevel is that of the first build that stops previews which nobody asks for.
const IdleLevel = 12

// JobsLevel is that of the first build that trusts CI jobs by their ID tokens.
const JobsLevel = 12

// LoginLevel is that of the first build that lets people in whom an OpenID provider knows.
const LoginLevel = 13

// togetherLevel is that of the first build that knew other managers: whoever is
// one among several has it, also if it says nothing.
const togetherLevel = 2

// spares reports whether managers of an older build can do without a field. Without
// Restarts a restart that paused begins again for what it did not get to. Without
// Inputs a stack is read again to tell whether a commit touched it. Without Leaving a message
// that is sent again may have another id. Without Exclusive only the reconciler keeps writers apart.
func (c Command) spares(field string) bool {
	switch field {
	case fieldOf[swarm.Rollout]("Restarts"), fieldOf[AcceptStack]("Inputs"), fieldOf[swarm.SourceStatus]("PassedOver"),
		fieldOf[swarm.SourceStatus]("Overtaken"), fieldOf[swarm.Outbox]("Leaving"), fieldOf[swarm.Task]("Exclusive"):
		return true
	case fieldOf[swarm.Task]("DataPaths"), fieldOf[swarm.Task]("DataNode"), fieldOf[swarm.Task]("DataChange"):
		return true // these checks begin once all managers are upgraded
	case fieldOf[swarm.Task]("Lineage"), fieldOf[swarm.Task]("ExclusiveLineage"), fieldOf[swarm.Desire]("Lineage"):
		return true // under an older leader, a replica's next task starts with new anonymous volumes
	case fieldOf[swarm.Task]("Restarts"), fieldOf[swarm.TaskStatus]("LastOOMKill"): // they are only shown
		return true
	case fieldOf[swarm.Notification]("Change"), fieldOf[swarm.Source]("Statuses"): // only shown; ignored in PutSource
		return true
	case fieldOf[Decide]("Undisturbed"): // the budget is then checked only in the proposer's view
		return true
	case fieldOf[AcceptStacks]("Preview"), fieldOf[AcceptStack]("Gated"): // a preview is then a set of loose stacks
		return true
	case fieldOf[AcceptStack]("Retry"): // the content then stays quarantined
		return true
	case fieldOf[swarm.Problem]("Risks"): // the plan is then stored like one of an earlier release
		return true
	case fieldOf[swarm.Problem]("Volumes"): // a refused commit then protects only its own stack's volumes
		return true
	case fieldOf[swarm.SourceStatus]("Refused"), fieldOf[swarm.SourceStatus]("RefusedReason"): // a wait for such a commit times out instead
		return true
	}
	return c.harmless()
}

// Speaks reports whether all managers who vote understand a level.
func (s *Store) Speaks(level int) bool {
	spoken, _ := s.spoken()
	return spoken >= level
}

// spoken is the greatest level that all managers who vote understand, and the
// one of them that understands least.
func (s *Store) spoken() (level int, by swarm.NodeID) {
	level, by = Level, s.node
	view := s.View()
	for _, server := range s.servers() {
		id := swarm.NodeID(server.ID)
		if id == s.node {
			continue
		}
		node, _ := view.Node(id)
		if said := max(node.Description.Level, togetherLevel); said < level {
			level, by = said, id
		}
	}
	return level, by
}

// understood refuses a command that some manager's build does not know, and
// which would stop that manager.
func (s *Store) understood(c Command) error {
	level, by := s.spoken()
	if field := tooNew(reflect.ValueOf(&c).Elem(), level, nil); field != "" {
		return fmt.Errorf("manager %s runs an older version that does not support %s: %w: upgrade it first", by, field, ErrLevel)
	}
	return nil
}

// fitting is the command as the managers understand it, as far as nothing is lost
// by that. What an agent or a node reports is told as far as they do: a newer build
// of theirs must not keep a node out while the managers are upgraded.
func (s *Store) fitting(c Command) (Command, error) {
	level, _ := s.spoken()
	if level >= Level || !c.harmless() && c.Decide == nil && c.AcceptStacks == nil && c.Tell == nil {
		return c, nil
	}
	entry, err := encodeEntry(c)
	if err != nil {
		return c, err
	}
	own, err := decodeEntry(entry) // shares nothing with the caller's
	if err != nil {
		return c, err
	}
	tooNew(reflect.ValueOf(&own).Elem(), level, c.spares)
	return own, nil
}

// tooNew returns the first field of v that is set and newer than level. Those that
// drop tells to go are emptied on the way.
func tooNew(v reflect.Value, level int, drop func(field string) bool) string {
	if level >= Level {
		return ""
	}
	return newerThan(v, since(), level, drop)
}

// newerThan is tooNew with a table of levels. It changes v only if drop is set.
func newerThan(v reflect.Value, since map[string]int, level int, drop func(field string) bool) string {
	// Values in maps and interfaces cannot be changed in place, so fields are dropped from a copy.
	inCopy := func(value reflect.Value, replace func(reflect.Value)) string {
		if drop == nil {
			return newerThan(value, since, level, nil)
		}
		own := reflect.New(value.Type()).Elem()
		own.Set(value)
		defer replace(own)
		return newerThan(own, since, level, drop)
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return newerThan(v.Elem(), since, level, drop)
		}
	case reflect.Interface:
		if !v.IsNil() {
			return inCopy(v.Elem(), v.Set)
		}
	case reflect.Map:
		var found []string
		for key, value := range v.Seq2() {
			if field := inCopy(value, func(own reflect.Value) { v.SetMapIndex(key, own) }); field != "" {
				found = append(found, field)
			}
		}
		if len(found) > 0 {
			return slices.Min(found) // the same one in any order of the map
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if v.Type().Elem().Kind() == reflect.Uint8 {
				return ""
			}
			if field := newerThan(v.Index(i), since, level, drop); field != "" {
				return field
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if !field.IsExported() || v.Field(i).IsZero() {
				continue
			}
			name := v.Type().String() + "." + field.Name
			if since[name] <= level {
				if found := newerThan(v.Field(i), since, level, drop); found != "" {
					return found
				}
				continue
			}
			if drop == nil || !drop(name) {
				return name
			}
			v.Field(i).SetZero()
		}
	}
	return ""
}
