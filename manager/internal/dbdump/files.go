package dbdump

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// servers are the databases that Detect recognizes, by the port that their images expose or by where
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

// Detect returns the type of database that a service runs, or "". MariaDB counts as MySQL, whose
// commands it shares, unless the service's backup policy names it.
func Detect(service swarm.Service) swarm.DatabaseType {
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

// AdoptFiles returns two commands for a container that has the files of another server and runs none.
// The first prints UID:GID of the files, or nothing if the volume has none. The second must run as that
// user, and gives the files the names and passwords of the container's variables. Both are nil if
// the type keeps no accounts in its files. The spec must include its secret part. The second command
// reads the output of InitialPasswords, if any.
func AdoptFiles(kind swarm.DatabaseType, task swarm.TaskSpec) (owner, adopt []string) {
	var options []string
	switch kind {
	case swarm.Postgres:
	case swarm.MySQL, swarm.MariaDB, swarm.MongoDB: // they may name the directory, or a page size that the files depend on
		if first := slices.IndexFunc(task.Command, func(arg string) bool { return strings.HasPrefix(arg, "-") }); first >= 0 && task.Command[first] != "-c" {
			options = task.Command[first:]
		}
	default:
		return nil, nil
	}
	return append(command(kind, "files_owner"), options...), append(command(kind, "adopt_files"), options...)
}

// InitialPasswords returns two commands for the accounts that a service's init scripts create. The first prints
// nothing if there are no such scripts. The second must run in a server that has just run them, and prints
// their passwords for AdoptFiles. Both are nil if the type does not support that.
func InitialPasswords(kind swarm.DatabaseType) (findScripts, export []string) {
	if kind != swarm.Postgres && kind != swarm.MySQL && kind != swarm.MariaDB {
		return nil, nil
	}
	return []string{"sh", "-c", "ls /docker-entrypoint-initdb.d 2>/dev/null || true"}, command(kind, "print_passwords")
}
