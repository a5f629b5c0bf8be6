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

// Home returns the cluster's first environment.
func (v *View) Home() swarm.Home {
	cluster, _ := v.Cluster()
	return cluster.Settings.HomeAmong(v.Sources())
}

// ScopeOf returns the environment to which a source's stacks belong.
func (v *View) ScopeOf(id swarm.SourceID) swarm.Scope {
	source, _ := v.Source(id)
	return v.Home().ScopeOf(source)
}
