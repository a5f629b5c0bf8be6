package gitsync

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/swarm"
)

// Declared is a network that a gitswarm.yaml gives the cluster.
type Declared struct {
	swarm.Network
	File string
	Line int // from 1
}

// maxNetworks is how many networks one file may declare.
const maxNetworks = 1000

// FindNetworks lists, by name, the networks that the gitswarm.yaml for a path
// declares: the one there, or else the one at the tree's root. An error means
// that nothing is known of them.
func FindNetworks(tree *Tree, at string) ([]Declared, error) {
	return DeclaredNetworks(tree, Search{Path: at})
}

// DeclaredNetworks is FindNetworks by the rule of a source.
func DeclaredNetworks(tree Files, s Search) ([]Declared, error) {
	all, err := listingOf(tree, s)
	return all.networks, err
}

// networks adds those of a list to those that were read before.
func (r *listingParser) networks(node *yaml.Node, networks []Declared) []Declared {
	r.sequence(node, "networks", func(item *yaml.Node) {
		network := r.network(item)
		if slices.ContainsFunc(networks, func(n Declared) bool { return n.Name == network.Name }) {
			r.reject(item.Line, "networks", "network %q is declared twice: remove one", plain(network.Name, 80))
		}
		networks = append(networks, network)
	})
	if len(networks) > maxNetworks {
		r.reject(node.Line, "networks", "too many networks (%d, the limit is %d)", len(networks), maxNetworks)
	}
	slices.SortFunc(networks, func(a, b Declared) int { return strings.Compare(a.Name, b.Name) })
	return networks
}

func (r *listingParser) network(node *yaml.Node) Declared {
	n := Declared{File: r.file, Line: max(node.Line, 1)}
	before := len(r.findings)
	text := func(to *string, what string) func(*yaml.Node) {
		return func(node *yaml.Node) { *to = r.scalar(node, what) }
	}
	yes := func(to *bool, what string) func(*yaml.Node) {
		return func(node *yaml.Node) { *to = r.boolean(node, what) }
	}
	r.mapping(node, "network", map[string]func(*yaml.Node){
		"name": text(&n.Name, "name"), "subnet": text(&n.Subnet, "subnet"), "ip_range": text(&n.Range, "ip_range"), "gateway": text(&n.Gateway, "gateway"),
		"enable_ipv6": yes(&n.IPv6.Enabled, "enable_ipv6"), "ipv6_subnet": text(&n.IPv6.Subnet, "ipv6_subnet"),
		"encrypt": func(node *yaml.Node) {
			n.Encrypted = r.boolean(node, "encrypt")
			n.Plaintext = !n.Encrypted
		},
		"isolation": func(node *yaml.Node) {
			if n.Strict = strings.EqualFold(r.scalar(node, "isolation"), "strict"); !n.Strict {
				r.reject(node.Line, "isolation", "invalid isolation: must be strict, or omitted")
			}
		},
		"aux_addresses": func(node *yaml.Node) {
			r.anyMapping(node, "aux_addresses", func(name string, value *yaml.Node) {
				n.Reserved = append(n.Reserved, r.scalar(value, "aux_addresses."+plain(name, 80)))
			})
			slices.Sort(n.Reserved)
			n.Reserved = slices.Compact(n.Reserved)
		},
		"internal": yes(&n.Internal, "internal"), "attachable": yes(&n.Attachable, "attachable"),
		"mtu": func(node *yaml.Node) {
			mtu, err := strconv.Atoi(r.scalar(node, "mtu"))
			if n.MTU = mtu; err != nil || mtu == 0 {
				r.reject(node.Line, "mtu", "mtu must be a number of bytes")
			}
		},
		"labels": func(node *yaml.Node) {
			r.anyMapping(node, "labels", func(name string, value *yaml.Node) {
				if n.Labels == nil {
					n.Labels = map[string]string{}
				}
				n.Labels[name] = r.scalar(value, "labels."+plain(name, 80))
			})
		},
	})
	if len(r.findings) > before {
		return n
	}
	for _, err := range []error{swarm.CheckNetworkName(n.Name), n.Check()} {
		if err != nil {
			r.reject(n.Line, "networks", "%v", err)
		}
	}
	return n
}
