package policy

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

// JudgeStorage answers Allow, or Ask with what becomes of the data: a service
// that loses sight of its volume starts empty, and nobody would know where its
// data is. Where names the node of a volume that holds data; it is "" for one
// that holds nothing or is not there.
func JudgeStorage(before, after *swarm.Stack, where func(swarm.VolumeID) string) swarm.Verdict {
	why := HiddenData(before, after, Storage{Where: where, Continued: func(swarm.Mount) bool { return false }})
	if len(why) == 0 {
		return swarm.Verdict{Answer: swarm.Allow}
	}
	return swarm.Verdict{Answer: swarm.Ask, Why: strings.Join(why, "; ")}
}

// Storage is what HiddenData needs to know about the cluster.
type Storage struct {
	Where     func(swarm.VolumeID) string // names the node of a volume that holds data; "" if it holds none
	Exists    func(swarm.VolumeID) bool   // reports whether a volume has a record; may be nil
	Continued func(swarm.Mount) bool      // reports whether a mount of a removed service needs no approval
	Written   func(swarm.Mount) bool      // reports whether a node has data in the directory of a bind mount; may be nil
	Deployed  bool                        // the stack has been healthy, so its host directories may hold data
	Names     []swarm.VolumeName          // of the volumes that were renamed or handed over
	WorkTree  string                      // the project's directory, if `gitswarm up` runs the stack
}

// name returns the current name of a volume that a stack mounts.
func (s Storage) name(stack swarm.StackName, mount swarm.Mount) swarm.VolumeID {
	id := swarm.NewVolumeID(stack, mount.Source)
	if at := slices.IndexFunc(s.Names, func(n swarm.VolumeName) bool { return n.ID == id }); at >= 0 {
		return s.Names[at].Name
	}
	return id
}

// HiddenData returns the ways in which a change would cut services off from their data, sorted.
func HiddenData(before, after *swarm.Stack, storage Storage) (why []string) {
	for _, risk := range StorageRisks(before, after, storage) {
		why = append(why, risk.Text)
	}
	return why
}

// riskTo returns a risk to the volume or host directory of a service's mount.
func riskTo(code swarm.RiskCode, stack swarm.StackName, service string, mount swarm.Mount, text string) swarm.Risk {
	data := path.Clean(mount.Source)
	if mount.Kind == swarm.MountVolume {
		data = string(swarm.NewVolumeID(stack, mount.Source))
	}
	return swarm.Risk{Code: code, Stack: stack, Service: service, Data: data, Text: text}
}

// volumeAt returns the named volume that a service mounts at a path, or "".
func volumeAt(stack swarm.StackName, service swarm.Service, target string) swarm.VolumeID {
	for _, mount := range service.Task.Mounts {
		if mount.Target == target && mount.Kind == swarm.MountVolume && mount.Source != "" {
			return swarm.NewVolumeID(stack, mount.Source)
		}
	}
	return ""
}

// ofOtherReplicas continues a message about the first replica's implicit volume with those of the others.
func (s Storage) ofOtherReplicas(stack swarm.StackName, service swarm.Service, first swarm.Mount) string {
	var names []string
	for slot := 2; first.Implicit != 0; slot++ {
		own := swarm.Mount{Source: fmt.Sprint(first.Source, ".", slot)}
		scaledAway := s.Exists != nil && s.Exists(swarm.NewVolumeID(stack, own.Source))
		if slot > service.Replicas && !scaledAway {
			break
		}
		names = append(names, string(s.name(stack, own)))
	}
	if len(names) == 0 {
		return ""
	}
	return " (likewise for its other replicas: " + strings.Join(names, ", ") + ")"
}

