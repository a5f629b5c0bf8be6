//go:build data

package dbdump_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// A server accepts all of these states, but the default options of its tools lose or reject them.
func TestRestoreReproducesUnusualStates(t *testing.T) {
	for name, test := range map[string]struct {
		servers     string // separated by commas
		seed, state string
		ownState    string // replaces the state of the server
	}{
		"row history": {
			servers: "mariadb,mariadb random root",
			seed: `CREATE TABLE price (n int, twice int AS (2 * n), hidden int INVISIBLE DEFAULT 1) WITH SYSTEM VERSIONING;
				CREATE TABLE named (n int PRIMARY KEY, s timestamp(6) AS ROW START, e timestamp(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e))
					WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME;
				INSERT INTO price (n, hidden) VALUES (1, 5); UPDATE price SET n = 2; INSERT INTO named (n) VALUES (1); UPDATE named SET n = 2;`,
			state: `SELECT *, hidden, row_start FROM price FOR SYSTEM_TIME ALL ORDER BY n; SELECT * FROM price;
				SELECT * FROM named FOR SYSTEM_TIME ALL ORDER BY n;`,
		},
		"rows versioned by transaction": {
			servers: "mariadb",
			seed: `CREATE TABLE price (n int, s bigint unsigned AS ROW START, e bigint unsigned AS ROW END, PERIOD FOR SYSTEM_TIME (s, e))
				WITH SYSTEM VERSIONING; INSERT INTO price (n) VALUES (1); UPDATE price SET n = 2;`,
			state: "SELECT n FROM price;",
		},
		"grants on dropped objects": {
			servers: "mariadb,mysql 9",
			seed: `CREATE TABLE gone (n int); GRANT ALL ON gone TO app WITH GRANT OPTION; GRANT SELECT ON gone TO readers /*M! , PUBLIC */;
				CREATE TABLE part (a int, b int); GRANT DELETE, SELECT (a, b), UPDATE (a) ON part TO "Ann's";
				GRANT EXECUTE ON FUNCTION two TO readers; DROP TABLE gone; ALTER TABLE part DROP b;`,
			state: `SELECT User, Host, Table_name, Table_priv FROM mysql.tables_priv ORDER BY 1, 3; SELECT User, Proc_priv FROM mysql.procs_priv;
				SELECT User, Column_priv FROM mysql.columns_priv WHERE Column_name = 'a';`,
		},
		"view definer with only table grants": {
			servers: "mariadb",
			seed: `CREATE USER narrow; GRANT SELECT ON item TO narrow; CREATE DEFINER = narrow VIEW c AS SELECT id FROM item;
				GRANT SELECT ON c TO narrow; CREATE DEFINER = narrow VIEW d AS SELECT id FROM c;`,
			state: "SELECT * FROM d;",
		},
		"ANSI mode": {
			servers: "mariadb,mysql 8",
			seed:    "SET GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES';",
		},
		"wide table": {
			servers: "mariadb,mysql 9",
			seed: `SET innodb_strict_mode = OFF; CREATE TABLE wide (a text, b text, c text, d text, e text, f text, g text, h text, i text,
				j text, k text, l text) ROW_FORMAT = COMPACT; INSERT INTO wide (a) VALUES ('a');`,
			state: "SELECT a FROM wide;",
		},
		"events do not run": {
			servers: "mysql 9",
			seed:    "SET GLOBAL event_scheduler = OFF; CREATE EVENT tidy ON SCHEDULE EVERY 1 SECOND DO DELETE FROM item;",
			state:   "SELECT @@event_scheduler;",
		},
		"documents older than their validator": {
			servers: "mongodb 5 auth,mongodb replica set",
			seed: `db.runCommand({collMod: 'item', validator: {note: {$exists: true}}}); var second = db.getSiblingDB('second');
				second.createCollection('series', {timeseries: {timeField: 't'}}); second.series.insertOne({t: new Date()});`,
			state: "; printjson(db.getCollectionInfos({name: 'item'})[0].options)",
		},
		"functions that rely on search_path": {
			servers: "postgres,postgres 18 busybox",
			seed: `\connect shop
				CREATE SCHEMA lib; ALTER DATABASE shop SET search_path = public, lib; SET search_path = public, lib;
				CREATE FUNCTION lib.inner_length(text) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT length($1)';
				CREATE FUNCTION size(text) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT inner_length($1)';
				CREATE TABLE script (line text CHECK (size(line) > 0)); GRANT SELECT ON script TO readers; GRANT USAGE ON SCHEMA lib TO readers;
				INSERT INTO script VALUES ('\connect shop'), ($$SELECT pg_catalog.set_config('search_path', '', false);$$);
				SELECT 'CREATE INDEX ON script (size(line))', 'CREATE MATERIALIZED VIEW sizes AS SELECT size(line) FROM script'
					WHERE current_setting('server_version_num')::int < 170000 \gexec
`,
			state: "\n\\connect shop\nSELECT line, size(line) FROM script ORDER BY 2; SELECT matviewname, ispopulated FROM pg_matviews ORDER BY 1;",
		},
		"closed templates and common settings": {
			servers: "postgres,postgres 18 busybox",
			seed: `CREATE DATABASE "pat tern" OWNER readers IS_TEMPLATE true;
				\connect "pat tern"
				CREATE TABLE plan AS SELECT 'basic';
				\connect template1
				CREATE TABLE common AS SELECT 'everywhere';
				\connect shop
				ALTER DATABASE "pat tern" ALLOW_CONNECTIONS false; ALTER DATABASE template1 ALLOW_CONNECTIONS false;
				ALTER ROLE ALL SET search_path = "$user", public, "Li b"; ALTER ROLE ALL SET app.note = 'it''s a=b';
				ALTER ROLE ALL SET temp_tablespaces = ''; ALTER ROLE ALL SET default_transaction_read_only = on;`,
			ownState: `SET default_transaction_read_only = off; SELECT unnest(setconfig) FROM pg_db_role_setting ORDER BY 1;
				SELECT datname, datallowconn, datistemplate FROM pg_database ORDER BY 1;
				CREATE DATABASE one TEMPLATE "pat tern"; CREATE DATABASE two;
				\connect one
				TABLE plan;
				\connect two
				TABLE common;`,
		},
		"database with a default role": {
			servers: "postgres,postgres 18 busybox",
			seed: "CREATE DATABASE app OWNER readers; ALTER DATABASE app SET role = readers;\n\\connect app\n" +
				"SET ROLE NONE; CREATE TABLE private (n int);",
		},
	} {
		for server := range strings.SplitSeq(test.servers, ",") {
			t.Run(name+"/"+server, func(t *testing.T) {
				t.Parallel()
				s := servers[server]
				s.seed, s.state = s.seed+test.seed, s.state+test.state
				if test.ownState != "" {
					s.state = test.ownState
				}
				source, dump := seeded(t, s)
				target := newContainer(t, s, newPassword)
				must(t, target.restore(dump))
				if got, want := target.client(s.state), source.client(s.state); got != want {
					t.Errorf("restored server has\n%s\nwant\n%s", got, want)
				}
			})
		}
	}
}

