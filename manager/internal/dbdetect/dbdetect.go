// Package dbdetect recognizes database servers by their definitions. It is pure, and never looks at a container.
package dbdetect

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// servers are the databases that Type recognizes, by the port that their images expose or by where
// those keep their data.
var servers = []struct {
	kind swarm.DatabaseType
	port string
	dirs []string
}{
	{swarm.Postgres, "5432/tcp", []string{"/var/lib/postgresql", "/bitnami/postgresql"}},
	{swarm.MySQL, "3306/tcp", []string{"/var/lib/mysql", "/bitnami/mysql", "/bitnami/mariadb"}},
	{swarm.MongoDB, "27017/tcp", []string{"/data/db", "/bitnami/mongodb"}},
	{swarm.Redis, "6379/tcp", nil},
}

// Type returns the type of database that a service runs, or "". MariaDB counts as MySQL, whose
// commands it shares, unless the service's backup policy names it.
func Type(service swarm.Service) swarm.DatabaseType {
	if service.Backup != nil && service.Backup.Type != "" {
		return service.Backup.Type
	}
	for _, server := range servers {
		holdsData := func(m swarm.Mount) bool {
			return slices.ContainsFunc(server.dirs, func(dir string) bool { return strings.HasPrefix(m.Target+"/", dir+"/") })
		}
		if slices.Contains(service.Image.Ports, server.port) || slices.ContainsFunc(service.Task.Mounts, holdsData) {
			return server.kind
		}
	}
	return ""
}
