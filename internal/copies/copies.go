// Package copies lists every copy of a volume's data. Whatever chooses data, or tells a user which
// data exists, chooses from this list.
//
// The package is pure. It asks no node and reads no bucket: a caller that is about to act refreshes
// the State first.
package copies

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// Kind says how a copy came to be.
type Kind string

// The kinds of copy.
const (
	Live    Kind = "live"    // the files that the volume's services use
	Found   Kind = "found"   // files on a node that the cluster has no record of
	Standby Kind = "standby" // kept up to date on a second node
	Moved   Kind = "moved"   // left on the source node by a move
	Aside   Kind = "aside"   // deleted or replaced, and kept for swarm.SetAsideFor
	Backup  Kind = "backup"  // on a node, in a bucket, or both
)

// kinds orders copies whose data is equally old: the ones that are cheaper to use come first.
var kinds = []Kind{Live, Found, Standby, Moved, Aside, Backup}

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
)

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
}

// Usable reports whether the copy can be read now, and nothing is known to be wrong with it.
func (c Copy) Usable() bool { return c.Reachable && c.Defect == Intact }

// State is what a cluster knows about data. Records of other volumes are ignored.
type State struct {
	Now     time.Time
	Nodes   []swarm.Node
	Records []swarm.KeptVolume
	Backups []swarm.Backup
	Targets []swarm.BackupTarget
	Disks   map[swarm.NodeID]swarm.DiskUsage // optional; gives the copies on nodes their sizes

	Abandoned []Abandonment // only Awaiting needs them
}

// Of returns every copy of a volume, the newest data first. It leaves out what never held the data,
// such as a failed backup or a standby copy before its first sync, and what was on a removed node. The
// exception is the live copy, whose record stays until the volume is recovered or abandoned.
func Of(volume swarm.VolumeID, s State) List {
	s.Records = slices.DeleteFunc(slices.Clone(s.Records), func(v swarm.KeptVolume) bool { return v.ID != volume })
	list := slices.Concat(s.recorded(), s.found(volume), s.aside(volume), s.backups(volume))
	list.limitToSuccessors()
	list.addSizes(s.Disks)
	slices.SortStableFunc(list, func(a, b Copy) int {
		if a.Complete != b.Complete { // whatever the clocks of the nodes say
			if a.Complete {
				return -1
			}
			return 1
		}
		return cmp.Or(b.Taken.Compare(a.Taken), slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind),
			cmp.Compare(b.Stamp.Generation, a.Stamp.Generation), cmp.Compare(b.ID, a.ID))
	})
	return list
}

func (s State) node(id swarm.NodeID) (member, up bool) {
	for i := range s.Nodes {
		if s.Nodes[i].ID == id {
			return true, s.Nodes[i].State != swarm.NodeDown
		}
	}
	return false, false
}

// recorded returns the live copies, their standby copies, and the copies that moves have left.
func (s State) recorded() (list List) {
	for _, v := range s.Records {
		c := Copy{Volume: v.ID, Node: v.Node, Stamp: v.Stamp, Slots: v.Slots, Record: v}
		member, up := s.node(v.Node)
		switch c.Reachable = up; {
		case v.Mount != nil || !v.Dropped.IsZero():
		case v.Current():
			c.ID, c.Kind, c.Taken, c.Complete = string(Live), Live, s.Now, true
			if c.Verified = up && v.Fault == ""; v.Fault != "" {
				c.Defect = Faulty
			}
			list = append(append(list, c), s.standby(v)...)
		case member:
			c.ID, c.Kind, c.Taken = string(Moved), Moved, v.Move.Ended
			list = append(list, c)
		}
	}
	return list
}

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

// found returns the directories that nodes report and that have no record, as after a cluster restore or
// when a host has joined again. Nobody knows when they were last written, so they count as recent.
func (s State) found(volume swarm.VolumeID) (list List) {
	for _, v := range swarm.UnrecordedCopies(volume, s.Nodes, s.Records) {
		_, up := s.node(v.Node)
		c := Copy{
			Volume: volume, ID: string(Found), Kind: Found, Node: v.Node, Stamp: v.Stamp, Slots: v.Slots,
			Taken: s.Now, Reachable: up, Record: v,
		}
		if s.outdated(v) {
			c.Defect = Outdated
		}
		list = append(list, c)
	}
	return list
}

// outdated reports whether found files were left by a move, or are not the data that the volume's record
// expects. Since distinguishes generations that got the same number after a cluster restore.
func (s State) outdated(found swarm.KeptVolume) bool {
	node := &s.Nodes[slices.IndexFunc(s.Nodes, func(n swarm.Node) bool { return n.ID == found.Node })]
	if disk, _ := node.Description.Volumes.Find(found.ID); disk.MovedTo != "" {
		return true
	}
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
				Taken: a.Since, Reachable: node.State != swarm.NodeDown, Aside: a,
			}
			switch a.Reason {
			case swarm.AsideEmpty:
				c.Defect = Empty
			case swarm.AsideStandby: // the time of its last sync is unknown
				c.Taken = a.Stamp.Since
			}
			list = append(list, c)
		}
	}
	return list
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
		case b.Drill.Failed():
			c.Defect = FailedDrill
		case b.Temporary:
			c.Defect = Temporary
		}
		list = append(list, c)
	}
	return list
}

// limitToSuccessors corrects the time of data that was set aside late. A node that was down sets its copy
// aside when it returns, but the copy has no write from after a later generation took its place.
func (l List) limitToSuccessors() {
	for i := range l {
		if l[i].Kind != Aside {
			continue
		}
		for j := range l {
			if next := l[j].Stamp; next.Supersedes(l[i].Stamp) && next.Since.Before(l[i].Taken) {
				l[i].Taken = next.Since
			}
		}
	}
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
