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

// Connect returns a command that waits until the server accepts connections.
func Connect(kind swarm.DatabaseType) []string { return command(kind, "connect") }

// Check returns a command that prints, on one line, what a dump of the server leaves out. It
// returns nil if the type has no such check.
func Check(kind swarm.DatabaseType) []string {
	if kind != swarm.Postgres && kind != swarm.Redis {
		return nil
	}
	return command(kind, "check")
}

// VolumeEnv returns the variable that tells a restore where its volume is mounted.
func VolumeEnv(paths []string) string { return "GITSWARM_VOLUME_PATHS=" + strings.Join(paths, "\n") }

// command returns the command line that calls one function of a type's script.
func command(kind swarm.DatabaseType, args ...string) []string {
	return append([]string{"sh", "-c", common + scripts[kind] + `"$@"`, string(kind)}, args...)
}
