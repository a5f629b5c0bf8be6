package swarm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strconv"
	"strings"
)

// An implicit volume holds what a replica writes into an anonymous volume or a VOLUME of its image. It is an
// ordinary volume, with two differences: each replica has its own, and the cluster records it only once
// something has written to it. Until then it ties the replica to no node.
//
// Stored revisions and specs do not list implicit volumes, so they change no digest. A manager adds them
// when it reads a revision (Stack.WithImplicitVolumes), and a node gets them with the task (Task.Implicit).

// Implicit is the reason why a container has an implicit volume.
type Implicit uint8

// The reasons. The zero value marks every other mount.
const (
	ImplicitAnonymous Implicit = iota + 1 // the Compose file has a mount without a source
	ImplicitImage                         // the image declares a VOLUME
)

// MaxImplicitVolumes is how many implicit volumes Writes can describe.
const MaxImplicitVolumes = 64

// Writes is what a node has found in a task's implicit volumes.
type Writes struct {
	// Examined is set once the node watches the volumes. Until then, each of them may hold data.
	Examined bool   `cbor:"1,keyasint,omitempty"`
	Written  uint64 `cbor:"2,keyasint,omitempty"` // has bit i set if something has written to Task.Implicit[i]

	// Separate is set if the container has its own files at a path of the repository, although the node has the volume.
	Separate bool `cbor:"450,keyasint,omitempty"`
	// Predates is set if the container is from before such volumes existed. An upgrade must not replace it.
	Predates bool `cbor:"451,keyasint,omitempty"`
}

// With returns what is known after a further report.
func (w Writes) With(report Writes) Writes {
	return Writes{
		Examined: w.Examined || report.Examined, Written: w.Written | report.Written,
		Separate: w.Separate || report.Separate, Predates: w.Predates || report.Predates,
	}
}

// None reports whether the volumes are known to hold no data.
func (w Writes) None() bool { return w.Examined && w.Written == 0 }

// IsScratch reports whether an anonymous volume at a path holds only build output, caches, logs or temporary files.
func IsScratch(dir string) bool {
	return IsBuildOutput(dir) || inAny(dir, "/tmp", "/var/cache", "/var/log", "/var/tmp")
}

// ImplicitVolumeName returns the name of the volume that a service's first replica has at a path:
// db.var-lib-mysql. A path that the name cannot spell gets a hash, so that no two paths share a name.
func ImplicitVolumeName(service, target string) string {
	const maxLength = 100
	dir, exact := strings.TrimPrefix(path.Clean(target), "/"), true
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		exact = exact && r == '/'
		return '-'
	}, dir)
	if _, err := strconv.Atoi(name); !exact || len(name) > maxLength || err == nil { // a number would read as a slot
		sum := sha256.Sum256([]byte(dir))
		name = name[:min(len(name), maxLength)] + "-" + hex.EncodeToString(sum[:3])
	}
	return service + "." + name
}

// SplitSlot returns the first replica's volume and the slot, if a name has the form of another replica's
// implicit volume. Otherwise it returns the name and 1.
func (v VolumeID) SplitSlot() (VolumeID, int) {
	first, suffix, found := strings.CutLast(string(v), ".")
	if slot, err := strconv.Atoi(suffix); found && err == nil && slot > 1 && strconv.Itoa(slot) == suffix {
		return VolumeID(first), slot
	}
	return v, 1
}

// Provides reports whether the mount gives a replica of its service the volume.
func (m Mount) Provides(stack StackName, id VolumeID) bool {
	if m.Implicit != 0 {
		id, _ = id.SplitSlot()
	}
	return m.Kind == MountVolume && m.Source != "" && NewVolumeID(stack, m.Source) == id
}

// MountsVolume reports whether a replica with the spec mounts the volume.
func (t *TaskSpec) MountsVolume(stack StackName, id VolumeID) bool {
	return slices.ContainsFunc(t.Mounts, func(m Mount) bool { return m.Provides(stack, id) })
}

