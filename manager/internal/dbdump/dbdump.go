// Package dbdump provides the built-in dump, restore and query commands for the database types of
// x-gitswarm.backup. The commands are POSIX shell scripts that run in the database's container.
// The package does not run them.
package dbdump

import (
	_ "embed"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	//go:embed common.sh
	common string
	//go:embed postgres.sh
	postgres string
	//go:embed mysql.sh
	mysql string
	//go:embed redis.sh
	redis string
	//go:embed mongodb.sh
	mongodb string
)

// scripts define the shell functions dump, restore and query.
var scripts = map[swarm.DatabaseType]string{
	swarm.Postgres: postgres, swarm.MySQL: mysql, swarm.MariaDB: mysql, swarm.Redis: redis, swarm.MongoDB: mongodb,
}

// Resolve returns the policy with Command and Restore filled in from Type, and Verify.Command from
// Verify.Query. A policy without a type is returned unchanged. Run the commands with Env.
//
// Restore deletes everything that the server holds. After it, the server must be restarted.
func Resolve(policy swarm.BackupPolicy) swarm.BackupPolicy {
	if policy.Type == "" {
		return policy
	}
	policy.Command, policy.Restore = command(policy.Type, "dump"), command(policy.Type, "restore")
	if policy.Verify.Query != "" {
		policy.Verify.Command = command(policy.Type, "query", policy.Verify.Query)
	}
	return policy
}

// RestoreEnv is Env for a restore into the volume that is mounted at the given paths.
func RestoreEnv(kind swarm.DatabaseType, task swarm.TaskSpec, paths []string) []string {
	if kind == "" {
		return nil
	}
	return append(Env(kind, task), "GITSWARM_VOLUME_PATHS="+strings.Join(paths, "\n"))
}

// command returns the command line that calls one function of a type's script.
func command(kind swarm.DatabaseType, args ...string) []string {
	return append([]string{"sh", "-c", common + scripts[kind] + `"$@"`, string(kind)}, args...)
}
