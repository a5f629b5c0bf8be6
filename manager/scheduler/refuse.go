package scheduler

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// refusal is why a node can't have a task. The zero value refuses nothing.
type refusal struct {
	text string // "drained", "not enough memory"

	// Of a shortage.
	reserved, free int64
	unit           unit

	way string // out of it, if every node refuses for this
}

// unit says how an amount is written.
type unit int

const (
	unitNone unit = iota
	unitBytes
	unitCores
	unitPieces
)

func (u unit) write(n int64) string {
	switch u {
	case unitBytes:
		return bytes(n)
	case unitCores:
		return cores(n)
	}
	return strconv.FormatInt(n, 10)
}

func reason(text string) refusal { return refusal{text: text} }

// demand is a wanted task, read.
type demand struct {
	*Wanted
	constraints []swarm.Constraint
	unreadable  string // why a constraint can't be read: it holds on no node
}

func newDemand(w *Wanted) demand {
	d := demand{Wanted: w}
	for _, text := range w.Constraints {
		c, err := swarm.ParseConstraint(text)
		if err != nil {
			d.unreadable = err.Error()
			return d
		}
		d.constraints = append(d.constraints, c)
	}
	return d
}

// refuses returns why the task can't have this node, where so many tasks of
// its service are already.
func (d demand) refuses(r *nodeUsage, there int) refusal {
	for _, why := range []refusal{d.unsuited(r), d.volumeElsewhere(r), d.lacks(r, there)} {
		if why.text != "" {
			return why
		}
	}
	return refusal{}
}

// unsuited judges what the node is: nothing that a task changes.
func (d demand) unsuited(r *nodeUsage) refusal {
	switch {
	case r.node.State == swarm.NodeUnknown || r.node.State == "":
		return reason("no heartbeat yet")
	case r.node.State != swarm.NodeReady:
		return reason(string(r.node.State))
	case r.node.Availability != swarm.NodeActive:
		return reason(string(r.node.Availability))
	case d.unreadable != "":
		return reason(d.unreadable + ", so it is not met")
	}
	for _, c := range d.constraints {
		if !c.Holds(r.node) {
			return refusal{text: "constraint " + c.String() + " is not met", way: labelling(c)}
		}
	}
	own := r.node.Description.OS + "/" + r.node.Description.Arch
	if len(d.Platforms) > 0 && !slices.Contains(d.Platforms, own) {
		return reason("the image is not available for " + own)
	}
	return refusal{}
}

// labelling is how a node is given the label that a constraint asks for.
func labelling(c swarm.Constraint) string {
	name, isLabel := strings.CutPrefix(c.Key, "node.labels.")
	if !isLabel || c.Not {
		return ""
	}
	return ". To add the label, run `gitswarm node label NODE " + name + "=" + c.Value + "`"
}

// volumeElsewhere says which volume of the task is on other nodes only, is on its way to
// one, or has not gone from here yet.
func (d demand) volumeElsewhere(r *nodeUsage) refusal {
	here := func(v swarm.KeptVolume) bool { return v.Node == r.node.ID }
	if at := slices.IndexFunc(d.Dropped, here); at >= 0 {
		return reason("an old copy of volume " + d.volumeName(d.Dropped[at].ID) + " is still being removed")
	}
	for _, volume := range d.Volumes {
		switch hold := ownership.HoldOn(volume, nil); {
		case !hold.Exclusive:
		case hold.Operation == ownership.Failover:
			return reason("volume " + d.volumeName(volume.ID) + " is failing over to node " + string(hold.To) + ", so it is unavailable")
		case hold.Operation == ownership.Move:
			return reason("volume " + d.volumeName(volume.ID) + " is moving to node " + string(hold.To) + ", so it is unavailable")
		default:
			return reason("volume " + d.volumeName(volume.ID) + " is being backed up or restored, so it is unavailable")
		}
		same := func(v swarm.KeptVolume) bool { return v.ID == volume.ID && here(v) }
		if !slices.ContainsFunc(d.Volumes, same) {
			return reason("volume " + d.volumeName(volume.ID) + " is on node " + string(volume.Node) + ", so it is unavailable")
		}
	}
	return refusal{}
}

// lacks says what the node has too little of, beside its other tasks. Once it refuses, it refuses
// until a task leaves.
func (d demand) lacks(r *nodeUsage, there int) refusal {
	if d.MaxPerNode > 0 && there >= d.MaxPerNode {
		return reason("max_replicas_per_node " + strconv.Itoa(d.MaxPerNode) + " is reached")
	}
	if why := d.tooSmall(r); why.text != "" {
		return why
	}
	for _, port := range d.HostPorts {
		if why := portTaken(r, port, d.TakesPorts); why.text != "" {
			return why
		}
	}
	return refusal{}
}

func (d demand) tooSmall(r *nodeUsage) refusal {
	need, has := d.Reservations, r.node.Description.Resources
	if free := max(has.Memory-r.memory, 0); need.Memory > free {
		return refusal{text: "not enough memory", reserved: need.Memory, free: free, unit: unitBytes}
	}
	if free := max(has.NanoCPUs-r.cpus, 0); need.NanoCPUs > free {
		return refusal{text: "not enough CPU", reserved: need.NanoCPUs, free: free, unit: unitCores}
	}
	for _, generic := range need.Generic {
		if count, free, _ := r.pieces(generic); count > free {
			return refusal{text: "not enough " + generic.Kind, reserved: count, free: free, unit: unitPieces}
		}
	}
	return refusal{}
}

func portTaken(r *nodeUsage, port swarm.Port, fromOthers bool) refusal {
	if port.Published == 0 {
		return refusal{}
	}
	holder := ""
	if !fromOthers && r.busyPort(port) {
		holder = "another process"
	}
	for _, held := range r.ports {
		if held.port.Excludes(port) {
			holder = string(held.service)
		}
	}
	if holder == "" {
		return refusal{}
	}
	return reason("port " + strconv.Itoa(int(port.Published)) + "/" + string(protocolOf(port)) + " is in use by " + holder)
}
