package status

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// VolumeCopy is the API view of one entry in the list of a volume's copies.
type VolumeCopy struct {
	Volume   string `json:"volume"`
	ID       string `json:"id" doc:"selects the copy in a restore"`
	Kind     string `json:"kind" enum:"live,found,standby,moved,aside,backup,window,seed" doc:"a seed is a loaded and perhaps masked backup that other environments start with; it cannot be restored"`
	Node     string `json:"node,omitempty" doc:"absent for a backup that is only on a backup target"`
	Hostname string `json:"hostname,omitempty"`
	Target   string `json:"target,omitempty" doc:"backup target that has the copy"`
	Where    string `json:"where" doc:"node and backup target, for display"`
	Replicas string `json:"replicas,omitempty" doc:"numbers of the replicas whose data it holds, such as 2 or 1-3"`

	UID        string `json:"uid,omitempty" doc:"identity of the data; changes when the volume starts empty"`
	Generation uint64 `json:"generation,omitempty" doc:"increases with each move, failover and restore"`
	Epoch      string `json:"epoch,omitempty" doc:"cluster restore after which the generation began"`

	Taken    *time.Time `json:"taken,omitempty" doc:"the copy has no later write; absent if that is unknown"`
	Complete bool       `json:"complete,omitempty" doc:"the copy has every write"`
	Size     int64      `json:"size,omitempty" doc:"bytes; absent if unknown"`

	Reachable bool   `json:"reachable" doc:"its node is up, or its bucket is a backup target of the cluster"`
	Verified  bool   `json:"verified" doc:"a backup that has passed a drill, or files whose identity their node has checked"`
	Defect    string `json:"defect,omitempty" enum:"faulty,outdated,empty,lost,failed-drill,temporary,forked,damaged,rejected" doc:"why it is used only if it is named"`
	Needed    bool   `json:"needed,omitempty" doc:"the live data is unavailable, and this is the newest usable copy"`
	Awaited   bool   `json:"awaited,omitempty" doc:"it keeps replicas without live data from starting empty"`

	Window *RecoveryWindow `json:"window,omitempty" doc:"present for the kind window, a continuous backup"`
}

// CopiesOf returns the copies of a volume, the newest data first, and then its seeds. The volume may have been deleted.
func (s Snapshot) CopiesOf(id swarm.VolumeID) []VolumeCopy {
	list, views := s.copiesOf(id), []VolumeCopy{}
	awaited := s.awaitedVolume(id).copies
	var needed copies.List
	for _, live := range list.OfKind(copies.Live) {
		if best, ok := alternatives(list, live.Record).Usable().Newest(); ok && !live.Usable() {
			needed = append(needed, best)
		}
	}
	for _, c := range copies.Of(id, s.dataState(id, s.backupsOf(id))) {
		view := VolumeCopy{
			Volume: s.shown(id), ID: c.ID, Kind: string(c.Kind), Node: string(c.Node), Hostname: s.listedHostname(c.Node),
			Target: c.Target, Where: s.where(c), Replicas: string(c.Slots),
			UID: c.Stamp.UID, Generation: c.Stamp.Generation, Epoch: string(c.Stamp.Epoch),
			Complete: c.Complete, Size: c.Size, Reachable: c.Reachable, Verified: c.Verified, Defect: string(c.Defect),
			Window:  RecoveryWindowOf(c.Window),
			Awaited: len(awaited.Named(c.ID, c.Node)) > 0,
			Needed:  slices.ContainsFunc(needed, func(best copies.Copy) bool { return best.ID == c.ID && best.Node == c.Node }),
		}
		if c.Kind != copies.Found || c.Defect == copies.Outdated {
			view.Taken = optionalTime(c.Taken)
		}
		views = append(views, view)
	}
	return views
}

// CopiesOn returns the copies that a node has, by volume.
func (s Snapshot) CopiesOn(node swarm.NodeID) []VolumeCopy {
	views := []VolumeCopy{}
	for _, id := range s.volumesWithDataOn(node) {
		views = append(views, slices.DeleteFunc(s.CopiesOf(id), func(c VolumeCopy) bool { return c.Node != string(node) })...)
	}
	return views
}

// copiesOf returns the list of a volume's copies, without seeds: those neither protect data nor are ever advised.
// Its cost does not grow with the number of volumes.
func (s Snapshot) copiesOf(id swarm.VolumeID) copies.List { return s.copiesWith(id, s.backupsOf(id)) }

func (s Snapshot) copiesWith(id swarm.VolumeID, backups []swarm.Backup) copies.List {
	return copies.Of(id, s.dataState(id, backups)).WithoutSeeds()
}

