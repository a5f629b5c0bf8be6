//go:build data

package dbdump_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
)

// PostgreSQL does not start if min_wal_size, 80 MB by default, is less than two segments.
const largeSegments = "POSTGRES_INITDB_ARGS=--wal-segsize=64"

// A copy would otherwise write into the original's archive, under the names that the original uses next.
func TestArchivingIsTurnedOffInAnotherStacksFiles(t *testing.T) {
	own := servers["postgres"].with(largeSegments)
	for name, test := range map[string]struct {
		server     server
		file, want string
	}{
		"own files":       {own, "postgresql.conf", "on"},
		"postgresql.conf": {own.with(dbdump.ForeignEnv), "postgresql.conf", "off"},
		"ALTER SYSTEM":    {own.with(dbdump.ForeignEnv), "postgresql.auto.conf", "off"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			production := newContainer(t, test.server, oldPassword)
			_, err := production.query(production.ping)
			must(t, err)
			_, err = production.exec([]byte("archive_mode = on\narchive_command = 'true'\n"), "tee", "-a", "/mnt/data/"+test.file)
			must(t, err)
			got, err := adoptFiles(t, production, test.server).query("SELECT 1, current_setting('archive_mode')")
			if got != "1\t"+test.want {
				t.Errorf("query returned %q and error %v, want %s", got, err, test.want)
			}
		})
	}
}
