//go:build data

package dbdump_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// A server is one configuration of a real database server.
type server struct {
	kind       swarm.DatabaseType
	programs   string // directory of scripts/databases; empty for Debian's packages
	alpine     bool   // commands run with the shell and tools of BusyBox
	entrypoint string // selects testdata/NAME-entrypoint.sh; the default is docker
	command    []string
	env        []string

	client string // shell command that reads statements and logs in with $PASSWORD
	init   string // what the entrypoint creates on an empty volume
	seed   string // changes some of that, and adds data and accounts
	state  string // prints everything that must survive a restore

	ping    string   // query that succeeds on any data
	count   string   // query that returns 3 after seed
	failing []string // queries
}

const (
	oldPassword = "old-password"
	newPassword = `n'e"w \ $pass#word`
)

func postgres(programs string, alpine bool) server {
	return server{
		kind: swarm.Postgres, programs: programs, alpine: alpine,
		command: []string{"postgres", "-p", "5544", "-k", "/run/db", "-c", "fsync=off"},
		env: []string{"PGDATA=/mnt/data", "POSTGRES_USER=Shop Owner", "POSTGRES_DB=shop", "POSTGRES_PASSWORD_FILE=/mnt/password",
			"PGHOST=/run/another-server"},
		client: `PGPASSWORD=$PASSWORD psql -qAt -v ON_ERROR_STOP=1 -h 127.0.0.1 -p 5544 -U "$POSTGRES_USER" shop`,
		init: `CREATE TABLE item (id serial PRIMARY KEY, note text); INSERT INTO item (note) VALUES ('from init');
			CREATE ROLE obsolete; CREATE DATABASE obsolete OWNER obsolete; GRANT CONNECT ON DATABASE postgres TO obsolete;`,
		seed: `DROP DATABASE obsolete; DROP OWNED BY obsolete; DROP ROLE obsolete;
			INSERT INTO item (note) VALUES (E'ünï\nCREATE ROLE data;'), ('DROP ROLE IF EXISTS data;');
			CREATE ROLE readers; CREATE ROLE "Ann's" LOGIN PASSWORD 'hers' IN ROLE readers; GRANT SELECT ON item TO readers;
			CREATE DATABASE "second one" OWNER "Ann's"; ALTER DATABASE postgres SET work_mem = '7MB';
			\connect "second one"
			CREATE TABLE big AS SELECT md5(n::text) FROM generate_series(1, 20000) n; SELECT lo_from_bytea(4711, 'blob');`,
		state: `SELECT * FROM item; SELECT last_value FROM item_id_seq;
			SELECT rolname, rolcanlogin FROM pg_roles ORDER BY 1; SELECT datname, datdba::regrole FROM pg_database ORDER BY 1;
			SELECT setconfig FROM pg_db_role_setting ORDER BY 1;
			\connect "second one"
			SELECT count(*), max(md5), lo_get(4711) FROM big;
			\connect "dbname=shop user='Ann\'s' password=hers host=127.0.0.1 port=5544"
			SELECT count(*) FROM item;`,
		ping: "SELECT 1", count: "SELECT count(*) FROM item",
		failing: []string{"SELECT * FROM absent", "SELECT 1 WHERE false", "SELECT false, 1", "SELECT 0", "SELECT NULL, 1"},
	}
}

