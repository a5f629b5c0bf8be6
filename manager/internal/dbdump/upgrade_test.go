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
		ALTER SYSTEM SET work_mem = '5MB'; ALTER ROLE ALL SET DateStyle = German, DMY;
		CREATE SEQUENCE ticket; SELECT setval('ticket', 41); CREATE SEQUENCE unused START 7;
		CREATE EXTENSION earthdistance CASCADE;
		CREATE TABLE place (lat float, at earth GENERATED ALWAYS AS (ll_to_earth(lat, 0)) STORED); INSERT INTO place VALUES (52);
		CREATE DATABASE latin TEMPLATE template0 ENCODING LATIN1 LOCALE 'C';`)
	_, err := old.exec(nil, "sh", "-ec", `cd $PGDATA; sed -i '1i host all legacy 127.0.0.1/32 md5' pg_hba.conf
		echo key >server.key; printf dump >pg_dump.sql; printf hidden >.pgpass`)
	must(t, err)
	tuned := servers["postgres 18 busybox"]
	tuned.init += "\n\\! printf 'work_mem = 5MB\\nwork_mem = 9MB\\n' >>/mnt/data/postgresql.conf"
	next := newContainer(t, tuned, oldPassword)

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
	if !strings.Contains(after, "sequence public.ticket of database shop\t41\tt\n") {
		t.Errorf("the inventory lacks the value of a sequence:\n%s", after)
	}

	got := next.client(`SHOW work_mem; SHOW DateStyle; SELECT nextval('ticket'), nextval('unused'), round(latitude(at)) FROM place;
		SELECT pg_read_file('pg_dump.sql'), pg_read_file('.pgpass');
		\connect "second one"
		SELECT encode(lo_get(4711), 'escape');`)
	if want := "5MB\nGerman, DMY\n42|7|52\ndump|hidden\nblob\n"; got != want {
		t.Errorf("the new server returned %q, want %q", got, want)
	}
	got = next.client(`SHOW max_connections; SHOW search_path; SELECT pg_read_file('server.key');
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
	for name, hidden := range map[string]string{
		"key": ".ash_history", "redis.conf": ".lesshst", "log": ".psql_history", "password": ".pgpass",
	} {
		must(t, os.Rename(filepath.Join(old.dir, name), filepath.Join(old.dir, hidden)))
	}
	must(t, os.Symlink(".pgpass", filepath.Join(old.dir, "password")))
	const want = "/mnt/.pgpass is not carried over\nreplication slot standby must be created again\n"
	if output, err := old.exec(nil, check...); err != nil || string(output) != want {
		t.Errorf("got %q and error %v, want %q", output, err, want)
	}
}

func TestUpgradeRefusesATemplateThatADumpWouldSkip(t *testing.T) {
	t.Parallel()
	old := oldServer(t, `CREATE DATABASE tenant IS_TEMPLATE true ALLOW_CONNECTIONS false;`)
	_, err := old.exec(nil, dbdump.Upgrade(false).Data.Export...)
	if err == nil || !strings.Contains(err.Error(), "database tenant refuses connections") {
		t.Errorf("got error %v, want one that names the template", err)
	}
}

// offerTimescaleDB replaces the server's extensions with one that has only the name and version of TimescaleDB.
func (c *container) offerTimescaleDB(version string) {
	c.t.Helper()
	_, err := c.query(c.ping)
	must(c.t, err)
	dir := strings.TrimSpace(c.client(`SELECT setting || '/extension' FROM pg_config WHERE name = 'SHAREDIR'`))
	_, err = c.exec(nil, "sh", "-ec", `mount -t tmpfs tmpfs "$0"; cd "$0"; echo "default_version = '$1'" >timescaledb.control
		echo "CREATE FUNCTION timescaledb_post_restore() RETURNS bool RETURN true;" >"timescaledb--$1.sql"`, dir, version)
	must(c.t, err)
}

func TestUpgradeFindsAnotherTimescaleDBInTheSchema(t *testing.T) {
	t.Parallel()
	old, next := oldServer(t, ""), newContainer(t, servers["postgres 18 busybox"], oldPassword)
	old.offerTimescaleDB("2.11")
	next.offerTimescaleDB("2.23")
	commands := dbdump.Upgrade(false)

	old.client(`CREATE EXTENSION timescaledb;`)
	after, err := transfer(old, next, commands.Data)
	must(t, err)
	before, err := old.exec(nil, commands.Inventory...)
	if must(t, err); !slices.Equal(sortedLines(string(before)), sortedLines(after)) {
		t.Errorf("inventories differ although the extension is unused:\n%s\n%s", before, after)
	}

	old.client(`CREATE TABLE chunk () INHERITS (item);`)
	_, err = transfer(old, next, commands.Data)
	if err == nil || !strings.Contains(err.Error(), "database shop has TimescaleDB 2.11, but the new image has 2.23") {
		t.Errorf("got error %v, want one that names both versions", err)
	}
}
