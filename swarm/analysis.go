package swarm

import (
	"fmt"
	"slices"
	"time"
)

// Canary holds a service's rollout at one new replica. The zero value means no canary.
type Canary struct {
	Weight   int           `cbor:"1,keyasint,omitempty"` // percentage of HTTP requests for the new replica, 1 to 99
	Duration time.Duration `cbor:"2,keyasint,omitempty"`
}

// Analysis compares the new replicas of one service with its old ones during a rollout, by the
// HTTP requests that they fail. It also holds the state of the service's canary.
type Analysis struct {
	Service string `cbor:"1,keyasint,omitempty"`
	Spec    Digest `cbor:"2,keyasint,omitempty"` // of the new replicas
	ID      uint64 `cbor:"3,keyasint,omitempty"` // proxies count from zero when it changes
	Lost    int    `cbor:"4,keyasint,omitempty"` // new tasks that had been lost with their nodes when ID was set

	Weight int       `cbor:"5,keyasint,omitempty"` // of the canary; 0 if there is none or it was promoted
	Since  time.Time `cbor:"6,keyasint,omitzero"`  // when the canary began to serve
	Until  time.Time `cbor:"7,keyasint,omitzero"`  // when it is promoted automatically; set with Since

	// Admitted are new tasks without a health check that have warmed up next to the tasks they
	// replace. They receive HTTP requests, but no other connections yet. Sorted.
	Admitted []TaskID `cbor:"8,keyasint,omitempty"`

	Traffic Traffic   `cbor:"9,keyasint,omitzero"`
	Updated time.Time `cbor:"10,keyasint,omitzero"`  // when Traffic last changed
	Failed  bool      `cbor:"11,keyasint,omitempty"` // the new replicas are significantly worse; Traffic is final
}

// HoldsCanary reports whether a canary is serving and the rollout waits for its promotion.
func (r Rollout) HoldsCanary() bool {
	return r.Phase == PhaseProgressing &&
		slices.ContainsFunc(r.Analyses, func(a Analysis) bool { return a.Weight > 0 && !a.Since.IsZero() })
}

// Traffic counts the HTTP requests of an Analysis. New and Old include only the requests that a
// proxy assigned at random while both versions were available.
type Traffic struct {
	New RequestCounts `cbor:"1,keyasint,omitzero"`
	Old RequestCounts `cbor:"2,keyasint,omitzero"`

	// Expected is the sum, over all failed requests, of the probability that the request had of
	// going to a new replica, in units of 1/ShareScale. If both versions are equally good, it is
	// the expected value of New.Failed.
	Expected uint64 `cbor:"3,keyasint,omitempty"`

	Skipped uint64 `cbor:"4,keyasint,omitempty"` // requests that were pinned to a replica, or had only one version to go to
}

// ShareScale is the fixed-point representation of probability 1.
const ShareScale = 1_000_000

// RequestCounts counts the requests to one version of a service.
type RequestCounts struct {
	Requests   uint64 `cbor:"1,keyasint,omitempty"` // with a known outcome
	Failed     uint64 `cbor:"2,keyasint,omitempty"` // Failed <= Requests
	Unanswered uint64 `cbor:"3,keyasint,omitempty"` // in flight or abandoned; not part of Requests
}

// Plus returns the sum of t and u.
func (t Traffic) Plus(u Traffic) Traffic {
	sum := func(a, b RequestCounts) RequestCounts {
		return RequestCounts{a.Requests + b.Requests, a.Failed + b.Failed, a.Unanswered + b.Unanswered}
	}
	return Traffic{sum(t.New, u.New), sum(t.Old, u.Old), t.Expected + u.Expected, t.Skipped + u.Skipped}
}

// String returns the evidence for users: "14 of 52 requests failed, against 0 of 310".
func (t Traffic) String() string {
	return fmt.Sprintf("%d of %d requests failed, against %d of %d", t.New.Failed, t.New.Requests, t.Old.Failed, t.Old.Requests)
}

// TrafficSplit tells the proxies to divide a service's requests between its new and old replicas,
// and to count the outcomes.
type TrafficSplit struct {
	Analysis uint64   `cbor:"1,keyasint,omitempty"` // Analysis.ID
	New      []TaskID `cbor:"2,keyasint,omitempty"` // new tasks that take requests, from Backends or Others; sorted
	Weight   int      `cbor:"3,keyasint,omitempty"` // percentage for New; 0 divides by the number of replicas
	Checked  bool     `cbor:"4,keyasint,omitempty"` // New passed a health check, so a refused connection is a failure
}

// TrafficReport is what one proxy process has counted for a TrafficSplit so far.
type TrafficReport struct {
	Service  ServiceID `cbor:"1,keyasint,omitempty"`
	Analysis uint64    `cbor:"2,keyasint,omitempty"`
	Counter  uint64    `cbor:"3,keyasint,omitempty"` // random; a restarted proxy counts from zero under a new one
	Traffic  Traffic   `cbor:"4,keyasint,omitzero"`
}
