package policy

import (
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// postgresVolume is the VOLUME of PostgreSQL 18 and later, which keep their data in VERSION/docker below it.
const postgresVolume = "/var/lib/postgresql"

// databaseVolumes are the VOLUMEs of images that keep a database directly in them.
var databaseVolumes = []string{"/var/lib/postgresql/data", "/var/lib/mysql", "/data/db"}

// keepsDataBelow reports whether a service has mounted the part of an image's VOLUME that holds its data. That
// is assumed of any writable mount below it, as with the uploads of WordPress, unless the image is a database.
func keepsDataBelow(service swarm.Service, dir string) bool {
	dir = path.Clean(dir)
	keeps := func(m swarm.Mount) bool { return !m.Anonymous() && !m.ReadOnly }
	if data := service.Task.Env["PGDATA"]; path.IsAbs(data) && (dir == postgresVolume || below(dir, postgresVolume)) {
		mount := service.Task.CoverOf(data).Mount
		return mount != nil && keeps(*mount)
	}
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		switch name, inside := strings.CutPrefix(path.Clean(m.Target), dir+"/"); {
		case !inside || !keeps(m):
			return false
		case dir == postgresVolume:
			return name[0] >= '0' && name[0] <= '9' || isArgument(service.Task, m.Target)
		case slices.Contains(databaseVolumes, dir):
			return isArgument(service.Task, m.Target)
		}
		return true
	})
}

// isArgument reports whether a container's command names a path, as --datadir does.
func isArgument(task swarm.TaskSpec, name string) bool {
	return slices.ContainsFunc(slices.Concat(task.Entrypoint, task.Command), func(arg string) bool { return strings.Contains(arg, name) })
}