func TestPostgresDumpFailsIfADatabaseRefusesConnections(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	s.seed += "CREATE DATABASE pattern IS_TEMPLATE true ALLOW_CONNECTIONS false;"
	c, _ := seeded(t, s)
	c.client(`ALTER DATABASE "second one" ALLOW_CONNECTIONS false`)
	if _, err := c.dump(); err == nil || !strings.Contains(err.Error(), "second one") {
		t.Errorf("dump = %v, want an error that names the database", err)
	}
}

func TestMySQLIgnoresStatementTimeouts(t *testing.T) {
	for _, name := range []string{"mariadb", "mysql 9"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.seed += "CREATE TABLE many AS SELECT a.id FROM information_schema.collations a, information_schema.collations b;"
			c, _ := seeded(t, s)
			_, err := c.query("SET GLOBAL /*!80000 max_execution_time = 1 */ /*M! max_statement_time = 3600 */; SELECT 1")
			must(t, err)
			dump, err := c.dump()
			must(t, err)
			// The restore fails if this prints a row after the end marker.
			must(t, c.restore(append(dump, "SELECT 1 FROM DUAL WHERE /*!80000 @@max_execution_time */ /*M! @@max_statement_time */;"...)))
		})
	}
}

func TestMariaDBRefusesHistoryWithAnotherTimestampRange(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	s.seed += "CREATE TABLE price (n int) WITH SYSTEM VERSIONING;"
	c, dump := seeded(t, s)
	other := strings.Replace(string(dump), "(4000000000)) = ", "(4000000000)) <> ", 1)
	if err := c.restore([]byte(other)); err == nil || !strings.Contains(err.Error(), "restore with MariaDB 1") {
		t.Errorf("restore = %v, want it refused", err)
	}
}

