//go:build data

package dbdump_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
)

// oldServer returns a seeded PostgreSQL 15 on which the statements have run.
func oldServer(t *testing.T, statements string) *container {
	t.Helper()
	s := servers["postgres"]
	s.env = append(slices.Clone(s.env), dbdump.VolumeEnv([]string{"/mnt"}))
	c, _ := seeded(t, s)
	c.client(statements)
	return c
}

func transfer(old, next *container, commands dbdump.Transfer) (string, error) {
	exported, err := old.exec(nil, commands.Export...)
	if err != nil {
		return "", err
	}
	output, err := next.exec(exported, commands.Import...)
	return string(output), err
}

func sortedLines(text string) []string { return slices.Sorted(strings.Lines(text)) }

func TestUpgradeKeepsDataAccountsAndSettings(t *testing.T) {
	t.Parallel()
	old := oldServer(t, `CREATE EXTENSION pg_trgm; GRANT CREATE ON SCHEMA public TO PUBLIC;
		CREATE ROLE granter; CREATE ROLE member; GRANT readers TO member GRANTED BY granter;
		SET password_encryption = md5; CREATE ROLE legacy LOGIN PASSWORD 'ancient';
		ALTER SYSTEM SET search_path = '$user', public, 'it''s'; ALTER SYSTEM SET max_connections = 77;
		ALTER SYSTEM SET vacuum_defer_cleanup_age = 5; ALTER SYSTEM SET archive_command = 'true';
		CREATE DATABASE latin TEMPLATE template0 ENCODING LATIN1 LOCALE 'C';`)
	_, err := old.exec(nil, "sh", "-ec", "sed -i '1i host all legacy 127.0.0.1/32 md5' $PGDATA/pg_hba.conf; echo key >$PGDATA/server.key")
	must(t, err)
	next := newContainer(t, servers["postgres 18 busybox"], oldPassword)

	commands := dbdump.Upgrade(true)
	omitted, err := transfer(old, next, commands.Settings)
	must(t, err)
	if want := "setting archive_command is not carried over\nsetting vacuum_defer_cleanup_age is not carried over\n"; omitted != want {
		t.Errorf("omitted settings = %q, want %q", omitted, want)
	}
	_, err = transfer(old, next, commands.Files)
	must(t, err)
	next.restart()
	_, err = transfer(old, next, dbdump.Upgrade(false).Data)
	must(t, err)
	after, err := transfer(old, next, commands.Data)
	must(t, err)
	before, err := old.exec(nil, commands.Inventory...)
	must(t, err)
	if !slices.Equal(sortedLines(string(before)), sortedLines(after)) || !strings.Contains(after, "of database \"second one\"\t20000\n") {
		t.Errorf("inventories differ, or lack the rows:\n%s\n%s", before, after)
	}

	got := next.client(`SHOW max_connections; SHOW search_path; SELECT pg_read_file('server.key');
		SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'item'; SELECT count(*) FROM pg_database WHERE datname ~ 'obsolete|gitswarm';
		\connect "dbname=shop user=legacy password=ancient host=127.0.0.1 port=5544"
		CREATE TABLE own AS SELECT similarity('a', 'a'); TABLE own;`)
	if want := "77\n\"$user\", public, \"it's\"\nkey\n\nt\n0\n1\n"; got != want {
		t.Errorf("the new server returned %q, want %q", got, want)
	}
}

func TestUpgradeCheckNamesWhatADumpLacks(t *testing.T) {
	t.Parallel()
	old := oldServer(t, `SELECT pg_create_physical_replication_slot('standby');`)
	check := dbdump.Upgrade(false).Check
	if _, err := old.exec(nil, check...); err == nil || !strings.Contains(err.Error(), "the volume also holds /mnt/") {
		t.Errorf("with files next to the data directory: got error %v", err)
	}
	for _, name := range []string{"key", "redis.conf", "log", "password"} {
		must(t, os.Rename(filepath.Join(old.dir, name), filepath.Join(old.dir, "."+name)))
	}
	must(t, os.Symlink(".password", filepath.Join(old.dir, "password")))
	if output, err := old.exec(nil, check...); err != nil || string(output) != "replication slot standby must be created again\n" {
		t.Errorf("got %q and error %v, want the slot", output, err)
	}
}
