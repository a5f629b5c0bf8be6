package dbdump

import (
	_ "embed"

	"github.com/gitswarm/gitswarm/swarm"
)

//go:embed postgres_continuous.sh
var postgresContinuous string

// Continuous returns the command of swarm.UploadLog and swarm.UploadBase. It only logs in to PostgreSQL, and
// then runs a script that the node appends as one more argument. The node therefore reads only the output of
// its own scripts, whichever build the manager runs.
func Continuous() []string { return continuousCommand("run_logged_in") }

// EndContinuous returns a command that removes the replication slot of continuous backups, and the limit that
// was set for it. It also succeeds if there are none.
func EndContinuous() []string { return continuousCommand("end_continuous") }

func continuousCommand(function string) []string {
	return []string{"sh", "-c", script(swarm.Postgres) + postgresContinuous + function + ` "$@"`, string(swarm.Postgres)}
}
