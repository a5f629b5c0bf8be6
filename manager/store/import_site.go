package store

import (
	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/swarm"
)

// Site describes how a state is changed when its cluster has lost all nodes. The nodes are always
// marked as down. They stay members, so one that returns is admitted with its volumes.
type Site struct {
	// Rehearsal, if set, replaces the cluster's record, including its ID and CA. The addresses of
	// the nodes are deleted too, so that the copy never contacts them.
	Rehearsal *swarm.Cluster
	Commands  []Command
}

func (s Site) apply(db *memdb.MemDB) (*View, error) {
	txn := db.Txn(true)
	m, _ := get[meta](txn, tableMeta, tableMeta)
	for _, node := range list[swarm.Node](txn, tableNodes, byID) {
		if node.State != swarm.NodeDown {
			node.State, node.Since = swarm.NodeDown, m.Now
		}
		if s.Rehearsal != nil {
			d := &node.Description
			d.Address, d.DataPath, d.Keys, d.Paths = "", "", nil, nil
		}
		put(txn, tableNodes, node)
	}
	if s.Rehearsal != nil {
		m.Cluster = s.Rehearsal.ID
		put(txn, tableMeta, m)
		put(txn, tableCluster, *s.Rehearsal)
	}
	txn.Commit()
	for i, command := range s.Commands {
		if _, err := apply(db, m.Index+1+uint64(i), command); err != nil {
			return nil, err
		}
	}
	return newView(db), nil
}
