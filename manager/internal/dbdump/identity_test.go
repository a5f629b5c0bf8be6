//go:build data

package dbdump_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// with returns the server with further variables.
func (s server) with(env ...string) server {
	s.env = append(slices.Clone(s.env), env...)
	return s
}

// A refresh copies production, whose database and user are called shop, into a server with other names.
type refresh struct {
	production, staging server
	migration           string // run by staging's user
	want                string // its output
	oldLogins           []string
}

func postgresRefresh(s server) refresh {
	s.init = ""
	s.client = `PGPASSWORD=$PASSWORD psql -qAt -v ON_ERROR_STOP=1 -h 127.0.0.1 -p 5544 -U "$POSTGRES_USER" "$POSTGRES_DB"`
	s.seed = `CREATE TABLE item (id serial, note text); INSERT INTO item (note) VALUES ('shop'), ('\connect shop');
		CREATE EXTENSION pg_trgm; CREATE VIEW notes AS SELECT note FROM item; CREATE POLICY own ON item TO shop USING (true);
		CREATE FUNCTION whose() RETURNS name SECURITY DEFINER LANGUAGE sql AS 'SELECT current_user';
		CREATE SCHEMA lib; CREATE TABLE lib.book AS SELECT 7 AS n; ALTER ROLE shop SET search_path = public, lib;
		CREATE ROLE readers; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO readers;`
	return refresh{
		production: s.with("POSTGRES_USER=shop", "POSTGRES_DB=shop"), staging: s.with("POSTGRES_USER=Staging App", "POSTGRES_DB=shop_staging"),
		migration: `ALTER TABLE item ADD price int; ALTER POLICY own ON item USING (false); CREATE TABLE later (n int);
			SELECT * FROM notes; SELECT whose(), n, has_table_privilege('readers', 'later', 'SELECT') FROM book;
			SELECT DISTINCT tableowner FROM pg_tables WHERE schemaname IN ('public', 'lib'); SELECT count(*) FROM pg_database WHERE datname = 'shop';`,
		want: "shop\n\\connect shop\nStaging App|7|t\nStaging App\n0\n",
		oldLogins: []string{
			"PGPASSWORD=" + oldPassword + " psql -h 127.0.0.1 -p 5544 -U shop -c '' postgres",
			"PGPASSWORD=" + oldPassword + ` psql -h 127.0.0.1 -p 5544 -U "$POSTGRES_USER" -c '' postgres`,
		},
	}
}

func cronRefresh() refresh {
	r := postgresRefresh(servers["postgres"])
	r.production = r.production.preloading("pg_cron", "cron.database_name=shop")
	r.staging = r.staging.preloading("pg_cron", "cron.database_name=shop_staging")
	r.production.seed += "CREATE EXTENSION pg_cron; SELECT cron.schedule('0 3 1 1 *', 'VACUUM');"
	r.migration, r.want = r.migration+"SELECT database, username FROM cron.job;", r.want+"shop_staging|Staging App\n"
	return r
}

func bitnamiRefresh(s server) refresh {
	s.client = `PGPASSWORD=$PASSWORD psql -qAt -v ON_ERROR_STOP=1 -h 127.0.0.1 -p 5544 -U "$POSTGRESQL_USERNAME" "$POSTGRESQL_DATABASE"`
	s.init, s.seed = "", "CREATE TABLE item AS SELECT 'shop' AS note;"
	return refresh{
		production: s, staging: s.with("POSTGRESQL_USERNAME=staging", "POSTGRESQL_DATABASE=shop_staging"),
		migration: "ALTER TABLE item ADD price int; SELECT note FROM item;", want: "shop\n",
		oldLogins: []string{"PGPASSWORD=" + oldPassword + " psql -h 127.0.0.1 -p 5544 -U app -c '' postgres"},
	}
}

