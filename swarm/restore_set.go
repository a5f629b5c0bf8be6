package swarm

import (
	"slices"
	"strings"
	"time"
)

// RestoreMark records that data on which a service depends was restored. The service's pre_start steps,
// or the service itself if others wait for it to complete, run again on that data.
type RestoreMark struct {
	Index        uint64    `cbor:"1,keyasint,omitempty"` // Raft index of the switch
	At           time.Time `cbor:"2,keyasint,omitzero"`
	SkipPreStart bool      `cbor:"3,keyasint,omitempty"` // nothing runs again, even if an earlier restore asked for it

	Hold MigrationHold `cbor:"520,keyasint,omitzero" json:",omitzero"`
}

// MigrationHold keeps a service's migrations from running even for a new definition, as after a change of variables.
type MigrationHold struct {
	Revision Revision `cbor:"1,keyasint,omitempty"` // the stack's newest commit at the restore; a later one ends the hold
	Restore  string   `cbor:"2,keyasint,omitempty"` // ID of the restore that began it; the highest one of a set
}

// Held reports whether the service's migrations are on hold.
func (m RestoreMark) Held() bool { return m.Hold.Restore != "" }

// ServiceSet is a sorted set of services. It is a string so that records which have one stay comparable.
type ServiceSet string

// NewServiceSet returns the set of the given services.
func NewServiceSet(services ...ServiceID) ServiceSet {
	var names []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(services))) {
		names = append(names, string(id))
	}
	return ServiceSet(strings.Join(names, " "))
}

// List returns the services in ascending order.
func (s ServiceSet) List() (services []ServiceID) {
	for name := range strings.FieldsSeq(string(s)) {
		services = append(services, ServiceID(name))
	}
	return services
}

// SameSet reports whether two restores are part of one restore of a whole stack.
func (r Restore) SameSet(other Restore) bool {
	return r.Staging.Set != "" && r.Staging.Set == other.Staging.Set && r.Service.Stack() == other.Service.Stack()
}

// SameSet reports whether two backups are part of one backup of a whole stack.
func (b Backup) SameSet(other Backup) bool {
	return b.Set != "" && b.Set == other.Set && b.Service.Stack() == other.Service.Stack()
}

// Halts returns the services that must not run now, because their data is being exchanged.
func (r Restore) Halts() []ServiceID {
	if r.Phase != RestoreSwitching {
		return nil
	}
	return r.Staging.Clients.List()
}
