// Package copies lists every copy of a volume's data. Whatever chooses data, or shows a user which
// data exists, chooses from this list.
//
// The package is pure. It asks no node and reads no bucket: a caller that is about to act refreshes
// the State first.
package copies

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// Kind is the origin of a copy.
type Kind string

// The kinds of copy.
const (
	Live    Kind = "live"    // the files that the volume's services use
	Found   Kind = "found"   // files on a node that the cluster has no record of
	Standby Kind = "standby" // kept up to date on a second node
	Moved   Kind = "moved"   // left on the source node by a move
	Aside   Kind = "aside"   // deleted or replaced, and kept for swarm.SetAsideFor
	Backup  Kind = "backup"  // on a node, in a bucket, or both
	Window  Kind = "window"  // a continuous backup in a bucket, which has the data of any moment up to Taken

	// Seed is a backup that was loaded, and perhaps masked, for other environments to start with. It is listed,
	// but it is no copy of the volume's own data: see List.WithoutSeeds.
	Seed Kind = "seed"
)

// kinds orders copies whose data is equally old: the ones that are cheaper to use come first.
var kinds = []Kind{Live, Found, Standby, Moved, Aside, Backup, Window, Seed}

// Defect is a reason not to choose a copy unless a user names it.
type Defect string

// The defects.
const (
	Intact      Defect = ""
	Faulty      Defect = "faulty"       // the directory is missing or has other files; see swarm.VolumeFault
	Outdated    Defect = "outdated"     // a standby copy or found files that predate a restore or replacement
	Empty       Defect = "empty"        // it has no files
	Lost        Defect = "lost"         // a backup that is missing or corrupt
	FailedDrill Defect = "failed-drill" // a backup that could not be restored
	Temporary   Defect = "temporary"    // a backup that was taken to fill another stack; see swarm.Backup
	Forked      Defect = "forked"       // a backup of another copy of this cluster; see Diverged
	Rejected    Defect = "rejected"     // data that a user has replaced on purpose; see State.rejected
	Damaged     Defect = "damaged"      // a window that lacks an object; other parts of it may still be restored
)

// Pending is the ID of deleted or replaced data that its node has not set aside yet, usually because
// the node is down.
const Pending = "pending"

// Copy is one copy of a volume's data.
type Copy struct {
	Volume swarm.VolumeID
	ID     string // unique among the copies of a volume, together with Node
	Kind   Kind
	Node   swarm.NodeID // empty for a backup that is only in a bucket
	Target string       // the backup target that has it, if any; see also Backup.Second

	Stamp swarm.VolumeStamp // its lineage; zero for data from before volumes had an identity
	Slots swarm.SlotSet     // the replicas whose data it holds; empty means any

	Taken    time.Time // it has no write that is later than this
	Complete bool      // it has every write, so Taken is the present
	Size     int64     // in bytes; 0 if it is unknown

	Reachable bool // its node is up, or its bucket is a target of the cluster
	Verified  bool // a backup that has passed a drill, or files whose identity their node has checked
	Defect    Defect

	// The record that the copy was derived from. A standby copy has that of its volume.
	Record swarm.KeptVolume
	Aside  swarm.AsideCopy
	Backup swarm.Backup
	Window continuous.Window
}

// Usable reports whether the copy can be read now, and nothing is known to be wrong with it.
func (c Copy) Usable() bool { return c.Reachable && c.Defect == Intact }

// FailsOver reports whether it is the copy that a failover promotes. That of a former standby node can only be restored.
func (c Copy) FailsOver() bool { return c.Kind == Standby && c.Node == c.Record.Standby.Node }

// State is what a cluster knows about data. Records of other volumes are ignored.
type State struct {
	Now      time.Time
	Cluster  swarm.Cluster
	Nodes    []swarm.Node
	Records  []swarm.KeptVolume
	Backups  []swarm.Backup
	Restores []swarm.Restore
	Windows  []continuous.Window
	Targets  []swarm.BackupTarget
	Disks    map[swarm.NodeID]swarm.DiskUsage // optional; gives the copies on nodes their sizes

	Abandoned []Abandonment // only Awaiting needs them
}

// Of returns every copy of a volume, the newest data first, and then its seeds. It leaves out what never held
// the data, such as a failed backup or a standby copy before its first sync, and what was on a removed
// node. The exception is the live copy, whose record stays until the volume is recovered or abandoned.
func Of(volume swarm.VolumeID, s State) List {
	s.Records = slices.DeleteFunc(slices.Clone(s.Records), func(v swarm.KeptVolume) bool { return v.ID != volume })
	list := slices.Concat(s.recorded(), s.found(volume), s.aside(volume), s.backups(volume), s.windows(volume))
	list.correctTimes()
	list.addSizes(s.Disks)
	slices.SortStableFunc(list, func(a, b Copy) int {
		if a.Complete != b.Complete { // whatever the clocks of the nodes say
			if a.Complete {
				return -1
			}
			return 1
		}
		if a.Kind != b.Kind && (a.Kind == Seed || b.Kind == Seed) { // the data of a seed is older than its Taken
			return a.rank() - b.rank()
		}
		return cmp.Or(b.Taken.Compare(a.Taken), a.rank()-b.rank(),
			cmp.Compare(b.Stamp.Generation, a.Stamp.Generation), cmp.Compare(b.ID, a.ID))
	})
	return list
}