func TestMariaDBRestoresWithADisabledEventScheduler(t *testing.T) {
	t.Parallel()
	s := mysql(swarm.MariaDB, "", "mariadbd", "--event-scheduler=DISABLED")
	s.seed = `CREATE USER "Ann's" IDENTIFIED BY 'hers'; GRANT SELECT ON item TO "Ann's";`
	c, dump := seeded(t, s)
	must(t, c.restore(dump))
}

// expectWarning checks that the warning of a dump has all the parts, or that there is none.
func (c *container) expectWarning(parts ...string) {
	c.t.Helper()
	output, err := c.exec(nil, dbdump.Check(c.kind)...)
	must(c.t, err)
	lacking := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(output), part) })
	if lacking || len(parts) == 0 && len(output) > 0 {
		c.t.Errorf("the warning is %q, want %q", output, parts)
	}
}

// Init scripts run as root, so MYSQL_USER cannot read all that they create.
func TestRandomRootDumpRestoresAndNamesWhatItOmits(t *testing.T) {
	for name, s := range map[string]server{
		"mariadb": mysql(swarm.MariaDB, "", "mariadbd", "--skip-log-bin").withRandomRoot(),
		"mysql 9": mysql(swarm.MySQL, "mysql", "mysqld", "--skip-log-bin").withRandomRoot(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plain, _ := seeded(t, s)
			plain.expectWarning()

			s.init += "CREATE DATABASE `also-mine`; GRANT ALL ON `also-mine`.* TO app; CREATE TABLE `also-mine`.t (n int);" +
				`CREATE DATABASE audit; CREATE TABLE audit.entry (n int);
				CREATE DATABASE lookup; CREATE TABLE lookup.country (n int); GRANT SELECT ON lookup.* TO app;
				CREATE FUNCTION two() RETURNS int DETERMINISTIC RETURN 2; /*M! CREATE VIEW twos AS SELECT two() FROM item */;
				CREATE TRIGGER stamp BEFORE UPDATE ON item FOR EACH ROW SET NEW.note = 'changed';`
			s.seed += "INSERT INTO `also-mine`.t VALUES (7); CREATE FUNCTION three() RETURNS int DETERMINISTIC RETURN 3; CREATE VIEW threes AS SELECT three();"
			s.state += "SELECT *, two() FROM `also-mine`.t, threes /*M! , twos */;" +
				"SELECT count(*) FROM lookup.country; SELECT trigger_name FROM information_schema.triggers;"
			source, dump := seeded(t, s)
			source.expectWarning("omits database audit, lookup;", "routine shop.two only")
			target := newContainer(t, s, newPassword)
			must(t, target.restore(dump))
			if got, want := target.client(s.state), source.client(s.state); got != want {
				t.Errorf("restored server has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestRedisUsersAreRestoredOrNamed(t *testing.T) {
	const addUser = "ACL SETUSER ann on >hers ~* +get\n"
	for name, s := range map[string]server{
		"redis busybox": redis("", true, "sh", "-c", `[ -e users.acl ] || printf 'user default on >%s ~* &* +@all\n' $(cat /mnt/password) >users.acl
			exec redis-server --port 6400 --aclfile /mnt/data/users.acl --appendonly yes`),
		"valkey": redis("valkey", false, "sh", "-c", `[ -e users.acl ] || printf 'user default on >%s ~* &* +@all\n' $(cat /mnt/password) >users.acl
			exec valkey-server --port 6400 --aclfile users.acl`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s.env, s.seed = []string{"REDIS_PASSWORD_FILE=/mnt/password"}, s.seed+addUser+"ACL SAVE\n"
			source, dump := seeded(t, s)
			source.expectWarning()
			target := newContainer(t, s, "new-password")
			must(t, target.restore(dump))
			target.restart()
			_, err := target.query(s.count)
			must(t, err)
			if got := target.client("AUTH ann hers\nGET a\n"); got != "OK\n1\n" {
				t.Errorf("the restored user got %q", got)
			}
		})
	}
	t.Run("without a file", func(t *testing.T) {
		t.Parallel()
		c, _ := seeded(t, redis("", false, "redis-server", "--port", "6400", "--user", "bob", "on", "nopass"))
		c.expectWarning()
		c.client(addUser)
		c.expectWarning("omits ACL user ann;")
	})
}

func TestOnlyAStandaloneMongoDBWarnsOfWrites(t *testing.T) {
	t.Parallel()
	standalone, _ := seeded(t, servers["mongodb 5 auth"])
	standalone.expectWarning("standalone")
	member, _ := seeded(t, servers["mongodb 5 replica set"])
	member.expectWarning()
}
