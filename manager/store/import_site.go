package store

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/swarm"
)

// Site describes how a state is changed when its cluster has lost all nodes. The nodes are always
// marked as down. They stay members, so one that returns is admitted with its volumes.
type Site struct {
	// Rehearsal, if set, replaces the cluster's record, including its ID and CA. The addresses of
	// the nodes are deleted too, so that the copy never contacts them.
	Rehearsal *swarm.Cluster
	// After is an epoch that the new one must follow, whatever the clocks say.
	After    swarm.Epoch
	Commands []Command
}

// epochSuffix keeps apart the epochs that different nodes begin in the same second.
func epochSuffix(node swarm.NodeID) string {
	sum := sha256.Sum256([]byte(node))
	return hex.EncodeToString(sum[:3])
}

func (s Site) apply(db *memdb.MemDB, self swarm.NodeID) (*View, error) {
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
	cluster, _ := get[swarm.Cluster](txn, tableCluster, tableCluster)
	began, restoredFrom := cluster.Epoch.Began(), cluster.RestoredFrom
	if s.Rehearsal != nil {
		cluster, m.Cluster = *s.Rehearsal, s.Rehearsal.ID
		put(txn, tableMeta, m)
	}
	cluster.Epoch, cluster.RestoredFrom = s.After.Next(began, epochSuffix(self), cluster.Rehearsal), restoredFrom
	put(txn, tableCluster, cluster)
	txn.Commit()
	for i, command := range s.Commands {
		if _, err := apply(db, m.Index+1+uint64(i), command); err != nil {
			return nil, err
		}
	}
	return newView(db), nil
}
