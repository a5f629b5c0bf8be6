package placement

import (
	"cmp"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// WithEncryption returns an allocated network with the encryption that applies to it. If its declaration does not
// decide, a new network follows the cluster's default, and an existing one stays as it is.
func (p *Placer) WithEncryption(view *store.View, network swarm.AllocatedNetwork, want swarm.Network) swarm.AllocatedNetwork {
	if !p.store.Speaks(swarm.DefaultsLevel) {
		return network
	}
	network.Plaintext, network.ByDefault = want.Plaintext, false
	if !network.Encryptable() {
		return network
	}
	current, exists := view.Network(network.ID)
	cluster, _ := view.Cluster()
	if network.ByDefault = current.Encrypted; !exists || current.Plaintext {
		network.ByDefault = !cluster.Settings.Plaintext && nodesWithoutKeys(view) == ""
	}
	network.Encrypted = network.ByDefault
	return network
}

func nodesWithoutKeys(view *store.View) string {
	return nodesWhere(view, func(d swarm.NodeDescription) bool { return d.DataPath != "" && len(d.Keys) == 0 })
}

// EncryptionWorks returns an error unless all nodes that are up can exchange encrypted traffic.
func EncryptionWorks(view *store.View) error {
	if without := nodesWithoutKeys(view); without != "" {
		return fmt.Errorf("these nodes have no encryption key: %s. Run `gitswarm doctor` on them, or `gitswarm node rm` for nodes that no longer exist", without)
	}
	for _, node := range view.Nodes() {
		for _, path := range node.Description.Paths {
			peer, _ := view.Node(path.Node)
			if !path.Encrypted || node.State != swarm.NodeReady || peer.State != swarm.NodeReady {
				continue
			}
			return fmt.Errorf("WireGuard packets do not pass between %s and %s. Open %d/udp between the nodes in every firewall",
				cmp.Or(node.Description.Hostname, string(node.ID)), cmp.Or(peer.Description.Hostname, string(peer.ID)), path.Port)
		}
	}
	return nil
}

// encryptionSupported returns an error if a network becomes encrypted while that cannot work.
func encryptionSupported(view *store.View, network swarm.AllocatedNetwork) error {
	if current, _ := view.Network(network.ID); !network.Encrypted || current.Encrypted {
		return nil
	}
	err := EncryptionWorks(view)
	switch {
	case err == nil:
		return nil
	case network.ByDefault:
		return fmt.Errorf("encrypt network %s: %w, or allow plaintext with `gitswarm cluster set --encrypt-traffic=false`", network.ID, err)
	}
	return fmt.Errorf("encrypt network %s: %w", network.ID, err)
}
