// Package ownership determines two things about a volume: who refers to it, and which operation
// holds it. Code that deletes, moves, restores or abandons data checks both here first.
//
// The package is pure. It does not know what is in a volume, and it starts and ends no operation.
package ownership

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Operation is something that needs a volume to itself until it ends. A transfer is none: it takes
// one log entry, and until then it is a Reference of the commit that asks for it.
type Operation string

// The operations.
const (
	Idle     Operation = ""
	Move     Operation = "move"
	Failover Operation = "failover"
	Restore  Operation = "restore" // or an undo
	Backup   Operation = "backup"  // of the files; a dump holds nothing
)

// Hold is the operation that holds a copy of a volume.
type Hold struct {
	Operation Operation
	To        swarm.NodeID // has the data afterwards; empty for a backup
	Exclusive bool         // no task may use the volume now
}

// Active reports whether an operation holds the volume.
func (h Hold) Active() bool { return h.Operation != Idle }

// Relocates reports whether the volume is on its way to another node.
func (h Hold) Relocates() bool { return h.Operation == Move || h.Operation == Failover }

// HoldOn returns the hold on a copy of a volume. Without the restores, a restore counts as a backup
// once it has locked the volume, and as nothing before that.
func HoldOn(v swarm.KeptVolume, restores []swarm.Restore) Hold {
	switch restore, restoring := Restoring(restores, v.ID); {
	case v.FailingOver():
		return Hold{Failover, v.Standby.Node, true}
	case v.Moving():
		return Hold{Move, v.Move.To, v.Held || !v.Precopying()}
	case restoring:
		return Hold{Restore, restore.To, v.Held}
	case v.Held:
		return Hold{Backup, "", true}
	}
	return Hold{}
}

// Restoring returns the unfinished restore of a volume. Drills do not count, because they never
// touch it.
func Restoring(restores []swarm.Restore, id swarm.VolumeID) (swarm.Restore, bool) {
	for _, r := range restores {
		if r.Volume == id && !r.Phase.Ended() && !r.Staging.Drill {
			return r, true
		}
	}
	return swarm.Restore{}, false
}

// NeedsCopyOn reports whether a volume has or is getting a copy on a node.
func NeedsCopyOn(v swarm.KeptVolume, node swarm.NodeID) bool {
	return v.Standby.Node == node || v.Standby.Next == node || v.Moving() && v.Move.To == node
}

// Successor returns the record of the copy that has taken the place of data that a node set aside,
// or the zero value. The copy of another replica is not a successor.
func Successor(aside swarm.AsideCopy, node swarm.NodeID, records []swarm.KeptVolume) swarm.KeptVolume {
	current := slices.DeleteFunc(slices.Clone(records), func(v swarm.KeptVolume) bool {
		return !v.Current() || aside.Slots != "" && v.Slots != "" && !v.Slots.Overlaps(aside.Slots)
	})
	for _, succeeds := range []func(swarm.KeptVolume) bool{
		func(v swarm.KeptVolume) bool { return v.Node == node },
		func(v swarm.KeptVolume) bool {
			uid := aside.Stamp.UID
			return uid != "" && (v.Stamp.UID == uid || v.Stamp.Replaces == uid)
		},
		func(v swarm.KeptVolume) bool { return v.Slots.Overlaps(aside.Slots) },
		func(v swarm.KeptVolume) bool { // it started empty afterwards
			return len(current) == 1 && cmp.Or(v.Stamp.Created, v.Created).After(aside.Since)
		},
	} {
		if at := slices.IndexFunc(current, succeeds); at >= 0 {
			return current[at]
		}
	}
	return swarm.KeptVolume{}
}

// ReplacedBy selects the records whose data a restore replaces, wholly or in part. An undo, and a restore
// with slots, leave the copies of other replicas alone.
func ReplacedBy(r swarm.Restore, records []swarm.KeptVolume) []swarm.KeptVolume {
	all := r.Staging.Undo == "" && r.Slots == ""
	return slices.DeleteFunc(slices.Clone(records), func(v swarm.KeptVolume) bool {
		return !v.Current() || !all && v.Node != r.Node && v.Node != r.To && !v.Slots.Overlaps(r.Slots)
	})
}

// Remaining returns the slots whose data stays in a copy when a restore replaces the rest of it.
func Remaining(r swarm.Restore, v swarm.KeptVolume) swarm.SlotSet {
	if r.Slots == "" {
		return ""
	}
	return v.Slots.Without(r.Slots)
}

// Err returns why another operation cannot start, and what to do about it. It returns nil if
// nothing holds the volume.
func (h Hold) Err(name string, hostname func(swarm.NodeID) string) error {
	switch h.Operation {
	case Move:
		return fmt.Errorf("volume %s is moving to node %s; wait for that, or run `gitswarm volume move %[1]s --cancel`", name, hostname(h.To))
	case Failover:
		return fmt.Errorf("volume %s is failing over to node %s; `gitswarm volume ls` shows when that has finished", name, hostname(h.To))
	case Restore:
		return fmt.Errorf("volume %s is being restored; wait for that, or run `gitswarm volume restore %[1]s --cancel`", name)
	case Backup:
		return fmt.Errorf("volume %s is being backed up; wait for that, or run `gitswarm volume backup %[1]s --cancel`", name)
	}
	return nil
}