func mysql(kind swarm.DatabaseType, programs, daemon string, options ...string) server {
	return server{
		kind: kind, programs: programs,
		command: append([]string{daemon, "--user=root", "--datadir=/mnt/data", "--socket=/run/db/socket", "--port=3399", "--loose-mysqlx=OFF",
			"--log-bin=log", "--server-id=1", "--performance-schema=OFF"}, options...),
		env: []string{"MYSQL_ROOT_PASSWORD_FILE=/mnt/password", "MYSQL_USER=app", "MYSQL_PASSWORD_FILE=/mnt/password", "MYSQL_DATABASE=shop",
			"MYSQL_HOST=127.0.0.9", "TMPDIR=/run/db"}, // a starting server deletes the temporary tables in TMPDIR
		client: `sql() { mysql -N --default-character-set=utf8mb4 --protocol=socket -h localhost -S /run/db/socket "$@"; }
			export MYSQL_PWD="$PASSWORD"
			sql -u root shop
			sql -u app shop -e 'SELECT count(*) FROM item'
			[ "$(sql -u root -e "SELECT 1 /*M! -1 */")" = 1 ] || sql -u healthcheck -e 'DO 1'
			MYSQL_PWD=hers sql -u "Ann's" -e 'SELECT count(*) FROM shop.item'`,
		init: `CREATE TABLE item (id int AUTO_INCREMENT PRIMARY KEY, note blob); INSERT INTO item (note) VALUES ('from init');
			CREATE TABLE obsolete (id int); CREATE DATABASE obsolete; CREATE USER obsolete; CREATE ROLE readers;`,
		seed: `DROP TABLE obsolete; DROP DATABASE obsolete; DROP USER obsolete;
			INSERT INTO item (note) VALUES ('ünï😀'), (X'00FF5C270D0A');
			GRANT SELECT ON item TO readers; CREATE USER "Ann's" IDENTIFIED BY 'hers'; GRANT readers TO "Ann's";
			SET DEFAULT ROLE readers /*!80000 TO */ /*M! FOR */ "Ann's";
			CREATE DEFINER = app VIEW a AS SELECT id FROM item; CREATE DEFINER = app VIEW b AS SELECT id FROM a;
			CREATE TRIGGER stamp BEFORE UPDATE ON item FOR EACH ROW SET NEW.note = 'changed';
			SET GLOBAL log_bin_trust_function_creators = 1; CREATE FUNCTION two() RETURNS int RETURN 2;
			CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DO 1;
			CREATE DATABASE ` + "`second one`; CREATE TABLE `second one`.big AS SELECT repeat('x', 100000) AS text;",
		state: `SELECT id, hex(note) FROM item; SELECT two(), count(*) FROM b; SHOW TABLES; SHOW DATABASES;
			SELECT User, Host FROM mysql.user ORDER BY 1, 2; SELECT event_name FROM information_schema.events;
			SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'shop';
			SELECT length(text) FROM ` + "`second one`.big;",
		ping: "SELECT 1", count: "SELECT count(*) FROM item",
		failing: []string{"SELECT * FROM absent", "SELECT 1 FROM item WHERE false", "SELECT false, 1", "SELECT NULL"},
	}
}

// withRandomRoot returns the server with a root password that is not known in the container.
func (s server) withRandomRoot() server {
	s.env = append(slices.Clone(s.env), "MYSQL_RANDOM_ROOT_PASSWORD=yes")
	s.client = `MYSQL_PWD=$PASSWORD mysql -N --protocol=socket -h localhost -S /run/db/socket -u app shop`
	s.seed, s.state = "DROP TABLE obsolete; INSERT INTO item (note) VALUES ('a'), ('b');", "SELECT * FROM item; SHOW TABLES;"
	return s
}

func redis(programs string, alpine bool, command ...string) server {
	return server{
		kind: swarm.Redis, programs: programs, alpine: alpine, command: command,
		client: `REDISCLI_AUTH=$PASSWORD redis-cli -p 6400`,
		seed:   "SET a 1\nRPUSH b x y\nSET c 1 EXAT 4000000000\nSELECT 5\nHSET d f v\n",
		state:  "GET a\nLRANGE b 0 -1\nEXPIRETIME c\nSELECT 5\nHGETALL d\n",
		ping:   "PING", count: "DBSIZE", failing: []string{"NOSUCHCOMMAND", "GET absent", "EXISTS absent", "KEYS absent*"},
	}
}

func mongodb(programs string, auth bool, options ...string) server {
	s := server{
		kind: swarm.MongoDB, programs: programs,
		command: append([]string{"mongod", "--dbpath", "/mnt/data", "--port", "27099", "--nounixsocket", "--wiredTigerCacheSizeGB", "0.25"}, options...),
		env:     []string{"MONGO_INITDB_DATABASE=shop"},
		client: `"$(command -v mongosh || command -v mongo)" --quiet --port 27099 shop --eval "$(cat)" \
			${MONGO_INITDB_ROOT_USERNAME:+-u root -p "$PASSWORD" --authenticationDatabase admin}`,
		init: `db.item.insertOne({_id: 1}); db.obsolete.insertOne({}); db.createUser({user: 'obsolete', pwd: 'x', roles: []})`,
		seed: `if (db.isMaster().isreplicaset) rs.initiate({_id: 'set', members: [{_id: 0, host: '127.0.0.1:27099'}]});
			while (!db.isMaster().ismaster) sleep(100);
			db.obsolete.drop(); db.dropUser('obsolete');
			db.item.insertMany([{_id: 2, note: 'ünï'}, {_id: 3}]); db.item.createIndex({note: 1});
			db.getSiblingDB('second').big.insertOne({_id: 1, text: 'x'.repeat(100000)});
			db.createRole({role: 'readers', privileges: [], roles: ['read']}); db.createUser({user: 'ann', pwd: 'hers', roles: ['readers']});`,
		state: `while (!db.isMaster().ismaster) sleep(100);
			print(JSON.stringify([db.isMaster().me, db.item.find().toArray(), db.item.getIndexes(), db.getCollectionNames(),
				db.getSiblingDB('second').big.findOne().text.length, db.getSiblingDB('admin').getCollection('system.users').countDocuments({})]));
			db.getSiblingDB('admin').logout(); db.auth('ann', 'hers'); print(db.item.countDocuments({}))`,
		ping: "true", count: "db.item.countDocuments({});",
		failing: []string{"db.item.nothing()", "db.absent.find()", "db.absent.findOne()", "db.absent.countDocuments({})"},
	}
	if auth {
		s.env = append(s.env, "MONGO_INITDB_ROOT_USERNAME=root", "MONGO_INITDB_ROOT_PASSWORD_FILE=/mnt/password")
	}
	return s
}

