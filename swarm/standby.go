package swarm

import "time"

// StandbyPolicy keeps a copy of a service's volumes on another node. It corresponds to
// x-gitswarm.standby and x-gitswarm.failover.
type StandbyPolicy struct {
	Interval    time.Duration `cbor:"1,keyasint,omitempty"` // between syncs
	MaxPause    time.Duration `cbor:"2,keyasint,omitempty"` // limit for freezing the service during a sync; 0 means the default
	MaxDataLoss time.Duration `cbor:"3,keyasint,omitempty"` // failover is automatic up to this loss; 0 means manual failover only
}

// StandbyCopy is the state of a volume's copy on another node.
type StandbyCopy struct {
	Node      NodeID        `cbor:"1,keyasint,omitempty"`
	Taken     time.Time     `cbor:"2,keyasint,omitzero"`   // the copy has every write up to this time; zero until the first sync completes
	Sent      int64         `cbor:"3,keyasint,omitempty"`  // bytes sent by the last successful sync
	Pause     time.Duration `cbor:"4,keyasint,omitempty"`  // how long that sync froze the service
	Relayed   bool          `cbor:"12,keyasint,omitempty"` // that sync went through the managers
	Attempted time.Time     `cbor:"5,keyasint,omitzero"`
	Problem   string        `cbor:"6,keyasint,omitempty"` // why the last sync failed; empty on success

	Stamp  VolumeStamp   `cbor:"7,keyasint,omitzero"`  // of the data in the copy; see KeptVolume.StandbyOutdated
	Policy StandbyPolicy `cbor:"8,keyasint,omitzero"`  // in effect: the strictest of the services that mount the volume
	Next   NodeID        `cbor:"9,keyasint,omitempty"` // receives a copy that replaces the one on Node once it is complete

	// Complete is set if the copy was taken after all writers had stopped, and none has started since.
	Complete bool `cbor:"13,keyasint,omitempty" json:",omitempty"`

	// Waiting says why the volume, whose node is down, does not fail over, or why its last failover
	// was abandoned.
	Waiting   string    `cbor:"10,keyasint,omitempty"`
	Promotion Promotion `cbor:"11,keyasint,omitzero"`
}

// Promotion is a failover in progress.
type Promotion struct {
	Began time.Time `cbor:"1,keyasint,omitzero"`  // zero if there is none
	By    string    `cbor:"2,keyasint,omitempty"` // user who requested it; empty if it is automatic
}

// FailingOver reports whether the volume's standby copy is about to replace it.
func (v KeptVolume) FailingOver() bool { return v.Current() && !v.Standby.Promotion.Began.IsZero() }

// StandbyOutdated reports whether the standby copy was taken before the volume's data was restored
// or replaced.
func (v KeptVolume) StandbyOutdated() bool {
	return v.Standby.Usable() && !v.Standby.Stamp.Satisfies(v.Stamp)
}

// StandbyComplete reports whether the standby copy has every write, however old it is.
func (v KeptVolume) StandbyComplete() bool {
	return v.Standby.Complete && v.Standby.Usable() && !v.StandbyOutdated()
}

// Usable reports whether the service can start from the copy.
func (c StandbyCopy) Usable() bool { return c.Node != "" && !c.Taken.IsZero() }

// Failover records that a volume was last started from its standby copy.
type Failover struct {
	From NodeID        `cbor:"1,keyasint,omitempty"`
	To   NodeID        `cbor:"6,keyasint,omitempty"`
	At   time.Time     `cbor:"2,keyasint,omitzero"`
	Loss time.Duration `cbor:"3,keyasint,omitempty"` // upper bound for the period whose writes were lost
	By   string        `cbor:"4,keyasint,omitempty"` // user who requested it; empty if it was automatic

	// SetAside is when From, back in the cluster, set its data aside. It deletes the data SetAsideFor
	// later.
	SetAside time.Time `cbor:"5,keyasint,omitzero"`
}
