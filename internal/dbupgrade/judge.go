package dbupgrade

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// home is where the official images keep their data, and what they declare as a VOLUME from version 18 on.
const home = "/var/lib/postgresql"

// State is what the cluster knows about volumes.
type State interface {
	CopiesOf(swarm.VolumeID) []swarm.KeptVolume
	RestoresOf(swarm.VolumeID) []swarm.Restore
	Node(swarm.NodeID) (swarm.Node, bool)
	VolumeName(swarm.VolumeID) swarm.VolumeID
}

// Verdict says how a service's definition relates to the data in its volume.
type Verdict int

// The verdicts. With any but Fits, the service must not start.
const (
	Fits       Verdict = iota
	Converts           // the data is older, and can be upgraded
	Unreported         // the data has just been replaced, and its node has yet to report the version
	TooNew             // the data is newer
	Refused            // for the reason in Finding.Why
)

// Finding is the verdict on one service.
type Finding struct {
	Verdict  Verdict
	Volume   swarm.VolumeID
	Node     swarm.NodeID
	Service  swarm.Service
	Old      swarm.Service // with Converts: reads the data. It is zero if only a preview's seed tells
	From, To string        // the major versions of the data and of the image
	Why      string        // what keeps the service from starting, and what to do
}

// Judge compares the services of one stack with their data.
type Judge struct {
	State   State
	Stack   swarm.StackName
	Healthy *swarm.Stack // may be nil
	Preview bool

	// Env returns the variables of a spec whose values are in its secret part.
	Env func(swarm.TaskSpec) map[string]string
}

// Findings returns a verdict for each service of a revision, which may be nil, if both its image's version and
// its data's are known.
func (j Judge) Findings(stack *swarm.Stack) (found []Finding) {
	for _, s := range cmp.Or(stack, &swarm.Stack{}).Services {
		mayBePostgres := s.Image.Database == swarm.Postgres || s.Image.Database == ""
		if !mayBePostgres || !isJudged(s) {
			continue
		}
		for _, mount := range s.Task.Mounts {
			if f, known := j.judge(stack, s, mount); known {
				found = append(found, f)
				break
			}
		}
	}
	return found
}

// isJudged reports whether a service is a single server with a named volume.
func isJudged(s swarm.Service) bool {
	replicated := s.Quorum != "" || s.Replicas > 1 || s.Mode.PerNode()
	isServer := !s.Mode.Job() && s.Schedule.Line == "" && swarm.DeclaredService(s.Name) == s.Name
	return !replicated && isServer && !lacksDataDir(s) && slices.ContainsFunc(s.Task.Mounts, isNamedVolume)
}

// lacksDataDir reports whether an image of PostgreSQL declares its version, but not where its data is.
func lacksDataDir(s swarm.Service) bool {
	return s.Image.Database == swarm.Postgres && s.Image.DataDir == ""
}

func isNamedVolume(m swarm.Mount) bool {
	return m.Kind == swarm.MountVolume && m.Source != "" && !m.ReadOnly
}

