package status

import "time"

// Stopped describes a stack that an operator has stopped.
type Stopped struct {
	By       string    `json:"by,omitempty"`
	At       time.Time `json:"at"`
	Stopping int       `json:"stopping" doc:"containers on reachable nodes that have not exited yet"`
}