var servers = map[string]server{
	"postgres":            postgres("", false),
	"postgres 18 busybox": postgres("postgres", true),

	"mariadb":             mysql(swarm.MariaDB, "", "mariadbd"),
	"mariadb random root": mysql(swarm.MariaDB, "", "mariadbd").withRandomRoot(),
	"mysql 8":             mysql(swarm.MySQL, "mysql8", "mysqld"),
	"mysql 9":             mysql(swarm.MySQL, "mysql", "mysqld"),
	"mysql 9 random root": mysql(swarm.MySQL, "mysql", "mysqld").withRandomRoot(),

	"redis":             redis("", false, "redis-server", "--port", "6400"),
	"redis aof busybox": redis("", true, "redis-server", "--port", "6400", "--appendonly", "yes", "--requirepass", "{password}"),
	"redis config file": redis("", false, "redis-server", "/mnt/redis.conf", "--repl-diskless-sync", "no", "--dbfilename", "other.rdb"),
	"valkey aof shell":  redis("valkey", false, "sh", "-c", `exec valkey-server --port 6400 --appendonly yes --requirepass "$(cat /mnt/password)"`),

	"mongodb":               mongodb("mongodb", false),
	"mongodb replica set":   mongodb("mongodb", true, "--auth", "--replSet", "set", "--keyFile", "/mnt/key"),
	"mongodb 5 auth":        mongodb("mongodb5", true, "--auth"),
	"mongodb 5 replica set": mongodb("mongodb5", false, "--replSet", "set"),

	"bitnami postgres":                   bitnamiPostgres("POSTGRESQL_POSTGRES_PASSWORD_FILE=/mnt/password"),
	"bitnami postgres without superuser": bitnamiPostgres(),
	"bitnami mariadb":                    bitnamiMariaDB(),
	"bitnami mongodb":                    bitnamiMongoDB(),
	"bitnami valkey":                     redis("valkey", false, "valkey-server", "--port", "6400", "--appendonly", "yes").bitnami("VALKEY_PASSWORD_FILE=/mnt/password"),
}

// seeded starts a server with data, and returns it with its dump.
func seeded(t *testing.T, s server) (*container, []byte) {
	t.Helper()
	c := newContainer(t, s, oldPassword)
	_, err := c.query(s.ping) // waits for the server
	must(t, err)
	c.client(s.seed)
	dump, err := c.dump()
	must(t, err)
	return c, dump
}

// The restore begins while the entrypoint is still initializing a server with another password.
func TestRestoreReproducesDataAndAccounts(t *testing.T) {
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, dump := seeded(t, s)
			target := newContainer(t, s, newPassword)
			must(t, target.restore(dump))
			target.restart()

			if output, err := target.query(s.count); err != nil || output != "3" {
				t.Fatalf("query returned %q and error %v, want 3", output, err)
			}
			if got, want := target.client(s.state), source.client(s.state); got != want {
				t.Errorf("restored server has\n%s\nwant\n%s", got, want)
			}
			for _, query := range s.failing {
				if output, err := target.query(query); err == nil {
					t.Errorf("query %s succeeded with %q", query, output)
				}
			}
			for _, size := range []int{0, len(dump) / 2, len(dump) - 50} {
				if err := target.restore(dump[:size]); err == nil {
					t.Errorf("restored %d of the dump's %d bytes without an error", size, len(dump))
				}
			}
		})
	}
}

