package compose

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// A project is a directory with a Compose file, and what the test does with it.
type project struct {
	seed     uint64
	name     string
	services []*service
	files    map[string]file // by relative path
	edits    map[string]file // what the edit step changes; the zero value removes a file
	names    []string        // DNS names to look up in each container
	ports    []port
	victim   *service // it crashes, and is restarted
	commands []command
	unset    bool // the Compose file uses a variable that has neither a value nor a default
}

type file struct {
	mode  fs.FileMode
	owner int // user and group
	text  string
	link  string // the target, if it is a symbolic link
}

func directory(mode fs.FileMode, owner int) file { return file{mode: fs.ModeDir | mode, owner: owner} }

// object is a mapping in a Compose file.
type object = map[string]any

type service struct {
	name     string
	image    string
	keys     object
	replicas int
	mounts   []mount
	needs    map[string]string // the conditions of depends_on, by service
	follows  []*service        // the dependencies with restart: true
	checked  bool              // it has a health check
	awaited  bool              // another service waits for it to be healthy
	job      bool              // it exits with code 0 soon after it starts
	restarts bool              // its restart policy covers a crash
}

type mountKind string

const (
	layer           mountKind = "container layer"
	bindDirectory   mountKind = "directory"
	bindFile        mountKind = "file"
	dataDirectory   mountKind = "data directory" // a relative path without content
	namedVolume     mountKind = "named volume"
	anonymousVolume mountKind = "anonymous volume"
	imageVolume     mountKind = "image volume"
	tmpfs           mountKind = "tmpfs"
	configFile      mountKind = "config or secret"
)

type mount struct {
	kind     mountKind
	source   string
	target   string
	readOnly bool
}

type port struct {
	network string
	number  int
}

// A command is an `exec` or a `run`.
type command struct {
	verb    string
	service *service
	flags   []string
	args    []string
	stdin   string
}

func (p *project) service(name string) *service {
	return p.services[slices.IndexFunc(p.services, func(s *service) bool { return s.name == name })]
}

// daemons returns the services that keep running.
func (p *project) daemons() []*service {
	return slices.DeleteFunc(slices.Clone(p.services), func(s *service) bool { return s.job })
}

// covering returns the innermost mount that holds a path of the container.
func (s *service) covering(name string) mount {
	found := mount{kind: layer}
	for _, m := range s.mounts {
		if within(name, m.target) && len(m.target) > len(found.target) {
			found = m
		}
	}
	return found
}

func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// sourceOf returns the path in the project that a bind mount shows at a path of the container.
func (m mount) sourceOf(name string) string {
	return path.Join(m.source, strings.TrimPrefix(name, m.target))
}

// writeFiles changes existing files in place, so that a bind mount of one shows the change.
func writeFiles(dir string, files map[string]file) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, full := files[name], filepath.Join(dir, name)
		must(os.MkdirAll(filepath.Dir(full), 0o755))
		switch {
		case f == file{}:
			must(os.Remove(full))
			continue
		case f.link != "":
			must(os.Symlink(f.link, full))
			continue
		case f.mode.IsDir():
			must(os.MkdirAll(full, 0o755))
		default:
			must(os.WriteFile(full, []byte(f.text), 0o644))
		}
		must(os.Chown(full, f.owner, f.owner))
		must(os.Chmod(full, f.mode.Perm()))
	}
}
