package server

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// authorize identifies the caller and selects the keyspace, both as of view. A blocking query calls
// it again before each read, so a revoked grant ends its watches.
func (c *call) authorize(view *store.View) error {
	c.view = view
	if c.operator {
		if c.stack = c.Keyspace; c.stack == "" {
			return kv.Errorf(kv.Invalid, "a stack is required")
		}
		return nil
	}

	task, known := view.Task(c.Task)
	if !known || task.Node != c.node || view.Removed(c.node) {
		if c.server.store.LeaderTerm() == 0 { // a follower may not know a new task yet
			return errNotLeader
		}
		return kv.Errorf(kv.Denied, "Permission denied: this container is no longer part of the cluster")
	}
	own := task.Service.Stack()
	c.task, c.stack = task, cmp.Or(c.Keyspace, own)
	record, _ := view.Stack(own)
	if c.stack != own && record.Preview == nil {
		c.stack = keyspaceFor(view, record, c.stack)
	}
	switch {
	case record.Preview != nil && (c.stack != own || !view.Keyspace(own).Orphan.IsZero()):
		return kv.Errorf(kv.Denied, "Permission denied: a preview cannot use the keys of stack %s", c.stack)
	case c.stack == own:
		return nil
	case c.Method == kv.Catalog || c.Method == kv.Self:
		return kv.Errorf(kv.Denied, "Permission denied: the catalog of stack %s is not shared; its services on your networks are named %[1]s_SERVICE", c.stack)
	}

	needed := swarm.Grant{Stack: own, Rule: swarm.GrantKVRead, Value: string(c.stack)}
	if c.Writes() || c.Method == kv.RenewSession {
		needed.Rule = swarm.GrantKVWrite
	}
	if !slices.ContainsFunc(view.Grants(), func(g swarm.Grant) bool { return covers(g, needed, task.Service.Name()) }) {
		return kv.Errorf(kv.Denied, "Permission denied: the keyspace %q belongs to another stack; an admin can allow this with `%s`", c.stack, needed.Command())
	}
	return nil
}

// covers reports whether a grant gives a service the needed access. Unlike other grants, one without
// a value matches nothing.
func covers(g, needed swarm.Grant, service string) bool {
	return g.Stack == needed.Stack && g.Value == needed.Value &&
		(g.Rule == needed.Rule || g.Rule == swarm.GrantKVWrite) &&
		(g.Service == "" || g.Service == swarm.DeclaredService(service))
}

// keyspaceFor returns the keyspace that a name means to a stack: that of the named stack's counterpart in its own
// environment, unless it has a grant for the name itself.
func keyspaceFor(view *store.View, user swarm.StackRecord, name swarm.StackName) swarm.StackName {
	resolver := separation.Resolver{Scope: view.ScopeOf(user.Source)}
	granted := slices.ContainsFunc(view.Grants(), func(g swarm.Grant) bool {
		return g.Stack == user.Name && g.Value == string(name) && (g.Rule == swarm.GrantKVRead || g.Rule == swarm.GrantKVWrite)
	})
	if resolver.Scope.Home || granted {
		return name
	}
	for record := range view.EachStack() {
		if source, _ := view.Source(record.Source); record.Preview == nil {
			resolver.Peers = append(resolver.Peers, separation.Peer{Name: record.Name, Scope: view.ScopeOf(record.Source), Repository: source.URL, Dir: record.Path})
		}
	}
	if counterpart := resolver.Counterpart(name); counterpart != nil {
		return counterpart.Name
	}
	return name
}
