package hostdir

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// For backups and restores, a host directory is a volume whose files are elsewhere. Its ID spells out its path, so
// nodes need no record of it. Its records are derived from the claims and never stored, so nothing moves or deletes it.
// Like any volume, it keeps its ID when its stack is renamed.

// A Resolver returns the ID of the volume that has a name.
type Resolver func(name swarm.VolumeID) swarm.VolumeID

// separator stands for a slash in the name of a volume. Compose allows it in no name.
const separator = "@"

// maxNameLength leaves room for prefixes in the file names that are derived from the name of a volume.
const maxNameLength = 200

// VolumeID returns the name of a stack's host directory: /srv/db of shop is shop/@srv@db. Until a rename, that
// is also its ID.
func VolumeID(stack swarm.StackName, dir string) swarm.VolumeID {
	return swarm.NewVolumeID(stack, VolumeName(dir))
}

// VolumeName returns the name within its stack of the volume for a host directory.
func VolumeName(dir string) string {
	return strings.ReplaceAll(strings.ReplaceAll(url.PathEscape(path.Clean(dir)), separator, "%40"), "%2F", separator)
}

// PathOf is the inverse of VolumeID. It reports false for any other volume.
func PathOf(id swarm.VolumeID) (string, bool) {
	_, name, _ := strings.Cut(string(id), "/")
	if !strings.HasPrefix(name, separator) {
		return "", false
	}
	dir, err := url.PathUnescape(strings.ReplaceAll(name, separator, "/"))
	return dir, err == nil && VolumeName(dir) == name
}

// IsVolume reports whether an ID is that of a host directory.
func IsVolume(id swarm.VolumeID) bool {
	_, is := PathOf(id)
	return is
}

// Roots returns the directories that are backed up as the volumes of a stack's services. A nested directory
// is part of the outer one. The files of a database must be replaceable alone, so a directory that contains them is
// no volume. Neither is one whose path is a template, or one of a global service.
func Roots(services []swarm.Service) (roots []string) {
	var databases []string
	for i := range services {
		data := Data(&services[i])
		if len(data) == 0 || services[i].Mode.PerNode() {
			continue
		}
		server, _ := dbserver.Of(&services[i])
		for _, m := range data {
			if !Templated(m.Source) && len(VolumeName(m.Source)) <= maxNameLength {
				roots = append(roots, Path(m))
			}
			if slices.ContainsFunc(server.Data, func(d swarm.Mount) bool { return d.Target == m.Target }) {
				databases = append(databases, Path(m))
			}
		}
	}
	roots = slices.DeleteFunc(roots, func(dir string) bool {
		containsDatabase := slices.ContainsFunc(databases, func(db string) bool { return isBelow(db, dir) })
		return containsDatabase && !slices.Contains(databases, dir)
	})
	all := slices.Clone(roots)
	roots = slices.DeleteFunc(roots, func(dir string) bool {
		return slices.ContainsFunc(all, func(outer string) bool { return isBelow(dir, outer) })
	})
	return slices.Compact(slices.Sorted(slices.Values(roots)))
}

// RootOf returns the one of Roots that has a path, or "".
func RootOf(roots []string, dir string) string {
	if at := slices.IndexFunc(roots, func(root string) bool { return root == dir || isBelow(dir, root) }); at >= 0 {
		return roots[at]
	}
	return ""
}

// MountsPartOf reports whether a spec mounts a host directory, or anything in it.
func MountsPartOf(spec *swarm.TaskSpec, root string) bool {
	return slices.ContainsFunc(spec.Mounts, func(m swarm.Mount) bool { return isBind(m) && RootOf([]string{root}, Path(m)) != "" })
}

func isBelow(name, dir string) bool { return strings.HasPrefix(name, dir+"/") }

