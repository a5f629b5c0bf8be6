package hostmounts

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// AddVolumes records the host directories of the new volumes that a stack's data directories have become.
func (r *Record) AddVolumes(stack *swarm.Stack, isNew func(volume string) bool) {
	for _, volume := range stack.Volumes {
		dir := filepath.Join(r.Dir, volume.Folder)
		if r.Dir == "" || volume.Folder == "" || r.Volumes[volume.Name] != "" || !isNew(volume.Name) || !r.hasData(dir) {
			continue
		}
		if r.Volumes == nil {
			r.Volumes = map[string]string{}
		}
		r.Volumes[volume.Name] = dir
	}
}

// hasData reports whether the project may have data in dir. A commit can name any directory, so dir counts
// only if the project has used it under `up`, or may have in a service that `up` left out.
func (r Record) hasData(dir string) bool {
	mounted := slices.ContainsFunc(r.Mounts, func(m Mount) bool { return contains(m.Source, dir) })
	if r.written(dir) && (mounted || contains(r.Dir, dir)) {
		return isDir(dir) || !isDir(r.Dir) // if the project has been moved, the copy fails and says so
	}
	return (mounted || slices.Contains(r.DataDirs, dir) || r.Partial && contains(r.Dir, dir)) && HoldsFiles(dir)
}

// CopyFor returns what the volume of one of a service's mounts starts with: its own data directory, or else
// the outermost mounted directory that corresponds to what the service had at the same target.
func (r Record) CopyFor(service string, mounts []swarm.Mount, m swarm.Mount) (Seed, bool) {
	if m.Kind != swarm.MountVolume || m.Source == "" || m.NoCopy || m.Subpath != "" && !m.MakeSubpath {
		return Seed{}, false
	}
	if dir := r.Volumes[m.Source]; dir != "" {
		former := slices.Contains(r.DataDirs, dir) // the last `up` has made it a volume
		return Seed{Volume: m.Source, Subpath: ".", Source: dir, Former: former}, true
	}
	// While `gitswarm up` still runs the service, a declared volume starts as under Docker Compose.
	bind, found := r.Find(service, m.Target)
	if !found || slices.ContainsFunc(mounts, func(m swarm.Mount) bool { return m.WorkTree }) {
		return Seed{}, false
	}
	c := Seed{Volume: m.Source, Subpath: filepath.Clean(m.Subpath), Source: bind.Source, Former: bind.Former}
	for sub, dir := c.Subpath, c.Source; sub != "." && filepath.Base(sub) == filepath.Base(dir); {
		sub, dir = filepath.Dir(sub), filepath.Dir(dir)
		if slices.ContainsFunc(r.Mounts, func(m Mount) bool { return m.Source == dir }) {
			c.Subpath, c.Source = sub, dir
		}
	}
	return c, r.written(c.Source) && isDir(c.Source)
}

// written reports whether a service mounts dir, or a directory in it, for writing.
func (r Record) written(dir string) bool {
	return slices.ContainsFunc(r.Mounts, func(m Mount) bool { return !m.ReadOnly && contains(dir, m.Source) })
}

// HoldsFiles reports whether dir has any file but placeholders such as .gitkeep.
func HoldsFiles(dir string) (found bool) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		placeholder, onlyIfBlank := swarm.Placeholder(name)
		if found = entry != nil && (err != nil || !entry.IsDir() && (!placeholder || onlyIfBlank)); found {
			return fs.SkipAll // the copy reports what cannot be read
		}
		return nil
	})
	return found
}

func contains(dir, name string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}
