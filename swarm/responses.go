package swarm

import (
	"fmt"
	"time"
)

// Verification compares what a service's routes respond during a rollout with what they responded before it.
// Unlike an Analysis, it needs neither visitors nor two versions at a time.
type Verification struct {
	Service string    `cbor:"1,keyasint,omitempty"`
	Before  Responses `cbor:"2,keyasint,omitzero"`

	Served       bool      `cbor:"3,keyasint,omitempty"` // unused, but in the records of release 0.5.0
	FailingSince time.Time `cbor:"4,keyasint,omitzero"`  // zero unless the latest observation had errors
	Failure      string    `cbor:"5,keyasint,omitempty"` // the evidence, once the errors have outlasted the warm-up
	Persists     bool      `cbor:"6,keyasint,omitempty"` // the errors have outlasted the rollback too
	Overdue      bool      `cbor:"7,keyasint,omitempty"` // a request has waited unusually long, which an Analysis does not see
}

// Responses describes how the routes of a service respond.
type Responses struct {
	Visitors ResponseCounts `cbor:"1,keyasint,omitzero"`
	Roots    []RootResponse `cbor:"2,keyasint,omitempty"`
}

// ResponseCounts is a sample of visitors' requests, without the failures that a single client can cause.
type ResponseCounts struct {
	Requests    int `cbor:"1,keyasint,omitempty"`
	Failed      int `cbor:"2,keyasint,omitempty"` // Failed <= Requests
	Unavailable int `cbor:"3,keyasint,omitempty"` // status 502 to 504; Unavailable <= Failed
}

// Plus returns the sum of c and d.
func (c ResponseCounts) Plus(d ResponseCounts) ResponseCounts {
	return ResponseCounts{c.Requests + d.Requests, c.Failed + d.Failed, c.Unavailable + d.Unavailable}
}

// RootResponse is the result of a node's own request for the root of a route.
type RootResponse struct {
	Route  string `cbor:"1,keyasint,omitempty"`
	URL    string `cbor:"2,keyasint,omitempty"` // without the scheme
	Status int    `cbor:"3,keyasint,omitempty"` // as a visitor would get it
	Error  string `cbor:"4,keyasint,omitempty"` // why the replica sent no response

	// Atypical means that a working service may fail this request: its visitors log in first, or use gRPC or
	// other URLs. The failure then matters only in comparison with another version.
	Atypical bool `cbor:"5,keyasint,omitempty"`
}

// Failed reports whether the response is a server error. A server that does not implement GET responds with 501.
func (r RootResponse) Failed() bool { return r.Status >= 500 && r.Status != 501 }

// Unavailable reports whether the response is that of an application that may still be starting.
func (r RootResponse) Unavailable() bool { return r.Status >= 502 && r.Status <= 504 }

// String returns, for example, "shop.example.org/ returns 500".
func (r RootResponse) String() string {
	if r.Error != "" {
		return fmt.Sprintf("%s returns %d (%s)", r.URL, r.Status, r.Error)
	}
	return fmt.Sprintf("%s returns %d", r.URL, r.Status)
}

// FailingRoute is a route whose requests keep failing on one node.
type FailingRoute struct {
	Service ServiceID    `cbor:"1,keyasint,omitempty"`
	Route   string       `cbor:"2,keyasint,omitempty"`
	Since   time.Time    `cbor:"3,keyasint,omitzero"`  // by the node's clock
	Percent int          `cbor:"4,keyasint,omitempty"` // of visitors' requests, approximately; 0 if only Root fails
	Root    RootResponse `cbor:"5,keyasint,omitzero"`  // zero unless it fails
}

// ResponseWatch asks the leader to observe the responses of a service. It is not stored.
type ResponseWatch struct {
	Service string
	Key     uint64 // identifies what is deployed; the observation begins again when it changes

	// Baseline asks once, for the recent past. The decision must not be carried out until the result is there.
	Baseline bool

	Task    TaskID        // the replica whose roots are requested
	OldTask TaskID        // one of the previous version, while both serve
	WarmUp  time.Duration // see observation.Report.Warm
	Routes  []Route       // that the service is meant to have; another service may still serve them
}