func TestDumpFailsWithWrongPassword(t *testing.T) {
	for _, name := range []string{"postgres", "mariadb", "redis aof busybox", "mongodb 5 auth"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newContainer(t, servers[name], oldPassword)
			_, err := c.query(c.ping)
			must(t, err)
			c.password = "incorrect-password"
			must(t, os.WriteFile(filepath.Join(c.dir, "password"), []byte(c.password), 0o644))
			if _, err := c.dump(); err == nil || strings.Contains(err.Error(), c.password) {
				t.Errorf("got error %v, want one that does not contain the password", err)
			}
		})
	}
}

// pg_dumpall has already written the roles and other databases when it fails.
func TestPostgresDumpFailsIfOneDatabaseFails(t *testing.T) {
	t.Parallel()
	c, _ := seeded(t, servers["postgres"])
	file := strings.TrimSpace(c.client("CHECKPOINT; SELECT pg_relation_filepath('item');"))
	must(t, os.Remove(filepath.Join(c.dir, "data", file)))
	if _, err := c.dump(); err == nil {
		t.Error("the dump succeeded although a table's file is missing")
	}
}

func TestPostgresRestoresReadOnlyDatabasesAndTablespaces(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	source, _ := seeded(t, s)
	source.client(`SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION ''; ALTER TABLE item SET TABLESPACE fast;
		SELECT format('ALTER DATABASE %I SET default_transaction_read_only = on', current_database()) \gexec`)
	dump, err := source.dump()
	must(t, err)
	target := newContainer(t, s, newPassword)
	must(t, target.restore(dump))
	const state = "SELECT count(*) FROM item; SHOW default_transaction_read_only"
	if got, want := target.client(state), source.client(state); got != want {
		t.Errorf("restored server has\n%s\nwant\n%s", got, want)
	}
}

func TestRestoreFailsIfTheDataIsNotOnAVolume(t *testing.T) {
	t.Parallel()
	c, dump := seeded(t, redis("", false, "redis-server", "--port", "6400", "--dir", "/var/lib", "--save", ""))
	if err := c.restore(dump); err == nil || !strings.Contains(err.Error(), "/var/lib, which is not on a volume") {
		t.Errorf("restore = %v, want it refused", err)
	}
}

func TestPostgresDumpRestoresWithOnlyPsql(t *testing.T) {
	t.Parallel()
	s := postgres("postgres", false)
	source, dump := seeded(t, s)
	s.init, s.env = "", append(slices.Clone(s.env), "POSTGRES_USER=another")
	target := newContainer(t, s, oldPassword)
	_, err := target.query(s.ping)
	must(t, err)
	target.client(string(dump))
	const state = `SELECT * FROM item; SELECT pg_has_role('Ann''s', 'readers', 'member')`
	if got, want := target.client(state), source.client(state); got != want {
		t.Errorf("restored server has\n%s\nwant\n%s", got, want)
	}
}

func TestDumpRestoresOnNewerMajorVersion(t *testing.T) {
	for older, newer := range map[string]string{"postgres": "postgres 18 busybox", "mysql 8": "mysql 9", "redis": "valkey aof shell"} {
		t.Run(older, func(t *testing.T) {
			t.Parallel()
			_, dump := seeded(t, servers[older])
			target := newContainer(t, servers[newer], newPassword)
			must(t, target.restore(dump))
			target.restart()
			if output, err := target.query(target.count); err != nil || output != "3" {
				t.Errorf("query returned %q and error %v, want 3", output, err)
			}
		})
	}
}

// The writer inserts each number into two collections. Without the oplog, they would be dumped at
// different times.
func TestMongoDBReplicaSetDumpIsConsistentUnderWrites(t *testing.T) {
	t.Parallel()
	s := servers["mongodb replica set"]
	source, _ := seeded(t, s)
	const write = `for (var i = 0; !db.stop.findOne(); i++) {
		db.first.insertOne({_id: i, padding: 'x'.repeat(1000)}); db.getSiblingDB('second').last.insertOne({_id: i});
	}`
	written := make(chan error, 1)
	go func() {
		_, err := source.exec([]byte(write), "sh", "-ec", s.client)
		written <- err
	}()
	source.client("while (db.first.countDocuments({}) < 500) sleep(100)")
	dump, err := source.dump()
	must(t, err)
	source.client("db.stop.insertOne({})")
	must(t, <-written)

	target := newContainer(t, s, newPassword)
	must(t, target.restore(dump))
	_, err = target.query(`[0, 1].includes(db.first.countDocuments({}) - db.getSiblingDB('second').last.countDocuments({})) && db.first.countDocuments({})`)
	must(t, err)
}
