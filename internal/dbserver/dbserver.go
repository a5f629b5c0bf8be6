// Package dbserver recognizes database servers, and finds the files that they open. It distinguishes a server from a
// client in the same image by the command. It is pure: admission, placement and the nodes act on its results.
package dbserver

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Server is the database server that a container runs.
type Server struct {
	Product string             // "PostgreSQL"; forks that keep the file layout have the name of the original
	Type    swarm.DatabaseType // empty if there are no built-in commands for it
	Data    []swarm.Mount      // the writable mounts that hold its files

	// Assumed is set if the command is a script or is encrypted, and the container only looks like a server
	// because it keeps running. A backup loop looks the same.
	Assumed bool

	command string
	dirs    []string // for each of Data, the directory of the files, relative to the mount point

	fromGit []Files // in paths of the repository that it has written to; those are backed up as files, so Data omits them
}

// ImageOf returns the database in a service's image, or the zero value.
func ImageOf(service *swarm.Service) swarm.DatabaseImage {
	if p := productOf(service); p != nil {
		return swarm.DatabaseImage{Product: p.name, DataDir: service.Image.DataDir}
	}
	return swarm.DatabaseImage{}
}

// Of returns the database server that a service's containers run.
func Of(service *swarm.Service) (Server, bool) {
	ends := service.Mode.Job() || service.Schedule.Line != "" || service.PreStart != nil
	return serverOf(productOf(service), service, ends)
}

// OfTask returns the database server that one container runs, whose command runs to completion if it is a job.
// The name of a well-known image is enough, so the image argument may be zero.
func OfTask(spec *swarm.TaskSpec, image swarm.DatabaseImage, job bool) (Server, bool) {
	service := &swarm.Service{Task: *spec, Image: swarm.ImageFacts{DataDir: image.DataDir}}
	named := findProduct(func(p *product) bool { return p.name == image.Product })
	asDeclared := spec.Once != nil && spec.Once.Entrypoint == nil && spec.Once.Command == nil // a run of the service's own command
	return serverOf(cmp.Or(named, productOf(service)), service, job && !asDeclared)
}

func serverOf(p *product, service *swarm.Service, ends bool) (Server, bool) {
	if p == nil {
		return Server{}, false
	}
	command := commandOf(&service.Task)
	role := command.role(p)
	if role == roleClient || role == roleUnknown && ends {
		return Server{}, false
	}
	server := Server{Product: p.name, Type: p.kind, Assumed: role == roleUnknown, command: command.line}
	if p.kind == swarm.MySQL && (service.Image.Database == swarm.MariaDB || strings.HasPrefix(imageName(&service.Task), "mariadb")) {
		server.Type = swarm.MariaDB
	}
	dirs := p.dirs
	if dir := cmp.Or(command.directory(p.options), variable(service, p.variable), service.Image.DataDir); dir != "" {
		dirs = []string{dir}
	}
	for _, dir := range dirs {
		server.addData(&service.Task, path.Clean(dir))
	}
	return server, true
}

// Rivals reports whether containers of two different services are surely both servers, if one of them is.
func (s Server) Rivals(other Server) bool {
	return !s.Assumed && !other.Assumed || s.command == other.command && s.command != encrypted
}

// addData adds the mount that holds a data directory, unless the server has it already.
func (s *Server) addData(spec *swarm.TaskSpec, dir string) {
	cover := spec.CoverOf(dir)
	for _, m := range spec.RepositoryVolumes() {
		if cover.File != nil && m.Target == cover.File.Target && !m.ReadOnly {
			s.fromGit = append(s.fromGit, Files{Mount: m, product: s.Product, dir: path.Join("/", m.Subpath, strings.TrimPrefix(dir, cover.Target))})
		}
	}
	m := cover.Mount
	if m == nil || m.ReadOnly || m.Kind == swarm.MountTmpfs || m.Filesystem == "tmpfs" {
		return
	}
	if !slices.ContainsFunc(s.Data, func(known swarm.Mount) bool { return known.Target == m.Target }) {
		s.Data, s.dirs = append(s.Data, *m), append(s.dirs, strings.TrimPrefix(dir, cover.Target))
	}
}

// variable returns the directory that a variable of the service names, or "".
func variable(service *swarm.Service, name string) string {
	// A spec with a secret part hides all values, but the service lists those that are not secret.
	for _, value := range []string{service.Task.Env[name], service.Env[name].Value} {
		if path.IsAbs(value) {
			return value
		}
	}
	return ""
}

// Files is a data directory of a server, named so that it can be compared across services and stacks.
type Files struct {
	Mount   swarm.Mount
	product string
	storage string // a volume's ID or a share's server; empty for a host directory
	dir     string // within that storage
}

// Files returns the server's data directories that another container could open too. The names of its volumes
// belong to the given stack.
func (s Server) Files(stack swarm.StackName) (files []Files) {
	for i, m := range s.Data {
		f := Files{Mount: m, product: s.Product, dir: path.Join("/", m.Subpath, s.dirs[i])}
		switch {
		case m.Anonymous() || m.Implicit != 0:
			continue
		case m.Kind == swarm.MountVolume:
			f.storage = string(swarm.NewVolumeID(stack, m.Source))
		case m.Kind == swarm.MountBind:
			f.dir = path.Join(m.Source, f.dir)
		default:
			host, export := shareOf(m)
			f.storage, f.dir = "//"+host, path.Join("/", export, f.dir)
		}
		files = append(files, f)
	}
	for _, f := range s.fromGit {
		f.storage = string(swarm.NewVolumeID(stack, f.Mount.Source))
		files = append(files, f)
	}
	return files
}

// shareOf returns the file server and the path of an NFS or SMB share.
func shareOf(m swarm.Mount) (host, export string) {
	if rest, smb := strings.CutPrefix(m.Source, "//"); smb {
		host, export, _ = strings.Cut(rest, "/")
	} else {
		host, export, _ = strings.Cut(m.Source, ":/")
	}
	for _, option := range m.Options {
		if address, found := strings.CutPrefix(option, "addr="); found {
			host = address
		}
	}
	return host, export
}

// Same reports whether two servers would open the same files, if they ran on one node or the files are Remote.
func (f Files) Same(other Files) bool {
	return f.product == other.product && f.storage == other.storage && f.dir == other.dir
}

// Product returns the Server.Product that has the files.
func (f Files) Product() string { return f.product }

// Remote reports whether the files are on a network share, which is the same on every node.
func (f Files) Remote() bool { return f.Mount.Kind == swarm.MountFilesystem }

// Varies reports whether the path has a template field of the given object, such as "Task" for {{.Task.Slot}}.
func (f Files) Varies(object string) bool { return strings.Contains(f.storage+f.dir, "."+object+".") }

// Common returns the first of a's directories that b has too.
func Common(a, b []Files) (Files, bool) {
	for _, f := range a {
		if slices.ContainsFunc(b, f.Same) {
			return f, true
		}
	}
	return Files{}, false
}

// FilesOf returns the data directories of the server that a service of the stack runs, if it runs one.
func FilesOf(stack swarm.StackName, service *swarm.Service) []Files {
	server, _ := Of(service)
	return server.Files(stack)
}

// String describes the files for users: "volume data".
func (f Files) String() string {
	switch {
	case f.Mount.Volume != "":
		return "volume " + f.Mount.Volume
	case f.Mount.Kind == swarm.MountBind:
		return "the host directory " + f.Mount.Source
	}
	return "volume " + swarm.VolumeID(f.Mount.Source).Shown()
}
