// Package repovolume finds the volumes of the paths of the repository that a stack's containers may write to.
// Such a volume has the name that the path would have as a data directory, so it keeps its files when git gets
// its first file there, or loses its last.
//
// The package only reads the cluster's state. The store records a volume when a node reports its first write.
package repovolume

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// projectVolume is the name of the volume of the stack's own directory.
const projectVolume = "project"

// State is the part of the cluster's state that the package reads.
type State interface {
	Stack(swarm.StackName) (swarm.StackRecord, bool)
	Tasks(swarm.StackName) []swarm.Task
	Node(swarm.NodeID) (swarm.Node, bool)
	VolumeNames() []swarm.VolumeName
	CopiesOf(swarm.VolumeID) []swarm.KeptVolume
	BackupsOf(swarm.VolumeID) []swarm.Backup
}

// Paths maps the paths of one revision to volumes.
type Paths struct {
	view  State
	stack *swarm.Stack
	dir   string // the stack's directory in the tree

	exists    func(name string) bool
	decrypted func(swarm.File) bool // such a file stays in memory

	writable []string // paths in the tree, sorted
}

// OfStored returns the paths of a stored revision.
func OfStored(view State, stack *swarm.Stack) *Paths {
	record, _ := view.Stack(stack.Name)
	names := ownership.Names(view.VolumeNames())
	exists := func(name string) bool { return HasData(view, names.Resolve(swarm.NewVolumeID(stack.Name, name))) }
	decrypted := func(f swarm.File) bool { return !strings.HasPrefix(string(f.Content), "sha256:") }
	return Of(view, stack, cmp.Or(stack.Dir, record.Path), exists, decrypted)
}

// Of returns the paths of a revision in the given directory of the tree. The first function reports whether the
// stack has a volume of some name.
func Of(view State, stack *swarm.Stack, dir string, exists func(name string) bool, decrypted func(swarm.File) bool) *Paths {
	p := &Paths{view: view, stack: stack, dir: path.Clean(dir), exists: exists, decrypted: decrypted}
	for i := range stack.Services {
		for _, file := range p.filesOf(&stack.Services[i]) {
			if file.Writable {
				p.writable = append(p.writable, file.Name)
			}
		}
	}
	slices.Sort(p.writable)
	return p
}

// HasData reports whether the cluster has a volume's files, or a backup of them.
func HasData(view State, id swarm.VolumeID) bool {
	return len(view.CopiesOf(id)) > 0 || len(view.BackupsOf(id)) > 0
}

func (p *Paths) filesOf(service *swarm.Service) []swarm.File {
	return slices.DeleteFunc(slices.Clone(service.Task.Files), func(f swarm.File) bool {
		return !f.IsRepositoryPath() || f.Kind == swarm.FileRepo && p.decrypted(f)
	})
}

func isBelow(name, dir string) bool {
	return name != dir && (dir == "." || strings.HasPrefix(name, dir+"/"))
}

// rootOf returns the path whose volume holds a mounted file or directory, or "" if no container can write to it.
// That is the path itself, unless another service reaches it through a parent. A volume that exists comes first.
func (p *Paths) rootOf(file swarm.File) (root string) {
	if slices.Contains(p.writable, file.Name) {
		if root = file.Name; p.exists(p.nameOf(root)) {
			return root
		}
	}
	if file.Kind == swarm.FileRepo && root == "" { // it is configuration, which must not tie its service to an application's files
		return ""
	}
	for dir := file.Name; dir != "."; {
		dir = path.Dir(dir)
		mounted := slices.Contains(p.writable, dir)
		switch {
		case mounted && !p.isReachedThrough(file.Name, dir), !mounted && root == "":
		case p.exists(p.nameOf(dir)):
			return dir
		case mounted:
			root = dir
		}
	}
	return root
}

