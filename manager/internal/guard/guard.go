// Package guard decides whether a change endangers data. It takes values and returns risks, which need
// approval, and refusals. It changes nothing, and does not know what has been approved.
package guard

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// State is an immutable snapshot of the cluster.
type State interface {
	Nodes() []swarm.Node
	HostDirectories() hostdir.Claims
	Volumes() []swarm.KeptVolume
	VolumeNames() []swarm.VolumeName
}

// Cluster is what a change is judged against. Its functions are costly, and are called only if needed.
type Cluster struct {
	State
	Future    func() Future
	HoldsData func(swarm.VolumeID) string  // names a node on which the volume is not empty, or returns ""
	Detached  func() []singlewriter.Writer // of the stacks whose source was removed, unless the change adopts them
	Removed   []swarm.StackName            // by the same change
	Changed   []swarm.StackName            // by the same change
}

// Change is what a change does to one stack. Only Next is never nil.
type Change struct {
	Stack   swarm.StackName
	Former  swarm.StackName // if the stack is renamed
	Before  *swarm.Stack    // the revision that the change builds on
	Healthy *swarm.Stack
	Running *swarm.Stack // the services whose data is in use
	Next    *swarm.Stack
	Mounted *swarm.Stack // Next, if volumes stand in for directories of a working tree

	WorkTree string                // the project's directory, if `gitswarm up` runs the stack
	Dropped  []swarm.VolumeID      // that it was approved to take over, and that no stack declares any more
	Refused  []singlewriter.Writer // of stacks that may be giving it a database, but whose commit was refused

	New      bool // its files have never been accepted under this name
	Resumed  bool // it was admitted earlier, so the other stacks of its commit may be ahead of it or behind
	Switch   bool // a rollback or retry
	Rollback bool // a switch to another commit than the newest
}

// Question is a risk, and how to avoid it if there is a way.
type Question struct {
	swarm.Risk
	Alternative string
}

// Refusal is a danger that no approval lifts.
type Refusal struct {
	Service string // whose volumes cause it; empty if the change as a whole does
	Text    string
	Rival   swarm.StackName // that has the other writer, if Service is set
	Follows bool            // it ends once Rival has deployed its own change, which therefore must not wait for this stack
}

func (c Change) risk(code swarm.RiskCode, service, data, format string, args ...any) swarm.Risk {
	return swarm.Risk{Code: code, Stack: c.Stack, Service: service, Data: data, Text: fmt.Sprintf(format, args...)}
}

func (k Cluster) names() ownership.Names { return k.VolumeNames() }

func (k Cluster) shown(id swarm.VolumeID) string { return k.names().Of(id).Shown() }

func (k Cluster) node(id swarm.NodeID) swarm.Node {
	for _, node := range k.Nodes() {
		if node.ID == id {
			return node
		}
	}
	return swarm.Node{}
}

// fitting returns the nodes that at least one of the writers may run on.
func (k Cluster) fitting(writers ...singlewriter.Writer) (ids []swarm.NodeID) {
	for _, node := range k.Nodes() {
		if slices.ContainsFunc(writers, func(w singlewriter.Writer) bool { return w.Service.Fits(&node) }) {
			ids = append(ids, node.ID)
		}
	}
	return ids
}
