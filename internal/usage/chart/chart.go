// Package chart declares the API's responses about usage, which the CLI shares. It computes nothing.
package chart

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
)

// StackUsage is the response of GET /v1/stacks/{stack}/usage.
type StackUsage struct {
	Services map[string][]usage.ServicePoint `json:"services" doc:"by service name, oldest first"`
	Missing  int                             `json:"missing" doc:"number of nodes that contributed no samples"`

	Range      *UsageRange      `json:"range,omitempty" doc:"with since"`
	Comparison *UsageComparison `json:"comparison,omitempty" doc:"with change"`
}

// NodeUsage is the response of GET /v1/usage.
type NodeUsage struct {
	Nodes map[string][]usage.NodePoint `json:"nodes" doc:"by node ID, oldest first; with since and without node, one point for the whole range"`

	Services map[string][]usage.ServicePoint `json:"services,omitempty" doc:"with since and node: the services that used most, by STACK/SERVICE"`
	Range    *UsageRange                     `json:"range,omitempty" doc:"with since"`
}

// UsageRange describes the time range of a response.
type UsageRange struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	Step  int       `json:"step" doc:"seconds that a point covers; a step without a point is a gap"`

	Totals      map[string]usage.ServicePoint `json:"totals" doc:"the whole range as one point for each service, including removed ones"`
	Markers     []UsageMarker                 `json:"markers" doc:"oldest first"`
	Unavailable []UnavailableNode             `json:"unavailable" doc:"nodes whose usage is not included"`
}

// The kinds of markers.
const (
	Change  = "change"
	Restart = "restart"
	OOMKill = "oom"
)

// UsageMarker is an event on a chart.
type UsageMarker struct {
	At   time.Time `json:"at"`
	Kind string    `json:"kind" enum:"change,restart,oom"`

	Service string `json:"service,omitempty" doc:"of a restart or OOM kill; a key of totals"`
	Count   int64  `json:"count,omitempty" doc:"restarts or OOM kills within the step; at is the first"`

	Change      string            `json:"change,omitempty" doc:"such as c-42; absent for a rollout that has no record"`
	ChangeKind  string            `json:"changeKind,omitempty" doc:"such as commit, variables or rollback"`
	Revision    string            `json:"revision,omitempty"`
	Author      string            `json:"author,omitempty" doc:"the user, or the commit's author"`
	Summary     string            `json:"summary,omitempty"`
	Outcome     string            `json:"outcome,omitempty"`
	Regressions []UsageRegression `json:"regressions,omitempty" doc:"what got clearly worse with the change"`
}

// The metrics of regressions.
const (
	Memory      = "memory"
	Latency     = "latency"
	LatencyMean = "latencyMean"
	Errors      = "errors"
)

// UsageRegression is a metric that was clearly worse after a change than before it.
type UsageRegression struct {
	Service  string  `json:"service"`
	Metric   string  `json:"metric" enum:"memory,latency,latencyMean,errors"`
	Before   float64 `json:"before" doc:"bytes, seconds, or the share of requests that failed"`
	After    float64 `json:"after"`
	Earliest string  `json:"earliest,omitempty" doc:"the cause may be any change from this one on, because there is too little data between them"`
}

// The reasons why a node is unavailable.
const (
	Down     = "down"
	Outdated = "outdated"
	Silent   = "no-response"
)

// UnavailableNode is a node that did not report its usage.
type UnavailableNode struct {
	Node   string `json:"node" doc:"its hostname"`
	Reason string `json:"reason" enum:"down,outdated,no-response" doc:"outdated: it or its manager runs an older build"`
}

// UsageComparison compares the time before a change with the time after it.
type UsageComparison struct {
	Change      UsageMarker         `json:"change"`
	Before      usage.Window        `json:"before" doc:"at most a day, since the previous change"`
	After       usage.Window        `json:"after" doc:"at most a day, until the next change; empty until the change has ended"`
	Services    []ServiceComparison `json:"services" doc:"by name"`
	Unavailable []UnavailableNode   `json:"unavailable"`
}

// ServiceComparison is the part of a comparison that concerns one service.
type ServiceComparison struct {
	Service     string         `json:"service"`
	Memory      ComparedMetric `json:"memory" doc:"bytes on average"`
	ReplicaPeak ComparedMetric `json:"replicaPeak" doc:"bytes of one container"`
	Latency     ComparedMetric `json:"latency" doc:"95th percentile in seconds"`
	LatencyMean ComparedMetric `json:"latencyMean" doc:"seconds"`
	Errors      ComparedMetric `json:"errors" doc:"share of requests with a 5xx response, from 0 to 1"`
}

// The verdicts of a comparison.
const (
	Higher  = "higher"
	Lower   = "lower"
	Similar = "similar"
	Unknown = "unknown"
)

// ComparedMetric is one metric before and after a change.
type ComparedMetric struct {
	Before  *float64 `json:"before,omitempty" doc:"absent if there is too little data"`
	After   *float64 `json:"after,omitempty" doc:"likewise"`
	Verdict string   `json:"verdict" enum:"higher,lower,similar,unknown" doc:"unknown: too little data"`
}
