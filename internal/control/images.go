package control

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// NodeImages lists the images stored on a node, or the images pruned from it.
type NodeImages struct {
	Node     string  `json:"node"`
	Hostname string  `json:"hostname"`
	Images   []Image `json:"images"`
	Error    string  `json:"error,omitempty" doc:"why the request failed on this node"`
}

// Image is a container image on a node.
type Image struct {
	Repository string            `json:"repository"`
	Digest     string            `json:"digest"`
	Size       int64             `json:"size" doc:"bytes on disk; shared layers are counted once per image"`
	LastUsed   time.Time         `json:"last_used"`
	Use        string            `json:"use" enum:"running,current,stored,rollback,unused" doc:"why the image is retained"`
	Services   []swarm.ServiceID `json:"services,omitempty" doc:"services that use the image"`
	Tags       []string          `json:"tags,omitempty" doc:"of a pushed image"`
}
