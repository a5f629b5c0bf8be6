package doctor

import (
	"slices"

	"github.com/google/nftables"

	"github.com/gitswarm/gitswarm/nodeagent/network/internal/firewall"
)

// DockerDrops returns the FORWARD chains in iptables-nft where Docker's policy drops container
// traffic, in the calling thread's network namespace.
//
// Deprecated: use Firewall.
func DockerDrops(_ *nftables.Conn, prefix string) (found []*nftables.Chain, err error) {
	rules, err := firewall.Read()
	for _, c := range rules {
		if !c.Legacy && c.DockerPolicy() && !c.Admits(prefix) {
			found = append(found, &nftables.Chain{Table: &c.Table.Table, Name: c.Name})
		}
	}
	return found, err
}

// DockerDropsLegacy is like DockerDrops but checks iptables-legacy.
//
// Deprecated: use Firewall.
func DockerDropsLegacy(prefix string) (bool, error) {
	rules, err := firewall.ReadLegacy()
	return slices.ContainsFunc(rules, func(c firewall.Chain) bool { return c.DockerPolicy() && !c.Admits(prefix) }), err
}

// HasLegacyComment reports whether a built-in chain of iptables-legacy has a rule with the comment.
//
// Deprecated: use Firewall.
func HasLegacyComment(comment string) bool {
	rules, _ := firewall.ReadLegacy() // a table that cannot be read has none
	return slices.ContainsFunc(rules, func(c firewall.Chain) bool { return c.HasComment(comment) })
}
