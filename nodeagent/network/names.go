package network

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	prefixPattern = regexp.MustCompile(`^[a-z][a-z0-9]{0,3}$`)
	taskPattern   = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]*(/[A-Za-z0-9_][A-Za-z0-9._-]*)*$`)
)

// names gives what belongs to one daemon its names in the kernel, so that
// several daemons share a host. Equal ids give equal names in every run, which
// is how a restarted daemon knows its own again.
type names struct{ prefix string }

// tableName is a table as nft(8) calls it: "ip gitswarm_gs".
type tableName struct{ family, name string }

func (t tableName) String() string { return t.family + " " + t.name }

// table is the nftables table, of the same name in every namespace.
func (n names) table() tableName { return tableName{"ip", "gitswarm_" + n.prefix} }

// table6 is its sister for IPv6, where a network has that.
func (n names) table6() tableName { return tableName{"ip6", "gitswarm_" + n.prefix} }

func (n names) tableOf(f family) tableName {
	if f.name == ip6.name {
		return n.table6()
	}
	return n.table()
}

// frames is the host's table for what arrives at its bridges.
func (n names) frames() tableName { return tableName{"bridge", "gitswarm_" + n.prefix} }

// bridge, tunnel and veth are at most 15 bytes, the longest a link may have.
func (n names) bridge(id swarm.NetworkID) string { return n.prefix + "b" + short(string(id)) }

func (n names) tunnel(id swarm.NetworkID) string { return n.prefix + "x" + short(string(id)) }

// mesh is the part of the mesh that carries what may be read on the way.
func (n names) mesh() string { return n.prefix + "mesh" }

// covered is the part of the mesh that goes through conduits.
func (n names) covered() string { return n.prefix + "meshc" }

// conduit is the link with keys of an edition.
func (n names) conduit(edition uint64) string { return fmt.Sprintf("%sw%d", n.prefix, edition%2) }

// mark is that of a connection which came through another node, but for the node's number. It
// leaves out coveredMark, and bits 16 to 23, which belong to Tailscale.
func (n names) mark() uint32 {
	id := fnv32(n.prefix)%127 + 1
	return id&7<<24 | id>>3<<28
}

// routeTable is the table by which encrypted networks are routed. With the other bits of a mark, it
// is the table for that mark. Releases that used oldRulePriority also used it as their mark.
func (n names) routeTable() uint32 { return 0x67000000 | fnv32(n.prefix)&0xff<<16 }

// routeTableOf returns the table for packets with a mark.
func (n names) routeTableOf(mark uint32) uint32 { return n.routeTable() | mark&^markBits }

func (n names) veth(task swarm.TaskID, network swarm.NetworkID) string {
	return n.prefix + "v" + short(string(task)+" "+string(network))
}

// group is the number that links get which are to be removed together.
func (n names) group() uint32 { return 0x67730000 | fnv32(n.prefix)&0xffff }

// alias marks a link as this daemon's and tells people what it is for.
func (n names) alias(what string) string { return n.owner() + what }

func (n names) owner() string { return "gitswarm " + n.prefix + ": " }

// space is the file name of a task's namespace. "~" appears in no id.
func (n names) space(task swarm.TaskID) (string, error) {
	if len(task) > 200 || !taskPattern.MatchString(string(task)) {
		return "", fmt.Errorf("invalid task ID %q: must be at most 200 characters and contain only letters, digits and ._-/", task)
	}
	return strings.ReplaceAll(string(task), "/", "~"), nil
}

// short is 50 bits of a digest in ten letters.
func short(id string) string {
	sum := sha256.Sum256([]byte(id))
	return strings.ToLower(base32.HexEncoding.EncodeToString(sum[:10]))[:10]
}