// StorageRisks is HiddenData with typed results.
func StorageRisks(before, after *swarm.Stack, storage Storage) []swarm.Risk {
	if before == nil || after == nil {
		return nil
	}
	before, after = before.WithoutPreStart(), after.WithoutPreStart()
	var why []swarm.Risk
	for _, old := range before.Services {
		now, stays := after.Service(old.Name)
		for _, mount := range old.Task.Mounts {
			writesVolume := mount.Kind == swarm.MountVolume && mount.Source != "" && !mount.ReadOnly
			if unchanged := stays && shows(now, mount) && !covers(now, mount); !writesVolume || unchanged {
				continue
			}
			if (mount.Implicit != 0 || mount.Repository && mount.Subpath == "") && stays && carriesOver(old, now, mount) {
				continue
			}
			if !stays && (kept(after, mount) || storage.Continued(mount)) {
				continue
			}
			id, node := storage.name(before.Name, mount), storage.Where(swarm.NewVolumeID(before.Name, mount.Source))
			if node == "" {
				continue
			}
			text := fmt.Sprintf("%s would start without its data, which remains in volume %s on %s: %s", old.Name, id, node, storage.instead(before.Name, now, mount.Target))
			if at := elsewhere(now, mount); stays && at != "" && !covers(now, mount) {
				text = fmt.Sprintf("%s would have the data of volume %s on %s mounted at %s instead of %s: an application that uses the old path would start without it", old.Name, id, node, at, mount.Target)
			}
			if !stays {
				text = fmt.Sprintf("service %s is removed, and no other service mounts its volume %s on %s", old.Name, id, node)
			}
			risk := riskTo(swarm.RiskHiddenData, before.Name, old.Name, mount, text+storage.ofOtherReplicas(before.Name, old, mount))
			if stays && elsewhere(now, mount) == "" {
				risk.Empty = volumeAt(after.Name, now, mount.Target)
			}
			why = append(why, risk)
		}
		if stays {
			why = append(why, replaced(after, old, now)...)
			why = append(why, storage.joined(after, old, now)...)
		}
		switch {
		case !storage.Deployed:
		case stays:
			why = append(why, storage.hiddenDirectories(before.Name, after, old, now)...)
		default:
			for _, mount := range storage.dataDirectories(old) {
				if storage.holdsData(old, mount) && !mountsDirectory(after, mount) && !storage.Continued(mount) {
					text := fmt.Sprintf("service %s is removed, and no other service mounts its host directory %s", old.Name, mount.Source)
					why = append(why, riskTo(swarm.RiskHiddenData, before.Name, old.Name, mount, text))
				}
			}
		}
	}
	slices.SortFunc(why, func(a, b swarm.Risk) int { return cmp.Compare(a.Text, b.Text) })
	return slices.Compact(why)
}

// carriesOver reports whether a service keeps the files of an implicit volume that it no longer mounts: they
// are copied into a named volume, or its image is not built yet and may declare the volume again. Of several
// replicas, only one would be copied.
func carriesOver(old, now swarm.Service, implicit swarm.Mount) bool {
	cover := now.Task.CoverOf(implicit.Target)
	if cover.Mount == nil {
		return cover.File == nil && now.BuildID != "" && now.Image.Manifest == ""
	}
	copied := slices.ContainsFunc(Inherited(old, now), func(m swarm.Mount) bool { return m.Target == cover.Mount.Target })
	return copied && old.Replicas <= 1
}

// dataDirectories returns the bind mounts in which a service may keep data.
func (s Storage) dataDirectories(service swarm.Service) []swarm.Mount {
	mounts := service.DataDirectories()
	for _, mount := range hostdir.Data(&service) {
		if s.holdsData(service, mount) && !slices.ContainsFunc(mounts, func(m swarm.Mount) bool { return m.Target == mount.Target }) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// holdsData reports whether a bind mount has data, according to its node or to the service's image.
func (s Storage) holdsData(service swarm.Service, mount swarm.Mount) bool {
	return slices.Contains(service.DataPaths(), mount.Target) || s.Written != nil && s.Written(mount)
}

func mountsDirectory(stack *swarm.Stack, mount swarm.Mount) bool {
	return slices.ContainsFunc(stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool {
			return m.Kind == swarm.MountBind && (path.Clean(m.Source) == path.Clean(mount.Source) || showsThrough(m, mount))
		})
	})
}

// showsThrough reports whether a mount of a parent directory shows a bind mount's files at the same path.
func showsThrough(parent, mount swarm.Mount) bool {
	rest, inside := strings.CutPrefix(path.Clean(mount.Target), path.Clean(parent.Target)+"/")
	return inside && parent.Kind == swarm.MountBind && path.Join(parent.Source, rest) == path.Clean(mount.Source)
}

