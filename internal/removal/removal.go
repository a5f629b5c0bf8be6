// Package removal defines what the CLI and the managers share about the removal of a node. The steps of a
// removal are in internal/cli/node.
package removal

// Hostname is listed for a node that has left the cluster, which does not keep its name.
const Hostname = "(removed)"

// Label marks a node whose removal waits for its backups.
const Label = "gitswarm.removing"
