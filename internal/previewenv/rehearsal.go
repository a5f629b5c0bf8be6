package previewenv

import "github.com/gitswarm/gitswarm/swarm"

// Rehearsal is the result of deploying a preview's commit over the running release, on fresh data.
type Rehearsal struct {
	Revision swarm.Revision `cbor:"1,keyasint,omitempty"` // the commit that it tests
}
