package runtime

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// stampFile stores a volume's stamp, which identifies the data in the volume. The file is next to
// the data directory, so it is moved, backed up and set aside together with the volume's files.
const stampFile = "identity.json"

// maxReportSize is the maximum size of a volume report in bytes, well below the limit for a node
// description. Each entry takes up to reportEntrySize bytes plus its name.
const (
	maxReportSize   = 160 << 10
	reportEntrySize = 190

	maxReportedAside = 100 // an undo asks the node, so it finds older copies too
)

// diskStamp is the content of stampFile.
type diskStamp struct {
	UID        string        `json:"uid"`
	Generation uint64        `json:"generation"`
	Created    time.Time     `json:"created"`
	Since      time.Time     `json:"since"`
	Replaces   string        `json:"replaces,omitempty"`
	Epoch      swarm.Epoch   `json:"epoch,omitempty"`
	MovedTo    swarm.NodeID  `json:"moved_to,omitempty"`
	Project    string        `json:"project,omitempty"`
	Slots      swarm.SlotSet `json:"slots,omitempty"`
	// Filled is the creation time of the data directory. It is recorded only while the directory
	// contains files. If the directory is later found empty, this time shows whether it was
	// replaced or the application deleted the files.
	Filled int64 `json:"filled,omitempty"`
}

func (d diskStamp) stamp() swarm.VolumeStamp {
	return swarm.VolumeStamp{UID: d.UID, Generation: d.Generation, Created: d.Created, Since: d.Since, Replaces: d.Replaces, Epoch: d.Epoch}
}

func newDiskStamp(s swarm.VolumeStamp) diskStamp {
	return diskStamp{UID: s.UID, Generation: s.Generation, Created: s.Created, Since: s.Since, Replaces: s.Replaces, Epoch: s.Epoch}
}

// diskVolume is the on-disk state of a volume.
type diskVolume struct {
	diskStamp
	path   string // path of stampFile
	exists bool   // the data directory exists
	empty  bool
	birth  int64 // creation time of the data directory in Unix nanoseconds; 0 if unsupported
}

// copy returns the volume's entry in the node's report. If the data directory was replaced by an
// empty one, the entry has no stamp.
func (d diskVolume) copy(id swarm.VolumeID) swarm.VolumeCopy {
	if d.swapped() {
		return swarm.VolumeCopy{ID: id}
	}
	return swarm.VolumeCopy{ID: id, Stamp: d.stamp(), MovedTo: d.MovedTo, Project: d.Project, Slots: d.Slots}
}

func (d diskVolume) swapped() bool {
	return d.empty && d.Filled != 0 && d.birth != 0 && d.Filled != d.birth
}

func (p paths) readVolume(id swarm.VolumeID) (diskVolume, error) {
	name, err := volumeDir(id)
	if err != nil {
		return diskVolume{}, err
	}
	return readVolumeDir(id, filepath.Join(p.config.Dir, "volumes", name))
}

func readVolumeDir(id swarm.VolumeID, dir string) (diskVolume, error) {
	data, err := os.Open(filepath.Join(dir, dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return diskVolume{}, nil
	}
	if err != nil {
		return diskVolume{}, environmentError("read volume %s: %w", id, err)
	}
	defer data.Close()
	names, _ := data.Readdirnames(1) // an unreadable directory counts as empty
	found := diskVolume{path: filepath.Join(dir, stampFile), exists: true, empty: len(names) == 0}
	var stat unix.Statx_t
	if unix.Statx(int(data.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_BTIME, &stat) == nil && stat.Mask&unix.STATX_BTIME != 0 {
		found.birth = time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)).UnixNano()
	}

	content, err := os.ReadFile(found.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return diskVolume{}, environmentError("read the identity of volume %s: %w", id, err)
	}
	if json.Unmarshal(content, &found.diskStamp) != nil {
		found.diskStamp = diskStamp{} // treat a corrupt stamp as missing
	}
	return found, nil
}

// StampVolume writes the stamp (identity) that the cluster assigned to a volume, and returns the
// volume's resulting state on disk. It writes nothing if the directory holds newer or unrelated
// data. It never creates a volume.
func (v *volumeStore) StampVolume(want swarm.AssignedVolume) (disk swarm.VolumeCopy, exists bool, err error) {
	found, err := v.readVolume(want.ID)
	if err != nil || !found.exists {
		return swarm.VolumeCopy{}, false, err
	}
	next := found
	switch current := found.stamp(); {
	case want.Stamp.UID == "":
		return found.copy(want.ID), true, nil
	case want.State == swarm.StampNew && current.UID == "", want.State == swarm.StampPending && !current.Satisfies(want.Stamp):
		next.diskStamp = newDiskStamp(want.Stamp)
	case !current.Satisfies(want.Stamp) || found.swapped():
		return found.copy(want.ID), true, nil
	}
	if want.MovedTo != "" && !next.stamp().Supersedes(want.Stamp) {
		next.MovedTo = want.MovedTo
	}
	next.Project, next.Slots = cmp.Or(found.Project, want.Project), cmp.Or(want.Slots, next.Slots)
	if next.Filled = next.birth; next.empty {
		next.Filled = 0
	}
	if next.diskStamp != found.diskStamp {
		if err := atomicfile.WriteJSON(next.path, next.diskStamp, atomicfile.Options{}); err != nil {
			return found.copy(want.ID), true, environmentError("write the identity of volume %s: %w", want.ID, err)
		}
	}
	return next.copy(want.ID), true, nil
}

// reportRank puts seeds last among set-aside copies, so that they do not push the copies of volumes out of a report.
func reportRank(c swarm.AsideCopy) int {
	if c.Reason == swarm.AsideSeed {
		return 1
	}
	return 0
}

// ReportVolumes lists the volume directories on this node. If some cannot be read, it returns
// a partial report and the error.
func (v *volumeStore) ReportVolumes() (swarm.VolumeReport, error) {
	root := filepath.Join(v.config.Dir, "volumes")
	names, err := fs.Glob(os.DirFS(root), "*/*")
	if err != nil {
		return swarm.VolumeReport{Partial: true}, fmt.Errorf("list volumes: %w", err)
	}
	var report swarm.VolumeReport
	var errs []error
	size := 0
	for _, name := range names {
		if strings.HasPrefix(name, ".") { // asideDir and incomingDir
			continue
		}
		if size += len(name) + reportEntrySize; size > maxReportSize {
			break
		}
		found, err := v.readVolume(swarm.VolumeID(name))
		if err != nil && !errors.Is(err, unix.ENOTDIR) {
			errs = append(errs, err)
		} else if found.exists {
			entry := found.copy(swarm.VolumeID(name))
			entry.Postgres = postgresDirectories(filepath.Join(filepath.Dir(found.path), dataDir))
			size += len(entry.Project) + len(entry.Slots) + len(entry.Postgres)
			report.Copies = append(report.Copies, entry)
		}
	}
	report.Partial = size > maxReportSize || len(errs) > 0
	aside, err := v.asideData()
	slices.SortStableFunc(aside, func(a, b swarm.AsideCopy) int { return reportRank(a) - reportRank(b) })
	report.Aside, errs = aside[:min(len(aside), maxReportedAside)], append(errs, err)
	slices.SortFunc(report.Copies, func(a, b swarm.VolumeCopy) int { return cmp.Compare(a.ID, b.ID) })
	return report, errors.Join(errs...)
}
