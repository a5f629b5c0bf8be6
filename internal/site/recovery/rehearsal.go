package recovery

import "strings"

// RehearsalPrefix begins the ID of a rehearsal. A node learns the ID with its certificate, before
// it stores anything for the cluster.
const RehearsalPrefix = "rehearsal-"

// IsRehearsal reports whether a cluster ID is that of a rehearsal.
func IsRehearsal(cluster string) bool { return strings.HasPrefix(cluster, RehearsalPrefix) }