func (j Judge) judge(stack *swarm.Stack, s swarm.Service, mount swarm.Mount) (_ Finding, known bool) {
	if !isNamedVolume(mount) {
		return Finding{}, false
	}
	f := Finding{Volume: swarm.NewVolumeID(j.Stack, mount.Source), Service: s}
	if f.To = j.majorOf(s, f.Volume); f.To == "" {
		return f, false
	}
	node, all, reported := j.dataIn(f.Volume)
	dataDir, shared := j.dataDirOf(s), j.isShared(stack, s, mount)
	want, covers := pathIn(s, mount, dataDir)
	at := slices.IndexFunc(all, func(d Directory) bool { return d.Path == want })
	mayMiss := !shared && (covers || dataDir == "" || strings.HasPrefix(path.Clean(mount.Target)+"/", home+"/"))
	if len(all) == 0 || at < 0 && !mayMiss {
		return f, false
	}
	data, name := all[max(at, 0)], j.State.VolumeName(f.Volume).Shown()
	f.Node, f.From = node, data.Major
	differs := fmt.Sprintf("volume %s has data of PostgreSQL %s, but %s runs version %s", name, f.From, s.Name, f.To)
	switch located := at >= 0 || dataDir == "" || data.Path == ""; {
	case f.From == f.To && located:
	case !reported:
		f.Verdict, f.Why = Unreported, "volume "+name+" waits for its node to report the version of its data"
	case f.From == f.To:
		f.Verdict, f.Why = Refused, fmt.Sprintf("%s would start empty, because volume %s has its data in %s. Set PGDATA to that",
			s.Name, name, path.Join(mount.Target, strings.TrimPrefix(data.Path, mount.Subpath)))
	case number(f.From) > number(f.To):
		f.Verdict, f.Why = TooNew, differs+", which cannot read it. "+j.wayBack(f)
	case !covers:
		f.Verdict, f.Why = Refused, fmt.Sprintf("%s, which keeps its data in %s. To upgrade, mount the volume as `%s:%s`",
			differs, dataDir, path.Base(name), mountPoint(dataDir))
	case len(all) > 1 || mount.Subpath != "" || shared && data.Path != ".":
		f.Verdict, f.Why = Refused, differs+". An upgrade would replace other data in that volume too, so restore a dump into a new one"
	default:
		if f.Verdict, f.Old, f.Why = Converts, j.reader(f), differs; f.Old.Name == "" && !j.Preview {
			f.Verdict, f.Why = Refused, fmt.Sprintf("%s. Deploy version %s first, for example by reverting the commit", differs, f.From)
		}
	}
	return f, true
}

// majorOf returns the version of a service's image, or "". Earlier releases did not record it, but an upgrade
// names the image that it read the data with.
func (j Judge) majorOf(s swarm.Service, volume swarm.VolumeID) string {
	if s.Image.Major != "" {
		return s.Image.Major
	}
	for _, r := range j.State.RestoresOf(volume) {
		if r.Staging.UpgradeFrom != "" && r.Staging.Image == ImageID(s) {
			return r.Staging.UpgradeFrom
		}
	}
	return ""
}

// dataDirOf returns a service's PGDATA, or "" if that is unknown.
func (j Judge) dataDirOf(s swarm.Service) string {
	dir, set := s.Task.Env["PGDATA"]
	if set && !path.IsAbs(dir) && j.Env != nil {
		dir = j.Env(s.Task)["PGDATA"]
	} else if !set {
		dir = s.Image.DataDir
	}
	if !path.IsAbs(dir) {
		return ""
	}
	return path.Clean(dir)
}

// pathIn returns where a directory of a container is in the volume of a mount, if it is there.
func pathIn(s swarm.Service, mount swarm.Mount, dir string) (string, bool) {
	cover := s.Task.CoverOf(dir)
	if dir == "" || cover.Mount == nil || cover.Target != path.Clean(mount.Target) {
		return "", false
	}
	return path.Join(".", mount.Subpath, strings.TrimPrefix(dir, cover.Target)), true
}

func mountPoint(dataDir string) string {
	if strings.HasPrefix(dataDir, home+"/") && path.Base(dataDir) == "docker" {
		return home
	}
	return dataDir
}

// isShared reports whether another service writes to the volume of a mount.
func (j Judge) isShared(stack *swarm.Stack, s swarm.Service, mount swarm.Mount) bool {
	return slices.ContainsFunc(stack.Services, func(other swarm.Service) bool {
		return swarm.DeclaredService(other.Name) != s.Name && j.writes(other, swarm.NewVolumeID(j.Stack, mount.Source))
	})
}

func (j Judge) writes(s swarm.Service, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool {
		return isNamedVolume(m) && swarm.NewVolumeID(j.Stack, m.Source) == volume
	})
}

