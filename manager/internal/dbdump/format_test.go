package dbdump_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestSQLClientIsOnlyACommandThatReadsItsInputAsSQL(t *testing.T) {
	for command, want := range map[string]swarm.DatabaseType{
		`exec /usr/bin/psql -U "$POSTGRES_USER"`: swarm.Postgres,
		`MYSQL_PWD=$PASSWORD mysql -u root shop`: swarm.MySQL,
		`gunzip | psql`:                          "",
		`pg_restore -d shop`:                     "",
		`psql -qc 'COPY t FROM STDIN'`:           "",
		`psql -f /reset.sql && pg_restore`:       "",
	} {
		if got := dbdump.SQLClient([]string{"sh", "-c", command}); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