// rank orders copies whose data is equally old. A retired standby copy follows the files that it copied.
func (c Copy) rank() int {
	rank := 2 * slices.Index(kinds, c.Kind)
	if c.Aside.Reason == swarm.AsideStandby {
		rank++
	}
	return rank
}

func (s State) findNode(id swarm.NodeID) *swarm.Node {
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return &s.Nodes[i]
		}
	}
	return nil
}

func (s State) node(id swarm.NodeID) (member, up bool) {
	node := s.findNode(id)
	return node != nil, node != nil && node.State != swarm.NodeDown
}

// lastSeen returns when a member of the cluster could last have written to its disk.
func (s State) lastSeen(node *swarm.Node) time.Time {
	if node.State == swarm.NodeDown && !node.Since.IsZero() {
		return node.Since
	}
	return s.Now
}

// recorded returns the live copies, their standby copies, and the copies that moves have left.
func (s State) recorded() (list List) {
	for _, v := range s.Records {
		c := Copy{Volume: v.ID, Node: v.Node, Stamp: v.Stamp, Slots: v.Slots, Record: v}
		member, up := s.node(v.Node)
		switch c.Reachable = up; {
		case v.Mount != nil:
		case !v.Dropped.IsZero():
			list = append(list, s.pending(v)...)
		case v.Current():
			c.ID, c.Kind, c.Taken, c.Complete = string(Live), Live, s.Now, true
			if c.Verified = up && v.Fault == ""; v.Fault != "" {
				c.Defect = Faulty
			}
			list = slices.Concat(list, List{c}, s.standby(v), s.earlierStandby(v))
		case member:
			c.ID, c.Kind, c.Taken = string(Moved), Moved, v.Move.Ended
			list = append(list, c)
		}
	}
	return list
}

// pending returns the data of a dropped volume that its node has yet to set aside.
func (s State) pending(v swarm.KeptVolume) List {
	node := s.findNode(v.Node)
	if node == nil || !v.Aside {
		return nil
	}
	report := node.Description.Volumes
	if _, exists := report.Find(v.ID); !exists && report != nil && !report.Partial && !report.Awaited {
		return nil
	}
	return List{{
		Volume: v.ID, ID: Pending, Kind: Aside, Node: v.Node, Stamp: v.Stamp, Slots: v.Slots,
		Taken: earlier(v.Dropped, s.lastSeen(node)), Record: v,
	}}
}

// standby returns the copy that v.Standby describes.
func (s State) standby(v swarm.KeptVolume) List {
	member, up := s.node(v.Standby.Node)
	if !member || !v.Standby.Usable() {
		return nil
	}
	c := Copy{
		Volume: v.ID, ID: string(Standby), Kind: Standby, Node: v.Standby.Node, Stamp: v.Standby.Stamp, Slots: v.Slots,
		Taken: v.Standby.Taken, Reachable: up, Record: v,
	}
	if v.StandbyOutdated() {
		c.Defect = Outdated
	}
	if v.StandbyComplete() {
		c.Taken, c.Complete = s.Now, true
	}
	return List{c}
}

func (s State) earlierStandby(v swarm.KeptVolume) List {
	earlier := v
	earlier.Standby = v.EarlierStandby
	list := s.standby(earlier)
	if len(list) == 0 || v.EarlierStandby.Node == v.Standby.Node {
		return nil
	}
	list[0].Record = v
	return list
}

// found returns the directories that nodes report and that no record accounts for, as after a cluster restore
// or when a host has joined again. The time of their last write is unknown, so they count as recent, unless
// something shows that the volume went on without them.
func (s State) found(volume swarm.VolumeID) (list List) {
	newest := swarm.UnrecordedCopies(volume, s.Nodes, s.Records)
	for i := range s.Nodes {
		node := &s.Nodes[i]
		disk, exists := node.Description.Volumes.Find(volume)
		accounts := func(v swarm.KeptVolume) bool { return v.Node == node.ID && (v.Fault == "" || disk.Stamp.UID == "") }
		if !exists || slices.ContainsFunc(s.Records, accounts) {
			continue
		}
		v := swarm.KeptVolume{ID: volume, Node: node.ID, Created: disk.Stamp.Created, Stamp: disk.Stamp, Slots: disk.Slots}
		c := Copy{
			Volume: volume, ID: string(Found), Kind: Found, Node: v.Node, Stamp: v.Stamp, Slots: v.Slots,
			Taken: s.lastSeen(node), Reachable: node.State != swarm.NodeDown, Record: v,
		}
		superseded := !slices.ContainsFunc(newest, func(n swarm.KeptVolume) bool { return n.Node == v.Node })
		if superseded || disk.MovedTo != "" || s.outdated(v) {
			c.Defect, c.Taken = Outdated, disk.Stamp.Since // the only time that is known
		}
		list = append(list, c)
	}
	return list
}

