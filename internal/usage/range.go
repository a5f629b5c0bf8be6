package usage

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// An archive has a frame for each Interval of the last FineRetention, and one for each CoarseStep before that.
const (
	Retention     = 31 * 24 * time.Hour // a day more than promised, so that a range of 30 days is complete
	FineRetention = 24 * time.Hour
	CoarseStep    = 10 * time.Minute
)

// These limits keep a Report within the size of a message to a manager.
const (
	MaxWindows = 250
	MaxTop     = 100
)

// Window is the time from Since until just before Until.
type Window struct {
	Since time.Time `cbor:"1,keyasint,omitzero" json:"since"`
	Until time.Time `cbor:"2,keyasint,omitzero" json:"until"`
}

// Range asks a node for its usage in some windows. A window gets the frames that lie wholly within it.
type Range struct {
	Windows []Window           `cbor:"1,keyasint,omitempty"` // in order, without overlap
	Stack   *swarm.LogSelector `cbor:"2,keyasint,omitempty"` // nil selects all services and the host
	Names   []StackName        `cbor:"3,keyasint,omitempty"` // select the stack's keys that have no owner

	// The Top services by memory, and those by CPU, get points. So do all if there are no more than twice as many.
	Top int `cbor:"4,keyasint,omitempty"`
}

// StackName is a name that a stack had for some time. A zero Until means that it still has it.
type StackName struct {
	Name   swarm.StackName `cbor:"1,keyasint,omitempty"`
	During Window          `cbor:"2,keyasint,omitzero"`
}

// Selects reports whether the range asks for what a service used in a window.
func (r *Range) Selects(key Key, w Window) bool {
	stack, s := key.Service.Stack(), r.Stack
	switch {
	case s == nil:
		return true
	case key.Owner.Key == "":
		return slices.ContainsFunc(r.Names, func(n StackName) bool {
			return n.Name == stack && w.Until.After(n.During.Since) && (n.During.Until.IsZero() || w.Since.Before(n.During.Until))
		})
	}
	return s.Key == key.Owner.Key || s.Stack == stack && (s.AnySource || slices.Contains(s.Sources, key.Owner.Source))
}

// Report is a node's response to a Range.
type Report struct {
	Host     Series   `cbor:"1,keyasint,omitzero"` // of a stack, only Observed
	Services []Series `cbor:"2,keyasint,omitempty"`
}

// Series is the usage of a service or a host on one node.
type Series struct {
	Key    Key             `cbor:"1,keyasint,omitzero"`
	Total  Totals          `cbor:"2,keyasint,omitzero"`
	Points map[int]*Totals `cbor:"3,keyasint,omitempty"` // by index in Range.Windows
}

// Add adds usage to the total and to the point of a window.
func (s *Series) Add(window int, totals *Totals) {
	if s.Points == nil {
		s.Points = map[int]*Totals{}
	}
	if s.Points[window] == nil {
		s.Points[window] = new(Totals)
	}
	s.Points[window].Add(totals)
	s.Total.Add(totals)
}
