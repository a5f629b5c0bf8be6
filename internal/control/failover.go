package control

import "time"

// FailoverPlan describes a failover of volumes to their standby copies.
type FailoverPlan struct {
	Text       string    `json:"text" doc:"what happens, and which data is lost"`
	Volumes    []string  `json:"volumes" doc:"all volumes that fail over together"`
	From       string    `json:"from" doc:"ID of the node that holds the volumes"`
	To         string    `json:"to" doc:"ID of the node that holds the standby copies"`
	Switchover bool      `json:"switchover" doc:"the volumes' node is up, so they are moved without loss"`
	Lossless   bool      `json:"lossless,omitempty" doc:"no writes are lost: it is a switchover, or the copies are complete"`
	Taken      time.Time `json:"taken" doc:"the copies have every write up to this time"`
	Warnings   []string  `json:"warnings,omitempty"`
}

// FailoverOptions modifies a request for a failover.
type FailoverOptions struct {
	DryRun   bool // only return the plan
	Lossless bool // refuse if writes would be lost
}
