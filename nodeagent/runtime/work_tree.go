package runtime

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// When a project that `gitswarm up` ran starts to follow git, its data directories become volumes. The
// first container that mounts any part of such a volume assigns the whole directory to it. The files
// are copied when containers start, or else at the end of the rollout; see work_tree_copy.go.

// workTreeFile holds a volume's hostParts, next to its data directory. In a container's directory, it
// holds the container's seededMounts.
const workTreeFile = "_worktree"

// hostParts maps directories of a volume, such as "." and "db", to their host directories. A part does
// not include the parts below it.
type hostParts map[string]hostPart

type hostPart struct {
	Source string `json:"source"`
	Copied bool   `json:"copied,omitempty"` // from now on, the volume has the current data
}

// A seededMount is a container's mount of a volume that has hostParts.
type seededMount struct {
	Volume   string `json:"volume"` // the data directory
	Subpath  string `json:"subpath"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"readOnly,omitempty"`
}

// readWorkTreeFile leaves the value as it is if dir has no such file.
func readWorkTreeFile(dir string, value any) error {
	_, err := atomicfile.ReadJSON(filepath.Join(dir, workTreeFile), value)
	return err
}

func writeWorkTreeFile(dir string, value any) error {
	return atomicfile.WriteJSON(filepath.Join(dir, workTreeFile), value, atomicfile.Options{})
}

func readHostParts(volume string) (hostParts, error) {
	parts := hostParts{}
	err := readWorkTreeFile(filepath.Dir(volume), &parts)
	return parts, err
}

// cover returns the part that includes a directory of the volume, or "".
func (p hostParts) cover(sub string) string {
	for ; ; sub = filepath.Dir(sub) {
		if _, found := p[sub]; found {
			return sub
		}
		if sub == filepath.Dir(sub) {
			return ""
		}
	}
}

// locate returns the directory of the volume that stands for a host directory, or "".
func (p hostParts) locate(source string) string {
	for _, sub := range sortedKeys(p) {
		if from := p[sub].Source; source == from || within(source, from) {
			return filepath.Join(sub, relativeTo(from, source))
		}
	}
	return ""
}

// below returns the parts inside a directory of the volume.
func (p hostParts) below(dir string) []string {
	return slices.DeleteFunc(sortedKeys(p), func(sub string) bool { return sub == dir || !within("/"+sub, filepath.Join("/", dir)) })
}

// pending reports whether the files of a directory of the volume have yet to be copied.
func (p hostParts) pending(sub string) bool {
	cover := p.cover(sub)
	return cover != "" && !p[cover].Copied
}

func directoryExists(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// planHostCopy assigns a host directory to a new volume if the mount takes that directory's place. It
// reports whether the mount will get its files from the host. The caller must hold the volume's lock.
func (v *volumeStore) planHostCopy(b *blueprint, m swarm.Mount, at place) (bool, error) {
	parts, err := readHostParts(at.volume)
	if err != nil {
		return false, err
	}
	sub := filepath.Clean(at.sub)
	if parts.cover(sub) == "" {
		record, err := hostmounts.Read(hostmounts.Path(v.config.Dir, b.Service.Stack()))
		if c, found := record.CopyFor(b.Service.Name(), b.Spec.Mounts, m); err == nil && found {
			err = v.assignHostDirectory(b.Service.Stack(), c, at, parts)
		}
		if err != nil {
			return false, err
		}
	}
	if len(parts) == 0 {
		return false, nil
	}
	var mounts []seededMount
	if err := readWorkTreeFile(v.dir(b.id), &mounts); err != nil {
		return false, err
	}
	mounts = append(mounts, seededMount{Volume: at.volume, Subpath: sub, Target: filepath.Clean(m.Target), ReadOnly: m.ReadOnly})
	return parts.pending(sub), writeWorkTreeFile(v.dir(b.id), mounts)
}

// assignHostDirectory adds a host directory to parts, unless the place has data or has had that directory before.
func (v *volumeStore) assignHostDirectory(stack swarm.StackName, c hostmounts.Seed, at place, parts hostParts) error {
	path := hostmounts.Path(v.config.Dir, stack)
	record, err := hostmounts.Read(path)
	if err != nil || slices.Contains(record.Seeds, c) {
		return err
	}
	if empty, err := at.isEmpty(); err != nil || !empty {
		return err
	}
	parts[c.Subpath] = hostPart{Source: c.Source}
	if err := writeWorkTreeFile(filepath.Dir(at.volume), parts); err != nil {
		return err
	}
	_, err = hostmounts.Update(path, func(r *hostmounts.Record) { r.Seeds = append(r.Seeds, c) })
	return err
}

// followHostCopies replaces the mounts of host directories whose data is now in a volume. After a switch to
// git has been rolled back, all containers of the old revision thus work on the current data.
func (v *volumeStore) followHostCopies(b *blueprint) error {
	if !slices.ContainsFunc(b.Spec.Mounts, func(m swarm.Mount) bool { return m.WorkTree }) {
		return nil
	}
	record, err := hostmounts.Read(hostmounts.Path(v.config.Dir, b.Service.Stack()))
	if err != nil {
		return err
	}
	b.Spec.Mounts = slices.Clone(b.Spec.Mounts)
	for _, seed := range record.Seeds {
		name, err := volumeDir(swarm.NewVolumeID(b.ID.VolumeStack(b.Service), seed.Volume))
		if err != nil {
			return err
		}
		volume := filepath.Join(v.config.Dir, "volumes", name, dataDir)
		unlock := v.lockVolume(volume) // a copy in progress would miss what this container writes
		parts, err := readHostParts(volume)
		unlock()
		if err != nil {
			return err
		}
		for i, m := range b.Spec.Mounts {
			bind, _ := record.Find(b.Service.Name(), m.Target)
			sub := parts.locate(m.Source)
			if !m.WorkTree || sub == "" || bind.Former != seed.Former || pathExists(m.Source) && !directoryExists(m.Source) ||
				parts.pending(sub) || m.ReadOnly && slices.ContainsFunc(parts.below(sub), parts.pending) {
				continue
			}
			b.Spec.Mounts[i] = swarm.Mount{Kind: swarm.MountVolume, Source: seed.Volume, Target: m.Target, ReadOnly: m.ReadOnly}
			if sub != "." {
				b.Spec.Mounts[i].Subpath, b.Spec.Mounts[i].MakeSubpath = sub, true
			}
		}
	}
	return nil
}