// AsVolumes returns a stack in which the bind mounts of its Roots are mounts of volumes, so that the code for backups
// needs no second case. The result must not be deployed: see AsBind. The stack may be nil.
func AsVolumes(stack *swarm.Stack, resolve Resolver) *swarm.Stack {
	if stack == nil {
		return nil
	}
	roots := Roots(stack.Services)
	if len(roots) == 0 {
		return stack
	}
	view := *stack
	view.Services, view.Volumes = slices.Clone(stack.Services), slices.Clone(stack.Volumes)
	sources := make(map[string]string, len(roots)) // by the volume's name within the stack
	for _, root := range roots {
		volume := swarm.Volume{Name: VolumeName(root)}
		if id := resolve(VolumeID(stack.Name, root)); id != VolumeID(stack.Name, root) {
			volume.ID = id
		}
		view.Volumes, sources[volume.Name] = append(view.Volumes, volume), cmp.Or(string(volume.ID), volume.Name)
	}
	for i := range view.Services {
		if policy := view.Services[i].Backup; policy != nil && sources[policy.Volume] != "" {
			view.Services[i].Backup = new(*policy)
			view.Services[i].Backup.Volume = sources[policy.Volume]
		}
		mounts := slices.Clone(view.Services[i].Task.Mounts)
		for j, m := range mounts {
			if root := RootOf(roots, Path(m)); isBind(m) && !m.WorkTree && root != "" {
				mounts[j].Kind, mounts[j].Source = swarm.MountVolume, sources[VolumeName(root)]
				mounts[j].Subpath = strings.TrimPrefix(path.Join(strings.TrimPrefix(Path(m), root), m.Subpath), "/")
				mounts[j].MakeSubpath = m.CreateHost && mounts[j].Subpath != ""
			}
		}
		view.Services[i].Task.Mounts = mounts
	}
	return &view
}

// AsBind undoes AsVolumes for a mount, and returns any other unchanged.
func AsBind(m swarm.Mount) swarm.Mount {
	if root, is := PathOf(swarm.NewVolumeID("", m.Source)); is && m.Kind == swarm.MountVolume {
		m.Kind, m.Source, m.Subpath, m.MakeSubpath = swarm.MountBind, path.Join(root, m.Subpath), "", false
	}
	return m
}

// VolumeName returns the name of the volume that has the claim's directory, or "" if it cannot be backed up.
func (c Claim) VolumeName() swarm.VolumeID {
	if c.Role.Root == "" {
		return ""
	}
	return VolumeID(c.Service.Stack(), c.Role.Root)
}

// Volumes returns a record for each volume and node that has data, sorted by both. The backups and
// restores tell which are held. A volume without data has a record while it is being restored.
func (l Claims) Volumes(resolve Resolver, backups []swarm.Backup, restores []swarm.Restore) (records []swarm.KeptVolume) {
	for _, c := range l.Current().Where(func(c Claim) bool { return c.Role.Root != "" && c.HasData() }) {
		id := resolve(c.VolumeName())
		at := slices.IndexFunc(records, func(v swarm.KeptVolume) bool { return v.ID == id && v.Node == c.Node })
		if at < 0 {
			at, records = len(records), append(records, swarm.KeptVolume{ID: id, Node: c.Node, Created: c.Since, StampState: swarm.StampWritten})
		}
		v := &records[at]
		if c.Slot > 0 {
			v.Slots = v.Slots.With(c.Slot)
		}
		if c.Since.Before(v.Created) {
			v.Created = c.Since
		}
		if c.Stamp.Since.After(v.Stamp.Since) {
			v.Stamp = c.Stamp
		}
	}
	for i, v := range records {
		if v.Stamp.UID == "" { // data that starts empty gets a new identity, so that its backups evict no earlier ones
			sum := sha256.Sum256(fmt.Append(nil, v.ID, v.Node, v.Created.UnixNano()))
			records[i].Stamp = swarm.VolumeStamp{UID: fmt.Sprintf("%x", sum[:8]), Generation: 1, Created: v.Created, Since: v.Created}
		}
		records[i].Created = records[i].Stamp.Created
	}
	records = withHolds(records, backups, restores)
	slices.SortFunc(records, func(a, b swarm.KeptVolume) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Node, b.Node)) })
	return records
}

func withHolds(records []swarm.KeptVolume, backups []swarm.Backup, restores []swarm.Restore) []swarm.KeptVolume {
	for i, v := range records {
		records[i].Held = slices.ContainsFunc(backups, func(b swarm.Backup) bool {
			readsRecord, running := b.Volume == v.ID && b.From == v.Node, b.Ended.IsZero()
			return readsRecord && running && b.StopsServices()
		})
	}
	for _, r := range restores {
		mayReplace := !r.Staging.Drill && r.Phase <= swarm.RestoreSwitching
		if !mayReplace || !IsVolume(r.Volume) {
			continue
		}
		if !slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.ID == r.Volume && v.Node == r.Node }) {
			records = append(records, swarm.KeptVolume{ID: r.Volume, Node: r.Node, Created: r.Staging.Began, Held: true, Stamp: r.After, Slots: r.Slots})
		}
		if r.Phase < swarm.RestoreHolding {
			continue
		}
		for i, v := range records {
			replaced := r.Slots == "" || v.Node == r.Node || v.Slots.Overlaps(r.Slots)
			if v.ID == r.Volume && replaced {
				records[i].Held = true
			}
		}
	}
	return records
}
