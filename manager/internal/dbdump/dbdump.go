// Package dbdump provides the built-in dump, restore and query commands for the database types of
// x-gitswarm.backup. The commands are POSIX shell scripts that run in the database's container.
// The package does not run them.
package dbdump

import (
	_ "embed"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	//go:embed postgres.sh
	postgres string
)

var scripts = map[swarm.DatabaseType]string{swarm.Postgres: postgres}

// Resolve returns the policy with Command and Restore filled in from Type, and Verify.Command from
// Verify.Query. A policy without a type is returned unchanged.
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

// command returns the command line that calls one function of a type's script.
func command(kind swarm.DatabaseType, args ...string) []string {
	return append([]string{"sh", "-c", scripts[kind] + `"$@"`, string(kind)}, args...)
}