// hiddenDirectories reports which host directories a service would no longer find.
func (s Storage) hiddenDirectories(stack swarm.StackName, after *swarm.Stack, old, now swarm.Service) (why []swarm.Risk) {
	for _, mount := range s.dataDirectories(old) {
		parent := now.Task.CoverOf(mount.Target).Mount
		dir := path.Clean(mount.Source)
		at := slices.IndexFunc(now.Task.Mounts, func(m swarm.Mount) bool { return path.Clean(m.Target) == path.Clean(mount.Target) })
		switch {
		case at >= 0 && now.Task.Mounts[at].Kind == swarm.MountBind && path.Clean(now.Task.Mounts[at].Source) == dir:
		case parent != nil && showsThrough(*parent, mount):
		case at >= 0 && mount.WorkTree && slices.ContainsFunc(Inherited(old, now), func(m swarm.Mount) bool { return m.Target == mount.Target }):
		case at >= 0 && s.becomesVolume(after, mount, now.Task.Mounts[at]):
		case at >= 0 || s.holdsData(old, mount):
			text := fmt.Sprintf("%s would start without its data, which remains in the host directory %s: %s", old.Name, dir, s.instead(stack, now, mount.Target))
			risk := riskTo(swarm.RiskHiddenData, stack, old.Name, mount, text)
			risk.Empty = volumeAt(after.Name, now, mount.Target)
			why = append(why, risk)
		}
	}
	return why
}

// becomesVolume reports whether a volume stands for a directory of the working tree, and so begins with its files.
func (s Storage) becomesVolume(stack *swarm.Stack, dir, volume swarm.Mount) bool {
	return dir.WorkTree && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool {
		return v.Name == volume.Source && v.Folder != "" && dir.Source == path.Join(s.WorkTree, v.Folder, volume.Subpath)
	})
}

// Inherited lists the volumes of a service that begin with what its containers
// had written into their own layer or an anonymous volume: there was nothing else
// mounted there before, and the service had no such volume.
func Inherited(old, now swarm.Service) []swarm.Mount {
	var mounts []swarm.Mount
	for _, mount := range now.Task.Mounts {
		if !mount.Named() || mount.Repository || mount.ReadOnly || mount.NoCopy || mount.Subpath != "" && !mount.MakeSubpath {
			continue
		}
		cover := old.Task.CoverOf(mount.Target)
		had := cover.Mount != nil && !cover.Mount.Anonymous() && cover.Mount.Implicit == 0 ||
			slices.ContainsFunc(old.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == mount.Source })
		if !had || leavesWorkTree(old, now, mount) {
			mounts = append(mounts, mount)
		}
	}
	return mounts
}

// leavesWorkTree reports whether a volume takes the place of a directory of the working tree, and so
// begins with its files. That happens when a project that `gitswarm up` ran starts to follow git.
func leavesWorkTree(old, now swarm.Service, volume swarm.Mount) bool {
	return !slices.ContainsFunc(now.Task.Mounts, func(m swarm.Mount) bool { return m.WorkTree }) &&
		!slices.ContainsFunc(old.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source == volume.Source }) &&
		slices.ContainsFunc(old.Task.Mounts, func(m swarm.Mount) bool { return m.WorkTree && !m.ReadOnly && m.Target == volume.Target })
}

// keeps reports whether a service still has what a mount showed, wherever.
func keeps(service swarm.Service, mount swarm.Mount) bool { return len(places(service, mount)) > 0 }

// shows reports whether a service still has at its path what a mount showed.
func shows(service swarm.Service, mount swarm.Mount) bool {
	return slices.Contains(places(service, mount), path.Clean(mount.Target))
}

// elsewhere is where a service has now what a mount showed, or "".
func elsewhere(service swarm.Service, mount swarm.Mount) string {
	return strings.Join(places(service, mount), " and ")
}

// places lists where a service has what a mount showed.
func places(service swarm.Service, mount swarm.Mount) (found []string) {
	for _, m := range service.Task.Mounts {
		inside := m.Subpath == "" || m.Subpath == mount.Subpath || strings.HasPrefix(mount.Subpath, m.Subpath+"/")
		if m.Kind == swarm.MountVolume && m.Source == mount.Source && inside {
			found = append(found, path.Join(m.Target, strings.TrimPrefix(mount.Subpath, m.Subpath)))
		}
	}
	return found
}

// covers reports whether a service has another volume where a mount was.
func covers(service swarm.Service, mount swarm.Mount) bool {
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && m.Source != "" && m.Source != mount.Source && path.Clean(m.Target) == path.Clean(mount.Target)
	})
}

func kept(stack *swarm.Stack, mount swarm.Mount) bool {
	return slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return keeps(s, mount) })
}