// outdated reports whether found files are not the data that the volume's record expects. Since
// distinguishes generations that got the same number after a cluster restore.
func (s State) outdated(found swarm.KeptVolume) bool {
	expected := false
	for _, v := range s.Records {
		sameSlots := v.Slots == "" || found.Slots == "" || v.Slots.Overlaps(found.Slots)
		if !v.Current() || v.Stamp.UID == "" || !sameSlots {
			continue
		}
		if found.Stamp.Satisfies(v.Stamp) && !found.Stamp.Since.Before(v.Stamp.Since) {
			return false
		}
		expected = true
	}
	return expected
}

func (s State) aside(volume swarm.VolumeID) (list List) {
	for i := range s.Nodes {
		node := &s.Nodes[i]
		if node.Description.Volumes == nil {
			continue
		}
		for _, a := range node.Description.Volumes.Aside {
			if a.Volume != volume {
				continue
			}
			c := Copy{
				Volume: volume, ID: a.ID, Kind: Aside, Node: node.ID, Stamp: a.Stamp, Slots: a.Slots,
				Taken: cmp.Or(a.Taken, a.Since), Size: a.Size, Reachable: node.State != swarm.NodeDown, Aside: a,
			}
			if s.rejected(a) {
				c.Defect = Rejected
			}
			switch a.Reason {
			case swarm.AsideEmpty:
				c.Defect = Empty
			case swarm.AsideSeed:
				c.Kind = Seed
			case swarm.AsideStandby: // a node with an older build does not report the last sync
				c.Taken = cmp.Or(a.Taken, a.Stamp.Since)
			}
			list = append(list, c)
		}
	}
	return list
}

// rejected reports whether a user has replaced data with an undo, or with a restore on the node that had it. Any other
// restore may have replaced it only because its node was lost.
func (s State) rejected(a swarm.AsideCopy) bool {
	return slices.ContainsFunc(s.Restores, func(r swarm.Restore) bool {
		switched := !r.Staging.Drill && (r.Phase == swarm.RestoreResuming || r.Phase == swarm.RestoreDone)
		if r.Volume != a.Volume || !switched || !sameGeneration(r.Before, a.Stamp) {
			return false
		}
		source := cmp.Or(r.Staging.Undo, r.Staging.Copy)
		isUndo := source != "" && source != File && !slices.Contains(kinds, Kind(source))
		return isUndo || r.ID == a.ID && r.Staging.UpgradeTo == ""
	})
}

func (s State) backups(volume swarm.VolumeID) (list List) {
	for _, b := range s.Backups {
		if b.Volume != volume || !b.Good() && !b.Lost() {
			continue
		}
		_, up := s.node(b.Node)
		c := Copy{
			Volume: volume, ID: b.ID, Kind: Backup, Node: b.Node, Stamp: b.Identity(s.Records), Slots: volumeslots.OfBackup(b, s.Records),
			Taken: b.Began, Size: b.Size, Reachable: up, Verified: !b.Drill.Ended.IsZero() && !b.Drill.Failed(), Backup: b,
		}
		if b.Offsite.Stored() {
			c.Target = b.Offsite.Target
			c.Reachable = up || slices.ContainsFunc(s.Targets, func(t swarm.BackupTarget) bool { return t.Name == c.Target })
		}
		switch {
		case b.Lost():
			c.Defect, c.Verified = Lost, false
		case s.forked(b):
			c.Defect = Forked
		case b.Drill.Failed():
			c.Defect = FailedDrill
		case b.Temporary:
			c.Defect = Temporary
		}
		list = append(list, c)
	}
	return list
}

// forked reports whether a backup must not pass for this cluster's newest. A cluster that only reads a
// bucket, such as a rehearsal, wants the backups of the cluster that writes to it.
func (s State) forked(b swarm.Backup) bool {
	readOnly := func(t swarm.BackupTarget) bool { return t.ReadOnly && t.Name == b.Offsite.Target }
	return Diverged(s.Cluster, s.Records, b) && !s.Cluster.Epoch.Rehearsal() && !slices.ContainsFunc(s.Targets, readOnly)
}

// addSizes fills in what nodes have measured.
func (l List) addSizes(disks map[swarm.NodeID]swarm.DiskUsage) {
	for i := range l {
		switch c := &l[i]; c.Kind {
		case Live, Found, Moved:
			c.Size, _ = disks[c.Node].SizeOf(swarm.DataVolume, c.Volume)
		case Standby:
			c.Size, _ = disks[c.Node].SizeOf(swarm.DataStandby, c.Volume)
		}
	}
}