// ImplicitVolumes returns the spec's implicit mounts.
func (t *TaskSpec) ImplicitVolumes() (mounts []Mount) {
	for _, mount := range t.Mounts {
		if mount.Implicit != 0 {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// WithoutImplicitVolumes returns the spec as it is stored.
func (t TaskSpec) WithoutImplicitVolumes() TaskSpec {
	if t.ImplicitVolumes() == nil {
		return t
	}
	var stored []Mount
	for _, mount := range t.Mounts {
		switch mount.Implicit {
		case 0:
			stored = append(stored, mount)
		case ImplicitAnonymous:
			mount.Source, mount.Implicit = "", 0
			stored = append(stored, mount)
		}
	}
	t.Mounts = stored
	return t
}

// WithImplicitVolumes returns the spec with the given implicit mounts instead of those that it has. Its other
// mounts keep their indexes.
func (t TaskSpec) WithImplicitVolumes(implicit []Mount) TaskSpec {
	if t = t.WithoutImplicitVolumes(); len(implicit) == 0 {
		return t
	}
	t.Mounts = slices.Clone(t.Mounts)
	for _, mount := range implicit {
		if at := slices.IndexFunc(t.Mounts, func(m Mount) bool { return (m.Anonymous() || m.Repository) && m.Target == mount.Target }); at >= 0 {
			t.Mounts[at] = mount
		} else {
			t.Mounts = append(t.Mounts, mount)
		}
	}
	return t
}

// Replica returns the service with the implicit volumes of one replica. The service must have those of the first.
func (s Service) Replica(slot int) Service {
	if implicit := s.Task.ImplicitVolumes(); slot > 1 && len(implicit) > 0 {
		for i := range implicit {
			implicit[i].Source += "." + strconv.Itoa(slot)
		}
		s.Task = s.Task.WithImplicitVolumes(implicit)
	}
	return s
}

// ReplicaWith returns the service as the replica that mounts a volume sees it.
func (s Service) ReplicaWith(stack StackName, id VolumeID) Service {
	if first, slot := id.SplitSlot(); slices.ContainsFunc(s.Task.ImplicitVolumes(), func(m Mount) bool { return NewVolumeID(stack, m.Source) == first }) {
		return s.Replica(slot)
	}
	return s
}

// implicitMounts returns the mounts of a stored service that become implicit volumes, without their names.
// Jobs and steps start from the image each time.
func (s *Service) implicitMounts() (mounts []Mount) {
	if s.Mode.Job() || s.Schedule.Line != "" || s.PreStart != nil {
		return nil
	}
	for _, mount := range s.Task.Mounts {
		if mount.Anonymous() && !mount.ReadOnly {
			mount.Implicit = ImplicitAnonymous
			mounts = append(mounts, mount)
		}
	}
	for _, mount := range s.Task.ImageVolumes(s.Image.Volumes) {
		mount.Implicit = ImplicitImage
		mounts = append(mounts, mount)
	}
	mounts = slices.DeleteFunc(mounts, func(m Mount) bool { return IsScratch(m.Target) })
	return mounts[:min(len(mounts), MaxImplicitVolumes)]
}

// WithImplicitVolumes returns the stack with its implicit volumes, in Volumes and in the mounts of its services.
func (s Stack) WithImplicitVolumes() Stack {
	s = s.WithoutImplicitVolumes()
	for i := range s.Services {
		service := &s.Services[i]
		mounts := service.implicitMounts()
		for j, mount := range mounts {
			name := ImplicitVolumeName(service.Name, mount.Target)
			at := slices.IndexFunc(s.Volumes, func(v Volume) bool { return v.Name == name })
			if at < 0 {
				at, s.Volumes = len(s.Volumes), append(s.Volumes, Volume{Name: name, Implicit: true})
			}
			mounts[j].Source = strings.TrimPrefix(cmp.Or(string(s.Volumes[at].ID), name), string(s.Name)+"/")
		}
		service.Task = service.Task.WithImplicitVolumes(mounts)
	}
	return s
}

// WithoutImplicitVolumes returns the stack as it is stored. It keeps listing an implicit volume that was
// created under another name, because its ID cannot be derived.
func (s Stack) WithoutImplicitVolumes() Stack {
	s.Services = slices.Clone(s.Services)
	for i := range s.Services {
		s.Services[i].Task = s.Services[i].Task.WithoutImplicitVolumes().WithRepositoryVolumes(nil)
	}
	s.Volumes = slices.DeleteFunc(slices.Clone(s.Volumes), func(v Volume) bool { return v.Implicit && v.ID == "" || v.Repository })
	return s
}

// WritesImplicitVolumeAlone reports whether a replica's new container takes over an implicit volume, and returns
// that volume. Once it holds data, the new container must wait for the old one to stop.
func (s *Service) WritesImplicitVolumeAlone() (Mount, bool) {
	if implicit := s.Task.ImplicitVolumes(); len(implicit) > 0 && !s.Overlap {
		return implicit[0], true
	}
	return Mount{}, false
}
