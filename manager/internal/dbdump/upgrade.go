package dbdump

import (
	_ "embed"

	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed postgres_upgrade.sh
var postgresUpgrade string

// Transfer is a pair of commands that copies part of a PostgreSQL server to one of a later major version. The
// output of Export is the input of Import. Run both with Env and VolumeEnv.
type Transfer struct{ Export, Import []string }

// UpgradeCommands are the steps of a major upgrade, in order.
type UpgradeCommands struct {
	// Check fails if the old server cannot be upgraded. It prints what an upgrade leaves behind, one item per line.
	Check []string
	// Files and Settings take effect when the new server is restarted. The import of Settings prints like Check.
	Files, Settings Transfer
	// Data replaces all databases and roles. Its import prints the Inventory of the result.
	Data Transfer
	// Inventory prints one line for each role, database, extension, table and sequence:
	// a name, a tab and what must match.
	Inventory []string
}

// Upgrade returns the commands of a major upgrade. Without rows, they copy and compare only the schema.
func Upgrade(rows bool) UpgradeCommands {
	scope := "schema"
	if rows {
		scope = "rows"
	}
	call := func(function string) []string {
		return []string{"sh", "-c", script(swarm.Postgres) + postgresUpgrade + function, string(swarm.Postgres), scope}
	}
	return UpgradeCommands{
		Check: call("check_upgrade"), Inventory: call("export_inventory"),
		Files:    Transfer{call("export_files"), call("import_files")},
		Settings: Transfer{call("export_settings"), call("import_settings")},
		Data:     Transfer{call("export_data"), call("import_data")},
	}
}
