package changelog

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxEarlier bounds Part.Earlier.
const maxEarlier = 4

// Shown is what a plan showed for one stack.
type Shown struct {
	Plan    string       `cbor:"1,keyasint,omitempty"`
	Content swarm.Digest `cbor:"2,keyasint,omitempty"`
	Risks   []swarm.Risk `cbor:"3,keyasint,omitempty"`
}

// Unapproved returns what a plan showed for the part, if the part waited for it and did not get that approval.
func (p Part) Unapproved(plan string) (Shown, bool) {
	if plan != "" && p.Approval.Plan == plan {
		return Shown{plan, p.To.Content, p.Risks}, p.Approval.At.IsZero()
	}
	if at := slices.IndexFunc(p.Earlier, func(s Shown) bool { return s.Plan == plan }); at >= 0 {
		return p.Earlier[at], true
	}
	return Shown{}, false
}

// keepEarlierPlan remembers the plan that the part waited for before, if it has another one now.
func (p *Part) keepEarlierPlan(before Part) {
	if shown, waited := before.Unapproved(before.Approval.Plan); waited && shown.Plan != p.Approval.Plan {
		p.Earlier = append([]Shown{shown}, p.Earlier[:min(len(p.Earlier), maxEarlier-1)]...)
	}
}
