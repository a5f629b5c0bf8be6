package hostdir

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Superseded returns the claims to files on which a replica must not start until a user adopts them.
func (l Claims) Superseded(service *swarm.Service, slot int) Claims {
	return l.To(Data(service)...).Where(func(c Claim) bool { return c.Superseded && c.Slot == slot })
}

// AbandonedOn reports whether a user has given up all of the claims on a node, and there is at least one.
func (l Claims) AbandonedOn(node swarm.NodeID) bool {
	there := l.Where(func(c Claim) bool { return c.Node == node })
	return len(there) > 0 && !slices.ContainsFunc(there, func(c Claim) bool { return !c.Released })
}

// supersede returns the changes to abandoned claims that follow from the latest uses. It marks those whose replica
// has served on another node since, also under another name, and ends those whose directory is in use again.
func (l Claims) supersede(uses []Use, writes func(Claim) bool) (update Update) {
	for _, c := range l.Where(func(c Claim) bool { return c.Released && !c.Empty }) {
		inUse := slices.ContainsFunc(l, func(other Claim) bool {
			return other.Directory() == c.Directory() && other.Slot == c.Slot && !other.Released
		})
		mayBeRenamed := !writes(c)
		continues := func(u Use) bool {
			next := u.claim()
			isLater := next.Served && next.Node != c.Node && next.Since.After(c.Since)
			sameFiles := next.Path == c.Path && next.Slot == c.Slot
			return isLater && sameFiles && (next.Service == c.Service || mayBeRenamed)
		}
		superseded := !inUse && (c.Superseded || slices.ContainsFunc(uses, continues))
		switch {
		case inUse && !writes(c):
			update.Drop = append(update.Drop, c)
		case superseded != c.Superseded:
			c.Superseded = superseded
			update.Put = append(update.Put, c)
		}
	}
	return update
}

// An Adoption makes the files in a directory the data of single-replica services.
type Adoption struct {
	Directory Directory         `cbor:"1,keyasint,omitempty"`
	Services  []swarm.ServiceID `cbor:"2,keyasint,omitempty"`
	Replaces  []swarm.NodeID    `cbor:"3,keyasint,omitempty"` // the nodes on which the same path is abandoned
}
