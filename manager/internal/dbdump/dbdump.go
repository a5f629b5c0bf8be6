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
	//go:embed identity.sh
	identity string
	//go:embed postgres_identity.sh
	postgresIdentity string
	//go:embed mysql_identity.sh
	mysqlIdentity string
	//go:embed mysql_rename.awk
	mysqlRename string
	//go:embed mongodb_identity.sh
	mongodbIdentity string
	//go:embed redis.sh
	redis string
	//go:embed mongodb.sh
	mongodb string
)

// script returns the shell functions of a type, such as dump, restore and query.
func script(kind swarm.DatabaseType) string {
	switch kind {
	case swarm.Postgres:
		return common + identity + postgres + postgresIdentity
	case swarm.MySQL, swarm.MariaDB:
		return common + identity + mysql + mysqlIdentity + "rename_program=" + quote(mysqlRename) + "\n"
	case swarm.MongoDB:
		return common + identity + mongodb + mongodbIdentity
	case swarm.Redis:
		return common + redis
	}
	return common
}

// Resolve returns the policy with Command and Restore filled in from Type, and Verify.Command from
// Verify.Query. A policy without a type is returned unchanged. Run the commands with Env.
//
// Restore deletes everything that the server holds, and gives the restored database the names and
// passwords of the container's variables. After it, the server must be restarted.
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
// returns nil without a type.
func Check(kind swarm.DatabaseType) []string {
	if kind == "" {
		return nil
	}
	return command(kind, "check")
}

// LogIn returns a command that fails unless the server has the database and accepts the login that the
// container's variables name.
func LogIn(kind swarm.DatabaseType) []string { return command(kind, "log_in") }

// FindEmpty returns a command that prints the name of the database in the container's variables if it has
// no tables. It returns nil if the type has no tables.
func FindEmpty(kind swarm.DatabaseType) []string {
	if kind != swarm.Postgres && kind != swarm.MySQL && kind != swarm.MariaDB {
		return nil
	}
	return command(kind, "find_empty")
}

// Client returns a command that runs the database's own client, logged in.
func Client(kind swarm.DatabaseType) []string { return command(kind, "client") }

// PauseJobs returns a command that waits until the server accepts connections, and then turns off its
// scheduled jobs. They stay off after a restart, if the server can store the setting.
func PauseJobs(kind swarm.DatabaseType) []string { return command(kind, "pause_jobs") }

// Compact returns two commands that go before and after a restore whose files will be copied many times. They keep
// the files small, and spare each copy the writes of its first reads. Both are nil if the type needs neither.
func Compact(kind swarm.DatabaseType) (before, after []string) {
	if kind != swarm.Postgres {
		return nil, nil
	}
	return command(kind, "begin_compact"), command(kind, "end_compact")
}

// ForeignEnv is the variable that tells a restore that its backup may be that of another stack.
const ForeignEnv = "GITSWARM_FOREIGN=1"

// MaskedEnv is the variable that tells a dump to omit the original values of masked rows, which MariaDB's row
// history has, and passwords: PostgreSQL's subscriptions and role passwords, and Redis's ACL file.
const MaskedEnv = "GITSWARM_MASKED=1"

// VolumeEnv returns the variable that tells a restore where its volume is mounted.
func VolumeEnv(paths []string) string { return "GITSWARM_VOLUME_PATHS=" + strings.Join(paths, "\n") }

// command returns the command line that calls one function of a type's script.
func command(kind swarm.DatabaseType, args ...string) []string {
	return append([]string{"sh", "-c", script(kind) + `"$@"`, string(kind)}, args...)
}
