package status

import (
	"cmp"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// noPendingMigrations has what common migration tools print last when they have had nothing to do, in lower case.
var noPendingMigrations = []string{
	"no migrations to apply",        // Django
	"no pending migrations",         // Prisma
	"nothing to migrate",            // Laravel
	"no migration necessary",        // Flyway
	"no migrations to run",          // goose
	"no migrations were executed",   // Sequelize
	"no migrations are pending",     // TypeORM
	"migrations already up",         // Ecto
	"already at the latest version", // Doctrine
}

// appliedNothing reports whether a step's output states that it has found no pending migration. Only the last line
// counts, because a step may run further commands.
func appliedNothing(result swarm.PreStartResult) bool {
	first, last := swarm.FirstAndLastLine(strings.ToLower(result.Output))
	if result.Failed || strings.Contains(strings.ToLower(result.Output), "applying") { // to another database
		return false
	}
	for _, phrase := range noPendingMigrations {
		if strings.Contains(cmp.Or(last, first), phrase) {
			return true
		}
	}
	return false
}
