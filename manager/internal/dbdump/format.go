package dbdump

import (
	"bytes"

	"github.com/gitswarm/gitswarm/swarm"
)

// TailSize is how many of a dump's last bytes Truncated needs.
const TailSize = 256

// TypeOf returns the database whose built-in dump begins with head, or "". MariaDB's dumps count as MySQL's.
func TypeOf(head []byte) swarm.DatabaseType {
	for header, kind := range map[string]swarm.DatabaseType{
		"-- gitswarm postgres dump": swarm.Postgres, "-- gitswarm mysql dump": swarm.MySQL, "gitswarm mongodb dump ": swarm.MongoDB,
		"REDIS0": swarm.Redis, "VALKEY": swarm.Redis,
	} {
		if bytes.HasPrefix(head, []byte(header)) {
			return kind
		}
	}
	return ""
}

// Truncated reports whether a built-in dump that ends with tail is known to be incomplete. The restore
// command checks the other formats.
func Truncated(kind swarm.DatabaseType, tail []byte) bool {
	hasMarker := kind == swarm.Postgres || kind == swarm.MySQL || kind == swarm.MariaDB
	return hasMarker && !bytes.Contains(tail, []byte("gitswarm: end of dump'"))
}
