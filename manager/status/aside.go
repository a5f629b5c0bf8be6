package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// AsideCopy is the API view of data that a node has set aside.
type AsideCopy struct {
	Volume   string    `json:"volume"`
	ID       string    `json:"id"`
	Node     string    `json:"node"`
	Hostname string    `json:"hostname,omitempty"`
	Reason   string    `json:"reason" enum:"deleted,replaced,standby,seed" doc:"the volume was deleted or released, a restore or undo replaced the data, it was a standby copy, or it is a seed"`
	Taken    time.Time `json:"taken" doc:"time of its data"`
	Since    time.Time `json:"since" doc:"when it was set aside"`
	Until    time.Time `json:"until" doc:"when its node deletes it, unless the disk gets full earlier"`

	UID        string `json:"uid,omitempty"`
	Generation uint64 `json:"generation,omitempty"`
}

// AsideCopies returns what the nodes have set aside, newest first. It leaves out seeds, which no undo brings back.
func (s Snapshot) AsideCopies() []AsideCopy {
	return slices.DeleteFunc(s.AsideCopiesAndSeeds(), func(c AsideCopy) bool { return c.Reason == string(swarm.AsideSeed) })
}

// AsideCopiesAndSeeds is like AsideCopies, but includes seeds.
func (s Snapshot) AsideCopiesAndSeeds() []AsideCopy {
	copies := []AsideCopy{}
	for _, node := range s.Nodes {
		if node.Description.Volumes == nil {
			continue
		}
		for _, c := range node.Description.Volumes.Aside {
			copies = append(copies, AsideCopy{
				Volume: s.shown(c.Volume), ID: c.ID, Node: string(node.ID), Hostname: node.Description.Hostname, Reason: string(c.Reason),
				Taken: s.timeOfData(node.ID, c), Since: c.Since, Until: c.Since.Add(swarm.SetAsideFor), UID: c.Stamp.UID, Generation: c.Stamp.Generation,
			})
		}
	}
	slices.SortStableFunc(copies, func(a, b AsideCopy) int { return b.Since.Compare(a.Since) })
	return copies
}

// timeOfData can be long before a copy was set aside, as when its node has returned after a failover.
func (s Snapshot) timeOfData(node swarm.NodeID, aside swarm.AsideCopy) time.Time {
	for _, c := range s.copiesOf(aside.Volume).Named(aside.ID, node) {
		if c.Aside.ID == aside.ID { // a backup can have the same ID
			return c.Taken
		}
	}
	return aside.Since
}