func (s Snapshot) dataState(id swarm.VolumeID, backups []swarm.Backup) copies.State {
	return copies.State{
		Now: s.Now, Cluster: s.cluster, Nodes: s.Nodes, Records: s.recordsOf(id), Backups: backups, Targets: s.BackupTargets,
		Restores: s.Restores, Windows: s.windowsOf(id), Abandoned: s.abandoned, Disks: s.Disks,
	}
}

// recordsOf returns the records of a volume on all nodes.
func (s Snapshot) recordsOf(id swarm.VolumeID) []swarm.KeptVolume {
	from := sort.Search(len(s.Volumes), func(i int) bool { return s.Volumes[i].ID >= id })
	to := sort.Search(len(s.Volumes), func(i int) bool { return s.Volumes[i].ID > id })
	return s.Volumes[from:to]
}

// backupsOf returns the backup records of a volume, oldest first. They include failed and running attempts.
func (s Snapshot) backupsOf(id swarm.VolumeID) []swarm.Backup {
	from := sort.Search(len(s.Backups), func(i int) bool { return s.Backups[i].Volume >= id })
	to := sort.Search(len(s.Backups), func(i int) bool { return s.Backups[i].Volume > id })
	return s.Backups[from:to]
}

// volumesWithDataOn returns the sorted IDs of the volumes that may have a copy on a node.
func (s Snapshot) volumesWithDataOn(node swarm.NodeID) (ids []swarm.VolumeID) {
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Node == node || v.Standby.Node == node {
			ids = append(ids, v.ID)
		}
	}
	for i := range s.Backups {
		if b := &s.Backups[i]; b.Node == node {
			ids = append(ids, b.Volume)
		}
	}
	report := cmp.Or(s.volumeReport(node), &swarm.VolumeReport{})
	for _, c := range report.Copies {
		ids = append(ids, c.ID)
	}
	for _, c := range report.Aside {
		ids = append(ids, c.Volume)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// alternatives returns the copies that could take the place of one node's live copy.
func alternatives(list copies.List, v swarm.KeptVolume) copies.List {
	return list.OfSlots(v.Slots).Where(func(c copies.Copy) bool {
		return c.Kind != copies.Live && (c.Kind != copies.Standby || c.Record.Node == v.Node)
	})
}

// completed returns the backups in a list that are not known to be missing or corrupt.
func completed(list copies.List) copies.List {
	return list.Where(func(c copies.Copy) bool { return c.Kind == copies.Backup && c.Defect != copies.Lost })
}

func isOffsite(c copies.Copy) bool { return c.Target != "" }

// followsReset reports whether a backup was taken after its volume started empty, and the list has a backup of
// the earlier data.
func followsReset(list copies.List, b copies.Copy) bool {
	return b.Kind == copies.Backup && len(beforeReset(list, b)) > 0
}

// beforeReset returns the backups from before the data of a copy started empty.
func beforeReset(list copies.List, c copies.Copy) copies.List {
	return list.Where(func(old copies.Copy) bool {
		return old.Kind == copies.Backup && old.Defect != copies.Lost && old.Taken.Before(c.Stamp.Created)
	}).OfSlots(c.Slots)
}

// where returns the place of a copy, such as "w2 and target s3". It omits a lost node if a target has the copy.
func (s Snapshot) where(c copies.Copy) string {
	if !isOffsite(c) {
		return s.listedHostname(c.Node)
	}
	targets := "target " + c.Target
	if second := c.Backup.Second; second.Stored() {
		targets = "targets " + c.Target + " and " + second.Target
	}
	if s.there(c.Node) {
		return s.Hostname(c.Node) + " and " + targets
	}
	return targets
}

// NewestCopy returns the newest usable copy that could take the place of one node's copy of a volume, or nil.
func (s Snapshot) NewestCopy(v swarm.KeptVolume) *Copy {
	return s.newest(alternatives(s.copiesOf(v.ID), v))
}

// StandbyCopy returns the standby copy of one node's copy of a volume, or nil if none is usable.
func (s Snapshot) StandbyCopy(v swarm.KeptVolume) *Copy {
	return s.newest(alternatives(s.copiesOf(v.ID), v).Where(copies.Copy.FailsOver))
}

// newest returns the summary of the newest usable copy in a list, or nil.
func (s Snapshot) newest(list copies.List) *Copy {
	c, ok := list.Usable().Newest()
	if !ok {
		return nil
	}
	view := &Copy{Kind: string(c.Kind), ID: c.ID, Taken: c.Taken, Where: s.where(c), Complete: c.Complete}
	if c.FailsOver() { // the list dates a complete copy to the present
		view.ID, view.Taken = "", c.Record.Standby.Taken
	}
	return view
}