func mysqlRefresh(s server) refresh {
	const login = "mysql -N --protocol=socket -h localhost -S /run/db/socket "
	s.command = append(slices.Clone(s.command), "--log-bin-trust-function-creators")
	s.init, s.client = "", "MYSQL_PWD=$PASSWORD "+login+`-u "$MYSQL_USER" "$MYSQL_DATABASE"`
	s.seed = "CREATE TABLE item (id int PRIMARY KEY, note text); INSERT INTO item VALUES (1, 'USE `shop`; shop.item DEFINER=`shop`@`%`');" + `
		CREATE TABLE log (item int, FOREIGN KEY (item) REFERENCES item (id));
		CREATE TRIGGER logged AFTER INSERT ON shop.item FOR EACH ROW INSERT INTO shop.log SELECT NEW.id AS shop;
		CREATE FUNCTION label() RETURNS text RETURN (SELECT CONCAT('shop.item ', MAX(shop.id), ' ', CURRENT_USER()) FROM shop.item shop, shop.item other WHERE other.id = 1);
		CREATE VIEW z AS SELECT shop.note FROM item shop WHERE shop.id = 1; CREATE VIEW a AS SELECT note, shop.label() AS label FROM z;
		CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM shop.log;
		/*M! CREATE SEQUENCE ids START 50 */; CREATE TABLE ticket (id int DEFAULT /*!80000 50 */ /*M! NEXTVAL(ids) */);`
	return refresh{
		production: s.with("MYSQL_USER=shop"), staging: s.with("MYSQL_USER=staging", "MYSQL_DATABASE=shop_staging"),
		migration: `ALTER TABLE item ADD price int; INSERT INTO item (id) VALUES (2); SELECT * FROM a; SELECT * FROM log; ALTER VIEW a AS SELECT 1;
			SELECT definer, event_definition LIKE '%shop_staging%' FROM information_schema.events; INSERT INTO ticket VALUES (); SELECT * FROM ticket;
			SHOW DATABASES LIKE 'shop%';`,
		want: "USE `shop`; shop.item DEFINER=`shop`@`%`\tshop.item 2 staging@%\n2\nstaging@%\t1\n50\nshop_staging\n",
		oldLogins: []string{
			"MYSQL_PWD=" + oldPassword + " " + login + "-u shop -e 'DO 1'",
			"MYSQL_PWD=" + oldPassword + " " + login + "-u staging -e 'DO 1'",
			"MYSQL_PWD=" + oldPassword + " " + login + "-u root -e 'DO 1'",
		},
	}
}

func mongodbRefresh(s server) refresh {
	s.init, s.client = "1", `mongo --quiet --port 27099 "$MONGO_INITDB_DATABASE" --eval "$(cat)" -u "$MONGO_INITDB_ROOT_USERNAME" -p "$PASSWORD" --authenticationDatabase admin`
	s.seed = `db.item.insertOne({note: 'shop'}); db.item.createIndex({note: 1}); db.createView('notes', 'item', []);
		db.createUser({user: 'ann', pwd: 'hers', roles: ['read']})`
	return refresh{
		production: s, staging: s.with("MONGO_INITDB_ROOT_USERNAME=staging", "MONGO_INITDB_DATABASE=shop_staging"),
		migration: "db.getSiblingDB('admin').logout(); db.auth('ann', 'hers'); print(db.notes.findOne().note, db.item.getIndexes().length)", want: "shop 2\n",
		oldLogins: []string{"mongo --quiet --port 27099 admin -u root -p " + oldPassword + " --eval 1"},
	}
}

// asReleased returns the dump as a build wrote it that did not record the names.
func asReleased(dump []byte) []byte {
	dump = regexp.MustCompile(`(?m)^-- gitswarm (database|user): .*\n`).ReplaceAll(dump, nil)
	return regexp.MustCompile(`^(gitswarm mongodb dump [^\t]*)\t.*`).ReplaceAll(dump, []byte("$1"))
}

func (r refresh) check(t *testing.T, staging *container) {
	t.Helper()
	_, err := staging.query(staging.ping)
	must(t, err)
	if got := staging.client(r.migration); got != r.want {
		t.Errorf("staging has\n%s\nwant\n%s", got, r.want)
	}
	for _, login := range r.oldLogins {
		if _, err := staging.exec(nil, "sh", "-c", login); err == nil {
			t.Errorf("production's password works: %s", login)
		}
	}
}

// adoptFiles gives the files of a container, which it stops, to a new server.
func adoptFiles(t *testing.T, from *container, s server, passwords ...byte) *container {
	t.Helper()
	must(t, from.process.Process.Signal(syscall.SIGTERM))
	must(t, from.process.Wait())
	idle := s
	idle.command = []string{"sleep", "1000"}
	c := newContainer(t, idle, newPassword)
	must(t, exec.Command("cp", "-a", filepath.Join(from.dir, "data"), c.dir).Run())
	owner, adopt := dbdump.AdoptFiles(s.kind, swarm.TaskSpec{Command: s.command})
	if output, err := c.exec(nil, owner...); err != nil || string(output) != "0:0\n" {
		t.Fatalf("the files belong to %q, error %v", output, err)
	}
	if s.kind == swarm.Postgres { // see docker-entrypoint.sh
		adopt = append([]string{"/usr/bin/unshare", "--map-user=nobody", "--map-group=nogroup"}, adopt...)
	}
	_, err := c.exec(passwords, adopt...)
	must(t, err)
	must(t, c.process.Process.Signal(os.Kill))
	c.process.Wait()
	c.server = s
	c.start()
	return c
}

