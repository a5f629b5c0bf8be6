package swarm

import "strings"

// LineageMove brings a replica's anonymous volumes to the node of its new task. The task may be prepared
// meanwhile, but it does not start.
type LineageMove struct {
	From  NodeID       `cbor:"1,keyasint,omitempty"`
	Stage LineageStage `cbor:"2,keyasint,omitempty"`
	Size  int64        `cbor:"3,keyasint,omitempty"` // bytes on disk; 0 unless From has reported files
}

// LineageStage is the progress of a LineageMove. It only grows.
type LineageStage int

// The stages, in order. A move ends with either of the last two.
const (
	LineageCopying LineageStage = 0  // the old task keeps running
	LineageCutover LineageStage = 10 // the old task has to stop for the final copy
	LineageSkipped LineageStage = 20 // there were no files, or From was lost
	LineageArrived LineageStage = 30
)

// AwaitsLineage reports whether the task waits for its anonymous volumes.
func (t *Task) AwaitsLineage() bool {
	pending := t.LineageMove != nil && t.LineageMove.Stage < LineageSkipped
	return pending && t.Status.State.Live() && t.Desired <= DesiredRun
}

// HadLineage reports whether the task's node has had the replica's data: the task was healthy there, or the
// anonymous volumes were brought to it.
func (t *Task) HadLineage() bool {
	return !t.Status.Healthy.IsZero() || t.LineageMove != nil && t.LineageMove.Stage == LineageArrived
}

// lineageVolumes is not a valid stack name, so the IDs of lineages cannot collide with those of volumes.
const lineageVolumes = ".anonymous/"

// LineageVolume returns the ID under which nodes measure and sync all anonymous volumes of a lineage. No
// record has such an ID.
func LineageVolume(lineage TaskID) VolumeID { return VolumeID(lineageVolumes + lineage) }

// LineageOf is the inverse of LineageVolume. It returns false for a named volume.
func LineageOf(id VolumeID) (TaskID, bool) {
	lineage, found := strings.CutPrefix(string(id), lineageVolumes)
	return TaskID(lineage), found
}

// StrayData is data that a container has written outside its named volumes and host directories.
type StrayData struct {
	Path     string `cbor:"1,keyasint,omitempty"` // in the container; empty if there is no such data
	Layer    bool   `cbor:"2,keyasint,omitempty"` // it is in the container's writable layer, not in an anonymous volume
	Database bool   `cbor:"3,keyasint,omitempty"` // the files are those of a database server
	Only     bool   `cbor:"4,keyasint,omitempty"` // the container's named volumes have no files
}

// IsMainData reports whether a copy of the container's named volumes would lack what matters most.
func (d StrayData) IsMainData() bool { return d.Path != "" && (d.Database || d.Only) }
