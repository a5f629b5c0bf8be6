package control

import (
	"cmp"

	"github.com/gitswarm/gitswarm/swarm"
)

// KVChange changes the limits of the key-value store whose fields are not nil.
type KVChange struct {
	ValueSize, TotalSize         *int64
	WriteRate, Sessions, Watches *int
}

// Apply returns the changed limits.
func (c KVChange) Apply(l swarm.KVLimits) swarm.KVLimits {
	return swarm.KVLimits{
		ValueSize: *cmp.Or(c.ValueSize, &l.ValueSize), TotalSize: *cmp.Or(c.TotalSize, &l.TotalSize),
		WriteRate: *cmp.Or(c.WriteRate, &l.WriteRate), Sessions: *cmp.Or(c.Sessions, &l.Sessions), Watches: *cmp.Or(c.Watches, &l.Watches),
	}
}