// instead says what a service finds at a path now.
func (s Storage) instead(stack swarm.StackName, service swarm.Service, target string) string {
	for _, mount := range service.Task.Mounts {
		switch {
		case mount.Target != target:
		case mount.Named():
			part := ""
			if mount.Subpath != "" {
				part = "directory " + mount.Subpath + " of "
			}
			return fmt.Sprintf("%s becomes %svolume %s", target, part, s.name(stack, mount))
		case mount.Kind == swarm.MountVolume:
			return target + " becomes an anonymous volume"
		case mount.Kind == swarm.MountBind:
			return fmt.Sprintf("%s becomes a bind mount of %s", target, mount.Source)
		case mount.Kind == swarm.MountFilesystem && mount.Filesystem != "tmpfs":
			return fmt.Sprintf("%s becomes the network share %s", target, mount.Source)
		default:
			return target + " becomes a tmpfs"
		}
	}
	for _, file := range service.Task.Files {
		if file.Kind == swarm.FileDirectory && file.Target == target || file.Kind == swarm.FileRepo && below(file.Target, target) {
			return target + " becomes a mount from the repository"
		}
	}
	return "nothing is mounted at " + target
}

// replaced says which folders of the repository, with content, become volumes.
func replaced(after *swarm.Stack, old, now swarm.Service) []swarm.Risk {
	stack := after.Name
	var why []swarm.Risk
	for _, mount := range now.Task.Mounts {
		if !mount.Named() || mount.Repository || shows(old, mount) || losesLastFile(after, old, mount) {
			continue
		}
		held := slices.IndexFunc(old.Task.Files, func(f swarm.File) bool {
			placeholder, _ := swarm.Placeholder(f.Name)
			return f.Kind == swarm.FileDirectory && f.Target == mount.Target || f.Kind == swarm.FileRepo && below(f.Target, mount.Target) && !placeholder
		})
		if held >= 0 && old.Task.Files[held].Kind == swarm.FileDirectory {
			text := fmt.Sprintf("%s currently has %s from the repository at %s, which volume %s would replace; the volume starts with a copy of that directory only if the container wrote there",
				old.Name, old.Task.Files[held].Name, mount.Target, swarm.NewVolumeID(stack, mount.Source).Shown())
			why = append(why, riskTo(swarm.RiskReplacedFiles, stack, old.Name, mount, text))
		} else if held >= 0 {
			text := fmt.Sprintf("%s currently has %s from the repository at %s, which volume %s would replace; files that its container wrote there will be copied into the volume",
				old.Name, path.Base(old.Task.Files[held].Name), mount.Target, swarm.NewVolumeID(stack, mount.Source).Shown())
			why = append(why, riskTo(swarm.RiskReplacedFiles, stack, old.Name, mount, text))
		}
	}
	return why
}

// losesLastFile reports whether a mounted directory has become a data directory, because git no longer has files in it.
func losesLastFile(after *swarm.Stack, old swarm.Service, mount swarm.Mount) bool {
	file := old.Task.CoverOf(mount.Target).File
	return file != nil && file.Target == mount.Target && slices.ContainsFunc(after.Volumes, func(v swarm.Volume) bool {
		return v.Name == mount.Source && v.Folder != "" && path.Base(path.Join(v.Folder, mount.Subpath)) == path.Base(file.Name)
	})
}

// joined says which volumes a service gets that others write as well: what it has
// written itself can't simply take their place.
func (s Storage) joined(after *swarm.Stack, old, now swarm.Service) []swarm.Risk {
	var why []swarm.Risk
	for _, mount := range Inherited(old, now) {
		id := s.name(after.Name, mount)
		writer := ""
		if id.Shown() != string(id) { // it belongs to the cluster
			writer = "other stacks"
		} else if swarm.ServiceID(id).Stack() != after.Name {
			writer = "stack " + string(swarm.ServiceID(id).Stack())
		} else if leavesWorkTree(old, now, mount) {
			continue // the other services of the stack shared the directory too
		}
		for _, other := range after.Services {
			if other.Name != now.Name && slices.ContainsFunc(other.Task.Mounts, func(m swarm.Mount) bool {
				return m.Kind == swarm.MountVolume && m.Source == mount.Source && !m.ReadOnly
			}) {
				writer = other.Name
			}
		}
		if writer != "" {
			text := fmt.Sprintf("%s would mount volume %s at %s, which %s can also write to: if both have a file with the same name, only the newer one is kept, and nothing may be copied into a volume that already holds data",
				now.Name, id.Shown(), mount.Target, writer)
			if former := old.Task.CoverOf(mount.Target).Mount; former != nil && former.Implicit != 0 {
				text += fmt.Sprintf(" or is on another node, so %s may lose sight of its data in volume %s", now.Name, s.name(after.Name, *former))
			}
			why = append(why, riskTo(swarm.RiskMergedData, after.Name, old.Name, mount, text))
		}
	}
	return why
}

// below reports whether a path lies in a folder.
func below(name, folder string) bool {
	return strings.HasPrefix(name, strings.TrimSuffix(folder, "/")+"/")
}