// isReachedThrough reports whether a service can write to a path through a directory, and has no writable mount
// of the path itself.
func (p *Paths) isReachedThrough(name, dir string) bool {
	return slices.ContainsFunc(p.stack.Services, func(s swarm.Service) bool {
		writes := func(name string) bool {
			return slices.ContainsFunc(s.Task.Files, func(f swarm.File) bool { return f.Writable && f.Name == name })
		}
		return writes(dir) && !writes(name)
	})
}

// relative returns a path of the tree as the Compose file would spell it.
func (p *Paths) relative(name string) string {
	relative, _ := filepath.Rel(p.dir, name) // both are relative to the tree
	return filepath.ToSlash(relative)
}

func (p *Paths) plainName(root string) string {
	if root == p.dir {
		return projectVolume
	}
	return volumes.Named(p.relative(root))
}

func (p *Paths) nameOf(root string) string {
	name := p.plainName(root)
	declared := slices.ContainsFunc(p.stack.Volumes, func(v swarm.Volume) bool { return v.Name == name && !v.Repository })
	nearer := slices.ContainsFunc(p.writable, func(other string) bool {
		a, b := p.relative(other), p.relative(root)
		order := cmp.Or(cmp.Compare(strings.Count(a, ".."), strings.Count(b, "..")), cmp.Compare(strings.Count(a, "/"), strings.Count(b, "/")), cmp.Compare(a, b))
		return order < 0 && p.plainName(other) == name
	})
	if name == "" || declared || nearer {
		return strings.TrimPrefix(name+"-"+volumes.Mark(p.relative(root)), "-")
	}
	return name
}

// each calls visit with a service's mounts, whether or not their volumes exist.
func (p *Paths) each(service *swarm.Service, visit func(swarm.Volume, swarm.Mount)) {
	for _, file := range p.filesOf(service) {
		root := p.rootOf(file)
		if root == "" {
			continue
		}
		volume := swarm.Volume{Name: p.nameOf(root), Folder: p.relative(root), Repository: true}
		mount := swarm.Mount{Kind: swarm.MountVolume, Source: volume.Name, Target: file.Target, ReadOnly: !file.Writable, Repository: true}
		if isBelow(file.Name, root) {
			mount.Subpath = strings.TrimPrefix(file.Name, root+"/")
		} else if file.Kind == swarm.FileRepo {
			mount.Subpath = path.Base(file.Name)
		}
		visit(volume, mount)
	}
}

func (p *Paths) idOf(name string) swarm.VolumeID {
	return ownership.Names(p.view.VolumeNames()).Resolve(swarm.NewVolumeID(p.stack.Name, name))
}

// ForTask returns the mounts for Task.Implicit.
func (p *Paths) ForTask(service *swarm.Service) (mounts []swarm.Mount) {
	p.each(service, func(volume swarm.Volume, mount swarm.Mount) {
		mount.Source = string(p.idOf(volume.Name))
		mounts = append(mounts, mount)
	})
	return mounts
}

// Added returns the revision with the volumes that exist, in Volumes and in the mounts of its services.
func (p *Paths) Added() *swarm.Stack {
	stack := *p.stack
	stack.Services, stack.Volumes = slices.Clone(stack.Services), slices.Clip(stack.Volumes)
	for i := range stack.Services {
		service := &stack.Services[i]
		var mounts []swarm.Mount
		p.each(service, func(volume swarm.Volume, mount swarm.Mount) {
			id := p.idOf(volume.Name)
			if !p.exists(volume.Name) || p.staysApart(service, id) {
				return
			}
			if id != swarm.NewVolumeID(stack.Name, volume.Name) {
				volume.ID, mount.Source = id, strings.TrimPrefix(string(id), string(stack.Name)+"/")
			}
			mounts = append(mounts, mount)
			if !slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return v.Name == volume.Name }) {
				stack.Volumes = append(stack.Volumes, volume)
			}
		})
		service.Task = service.Task.WithRepositoryVolumes(mounts)
	}
	return &stack
}
