package store

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// noStack stands for the cluster where stacks are told of: its own networks
// came, changed or went.
const noStack swarm.StackName = ""

// putNetwork writes a network of the cluster. The time it was made stays.
func (ch *change) putNetwork(n swarm.AllocatedNetwork) error {
	if n.Shared == nil || n.ID == "" || strings.Contains(string(n.ID), "/") {
		return fmt.Errorf("put network %q: not a cluster-wide network", n.ID)
	}
	old, known := get[swarm.AllocatedNetwork](ch.txn, tableNetworks, string(n.ID)) // no stack's has such an id
	shared := *n.Shared
	n.Shared = &shared
	text := "network " + string(n.ID) + " was changed"
	switch {
	case !known:
		text = fmt.Sprintf("network %s was created with the subnet %s", n.ID, n.Subnets())
		if shared.Created.IsZero() {
			shared.Created = ch.now
		}
	case shared.Leaving && !old.Shared.Leaving:
		text = "network " + string(n.ID) + " is no longer declared and will be removed once it is unused"
	}
	if known {
		shared.Created = old.Shared.Created
	}
	put(ch.txn, tableNetworks, n)
	ch.marks.stack(noStack)
	ch.event(swarm.Event{Kind: "network", Text: text + ch.byWhom()})
	return nil
}

// dropNetwork removes a network of the cluster. Whether anything uses it is the
// leader's to know.
func (ch *change) dropNetwork(id swarm.NetworkID) error {
	n, ok := get[swarm.AllocatedNetwork](ch.txn, tableNetworks, string(id))
	if !ok || n.Shared == nil {
		return fmt.Errorf("remove network %q: %w: run `gitswarm network ls` to list networks", id, ErrNotFound)
	}
	remove(ch.txn, tableNetworks, n)
	ch.marks.stack(noStack)
	ch.event(swarm.Event{Kind: "network", Text: "network " + string(id) + " was removed" + ch.byWhom()})
	return nil
}

// encryptNetworks sets whether networks are encrypted by default, and applies that to those that exist.
func (ch *change) encryptNetworks(on bool) error {
	for _, n := range list[swarm.AllocatedNetwork](ch.txn, tableNetworks, byID) {
		if on && n.Encryptable() || !on && n.ByDefault {
			n.Encrypted, n.ByDefault = on, on
			put(ch.txn, tableNetworks, n)
		}
	}
	cluster, _ := get[swarm.Cluster](ch.txn, tableCluster, tableCluster)
	if on && !cluster.Settings.Plaintext {
		ch.event(swarm.Event{Kind: "network", Text: "the existing networks were encrypted" + ch.byWhom()})
	}
	cluster.Settings.Plaintext = !on
	return ch.putCluster(cluster)
}
