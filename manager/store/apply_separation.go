package store

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Separate confines a source's stacks to their environment, and grants what they already use beyond it.
type Separate struct {
	Source swarm.SourceID       `cbor:"1,keyasint,omitempty"`
	Scope  string               `cbor:"2,keyasint,omitempty"` // becomes Source.Separated
	Home   swarm.Home           `cbor:"3,keyasint,omitzero"`
	Grants []swarm.ClusterGrant `cbor:"4,keyasint,omitempty"`
}

func (ch *change) separate(s Separate) error {
	source, known := get[swarm.Source](ch.txn, tableSources, string(s.Source))
	if !known {
		return fmt.Errorf("separate source %q: %w", s.Source, ErrNotFound)
	}
	source.Separated = s.Scope
	put(ch.txn, tableSources, source)
	ch.marks.source(s.Source)

	cluster, known := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	if !known {
		return nil
	}
	cluster.Settings.Home = s.Home
	for _, grant := range s.Grants {
		if !slices.ContainsFunc(cluster.Settings.Grants, func(g swarm.ClusterGrant) bool { return g.Grant == grant.Grant }) {
			grant.Created = ch.now
			cluster.Settings.Grants = append(slices.Clip(cluster.Settings.Grants), grant)
		}
	}
	return ch.putCluster(cluster)
}

// keepEnvironment remembers the environment of a source that is being removed, so that its stacks do not become the
// home's. It forgets the sources that have no stacks left.
func (ch *change) keepEnvironment(source swarm.Source) {
	cluster, _ := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	scope := cluster.Settings.HomeAmong(list[swarm.Source](ch.txn, tableSources, byID)).ScopeOf(source)
	if scope.Home || source.Separated == "" || cluster.Settings.Home.Name == "" {
		return
	}
	detached := map[swarm.SourceID]string{}
	for record := range each[swarm.StackRecord](ch.txn, tableStacks, byID) {
		if record.Of() == source.ID {
			detached[source.ID] = scope.Name
		} else if name, kept := cluster.Settings.Detached[record.Of()]; kept {
			detached[record.Of()] = name
		}
	}
	cluster.Settings.Detached, cluster.Version = detached, ch.index
	put(ch.txn, tableCluster, cluster)
}

// Home returns the cluster's first environment.
func (v *View) Home() swarm.Home {
	cluster, _ := v.Cluster()
	return cluster.Settings.HomeAmong(v.Sources())
}

// ScopeOf returns the environment to which a source's stacks belong.
func (v *View) ScopeOf(id swarm.SourceID) swarm.Scope {
	source, watched := v.Source(id)
	if cluster, _ := v.Cluster(); !watched {
		source = swarm.Source{ID: id, Environment: cluster.Settings.Detached[id]}
	}
	return v.Home().ScopeOf(source)
}