// reader returns the healthy service that has run on a finding's data, or the zero value.
func (j Judge) reader(f Finding) (reader swarm.Service) {
	for _, old := range cmp.Or(j.Healthy, &swarm.Stack{}).Services {
		major, sameName := j.majorOf(old, f.Volume), old.Name == f.Service.Name
		reads := major == f.From || major == "" && sameName
		if reads && isJudged(old) && j.writes(old, f.Volume) && (reader.Name == "" || sameName) {
			reader = old
		}
	}
	return reader
}

// dataIn returns the data directories of a volume that has a single copy. A node reports them some time after a
// restore has switched. Until then, they are those that the restore is expected to have brought, without paths.
func (j Judge) dataIn(id swarm.VolumeID) (_ swarm.NodeID, _ []Directory, reported bool) {
	kept, disk := j.copyOf(id)
	if kept.Node == "" || kept.Stamp.UID == "" || disk.Stamp.Satisfies(kept.Stamp) {
		return kept.Node, parseDirectories(disk.Postgres), true
	}
	var expected []Directory
	for _, r := range j.State.RestoresOf(id) {
		switch {
		case r.After.UID != kept.Stamp.UID || r.After.Generation != kept.Stamp.Generation || r.Phase > swarm.RestoreDone:
		case r.Staging.UpgradeTo != "":
			expected = []Directory{{Major: r.Staging.UpgradeTo}}
		case r.Staging.Undo != "" && disk.Postgres != "": // nothing has verified it
			expected = []Directory{{Major: "unknown"}}
		case r.Staging.Seed != "":
			if _, source := j.copyOf(r.Staging.Source); source.Postgres != "" {
				expected = parseDirectories(source.Postgres)
			}
		}
	}
	return kept.Node, expected, false
}

// copyOf returns the record of a volume's only copy, and what its node reports.
func (j Judge) copyOf(id swarm.VolumeID) (swarm.KeptVolume, swarm.VolumeCopy) {
	kept := slices.DeleteFunc(slices.Clone(j.State.CopiesOf(id)), func(v swarm.KeptVolume) bool { return !v.Current() })
	if len(kept) != 1 || kept[0].Fault != "" {
		return swarm.KeptVolume{}, swarm.VolumeCopy{}
	}
	node, _ := j.State.Node(kept[0].Node)
	disk, _ := node.Description.Volumes.Find(id)
	return kept[0], disk
}

// wayBack says how to get from data that is too new to that of a finding's image.
func (j Judge) wayBack(f Finding) string {
	var later []string // what each later restore has undone, if anything
	for _, r := range slices.Backward(j.State.RestoresOf(f.Volume)) {
		if !hasSwitched(r) {
			continue
		}
		if r.Staging.UpgradeFrom == f.To && !slices.Contains(later, r.ID) {
			arguments := j.State.VolumeName(f.Volume).Shown()
			if len(later) > 0 { // without an ID, it would undo a later restore
				arguments += " " + r.ID
			}
			// The loss precedes the command, because status shortens long lines.
			return fmt.Sprintf("Deploy version %s again. An undo LOSES all writes since the upgrade at %s: run `gitswarm volume undo %s` before %s",
				f.From, utc(r.Since), arguments, utc(KeptUntil(r)))
		}
		later = append(later, r.Staging.Undo)
	}
	return "Deploy version " + f.From + " again, or restore an older dump into a new volume"
}

// Undoable returns the upgrade that made a volume's current data, if `volume undo` would revert it.
func Undoable(restores []swarm.Restore) (swarm.Restore, bool) {
	for _, r := range slices.Backward(restores) {
		if hasSwitched(r) {
			return r, r.Staging.UpgradeTo != ""
		}
	}
	return swarm.Restore{}, false
}

// KeptUntil returns until when the data from before an upgrade is kept, at least.
func KeptUntil(r swarm.Restore) time.Time { return r.Staging.Began.Add(swarm.SetAsideFor) }

func utc(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// IsOlder reports whether a volume is known to have data of an earlier version than the given one.
func (j Judge) IsOlder(volume swarm.VolumeID, major string) bool {
	_, disk := j.copyOf(volume)
	all := parseDirectories(disk.Postgres)
	return len(all) == 1 && number(all[0].Major) < number(major)
}
