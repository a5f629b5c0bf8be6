package dbdump

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/internal/dbdetect"
	"github.com/gitswarm/gitswarm/swarm"
)

// Detect returns the type of database that a service runs, or "".
func Detect(service swarm.Service) swarm.DatabaseType { return dbdetect.Type(service) }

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