func TestRestoreKeepsTheDestinationsNamesAndPasswords(t *testing.T) {
	for name, r := range map[string]refresh{
		"postgres":                           postgresRefresh(servers["postgres"]),
		"postgres 18 busybox":                postgresRefresh(servers["postgres 18 busybox"]),
		"pg_cron":                            cronRefresh(),
		"bitnami postgres":                   bitnamiRefresh(servers["bitnami postgres"]),
		"bitnami postgres without superuser": bitnamiRefresh(servers["bitnami postgres without superuser"]),
		"mariadb":                            mysqlRefresh(servers["mariadb"]),
		"mariadb random root":                mysqlRefresh(servers["mariadb random root"]),
		"mysql 8":                            mysqlRefresh(servers["mysql 8"]),
		"mysql 9":                            mysqlRefresh(servers["mysql 9"]),
		"mongodb 5":                          mongodbRefresh(servers["mongodb 5 auth"]),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			production, dump := seeded(t, r.production)
			r.staging = r.staging.with(dbdump.ForeignEnv)
			for format, dump := range map[string][]byte{"dump": dump, "released dump": asReleased(dump)} {
				t.Run(format, func(t *testing.T) {
					staging := newContainer(t, r.staging, newPassword)
					must(t, staging.restore(dump))
					staging.restart()
					r.check(t, staging)
				})
			}
			t.Run("files", func(t *testing.T) { r.check(t, adoptFiles(t, production, r.staging)) })
		})
	}
}

func TestRestoreChoosesAmongSeveralDatabasesOnlyIfTheDumpNamesOne(t *testing.T) {
	for name, names := range map[string][]string{
		"postgres": {"POSTGRES_DB=renamed"},
		"mariadb":  {"MYSQL_DATABASE=renamed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			_, dump := seeded(t, s) // has shop and "second one"
			c := newContainer(t, s.with(names...), newPassword)
			if err := c.restore(asReleased(dump)); err == nil || !strings.Contains(err.Error(), "which of second one, shop takes its place") {
				t.Errorf("restore = %v, want it refused", err)
			}
			c = newContainer(t, s.with(names...), newPassword)
			must(t, c.restore(dump))
			if output, err := c.query(s.count); err != nil || output != "3" {
				t.Errorf("query returned %q and error %v, want 3", output, err)
			}
		})
	}
}

func TestRestoreFailsWithoutTheDestinationsDatabase(t *testing.T) {
	for name, drop := range map[string]string{"postgres": "\n\\connect postgres\nDROP DATABASE shop;", "mariadb": "DROP DATABASE shop;"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			c, complete := seeded(t, s)
			c.exec([]byte(drop), "sh", "-c", s.client) // which goes on to read from shop
			dump, err := c.dump()
			must(t, err)
			if err := c.restore(dump); err == nil || !strings.Contains(err.Error(), "the backup has no database shop") {
				t.Errorf("restore = %v, want it refused", err)
			}
			staging := newContainer(t, s.with(dbdump.ForeignEnv), newPassword)
			if err := staging.restore(complete); err == nil || !strings.Contains(err.Error(), "obsolete, which the service's init scripts create") {
				t.Errorf("restore = %v, want it refused", err)
			}
		})
	}
}

func TestAccountsOfInitScriptsKeepTheirPasswordsInAnotherStack(t *testing.T) {
	for name, test := range map[string]struct{ init, login string }{
		"postgres": {"CREATE ROLE worker LOGIN PASSWORD 'secret';", "PGPASSWORD=other psql -h 127.0.0.1 -p 5544 -U worker -c '' shop"},
		"mariadb":  {"CREATE USER worker IDENTIFIED BY 'secret';", "MYSQL_PWD=other mysql --protocol=socket -h localhost -S /run/db/socket -u worker -e 'DO 1'"},
		"mysql 9":  {"CREATE USER worker IDENTIFIED BY 'secret';", "MYSQL_PWD=other mysql --protocol=socket -h localhost -S /run/db/socket -u worker -e 'DO 1'"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name].with(dbdump.ForeignEnv)
			s.init, s.seed, s.client = test.init, "", "true"
			production, dump := seeded(t, s)
			s.init = strings.Replace(s.init, "secret", "other", 1)
			staging := newContainer(t, s, newPassword)
			_, export := dbdump.InitialPasswords(s.kind)
			passwords, err := staging.exec(nil, export...)
			must(t, err)
			must(t, staging.restore(dump))
			_, err = staging.exec(nil, "sh", "-c", test.login)
			must(t, err)

			fromFiles := adoptFiles(t, production, s, passwords...)
			_, err = fromFiles.exec(nil, dbdump.Connect(s.kind)...)
			must(t, err)
			_, err = fromFiles.exec(nil, "sh", "-c", test.login)
			must(t, err)
		})
	}
}

func TestClientIsLoggedIn(t *testing.T) {
	for name, query := range map[string]string{
		"postgres": "SELECT count(*) * 1111 FROM item;", "mariadb": "SELECT count(*) * 1111 FROM item;",
		"mongodb 5 auth": "db.item.countDocuments({}) * 1111", "redis aof busybox": "INCRBY a 3332",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _ := seeded(t, servers[name])
			if output, err := c.exec([]byte(query+"\n"), dbdump.Client(c.kind)...); err != nil || !bytes.Contains(output, []byte("3333")) {
				t.Errorf("got %q and error %v", output, err)
			}
		})
	}
}
