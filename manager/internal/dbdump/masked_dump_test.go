//go:build data

package dbdump_test

import (
	"bytes"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// subscription names a socket that does not exist, and has address as its password.
const subscription = "CREATE SUBSCRIPTION feed CONNECTION 'host=/run/db/absent password=" + address + "' PUBLICATION feed WITH (connect = false);"

// The script updates only person. The server keeps its own copies of those values, which must not reach a seed.
func TestSeedHasNoCopyOfMaskedValues(t *testing.T) {
	const (
		insert     = "INSERT INTO person (email) VALUES ('" + address + "'), ('" + address + "');"
		inPostgres = "CREATE TABLE person (email text) PARTITION BY LIST (email); CREATE TABLE rest PARTITION OF person DEFAULT;" +
			insert + "ANALYZE person; CREATE MATERIALIZED VIEW mailing AS SELECT * FROM person;" +
			"ALTER TABLE person ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;" +
			"ALTER DATABASE shop SET default_transaction_read_only = on;" + subscription
	)
	for name, schema := range map[string]string{
		"postgres":            inPostgres,
		"postgres 18 busybox": inPostgres,
		"mysql 9":             "CREATE TABLE person (email varchar(99));" + insert + "ANALYZE TABLE person UPDATE HISTOGRAM ON email;",
		"mariadb": `CREATE TABLE person (email varchar(99), since timestamp(6) AS ROW START, until timestamp(6) AS ROW END,
			PERIOD FOR SYSTEM_TIME (since, until)) WITH SYSTEM VERSIONING;` + insert + "ANALYZE TABLE person PERSISTENT FOR ALL;",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newContainer(t, servers[name].with(dbdump.MaskedEnv), oldPassword)
			for _, script := range []string{schema, "UPDATE person SET email = 'masked'"} {
				_, err := c.exec([]byte(script), dbdump.Mask(c.kind)...)
				must(t, err)
			}
			dump, err := c.dump()
			must(t, err)
			for line := range bytes.Lines(dump) {
				if bytes.Contains(line, []byte(address)) {
					t.Errorf("the dump has %s", line)
				}
			}
			seed := newContainer(t, servers[name], newPassword)
			must(t, seed.restore(dump))
			if count, err := seed.query("SELECT count(*) FROM person WHERE email = 'masked'"); count != "2" {
				t.Errorf("the seed has %q masked rows, want 2; error: %v", count, err)
			}
			files, err := exec.Command("grep", "-rlF", address, filepath.Join(seed.dir, "data")).Output()
			if exit, exited := errors.AsType[*exec.ExitError](err); !exited || exit.ExitCode() != 1 {
				t.Errorf("grep found the original value in %q; error: %v", files, err)
			}
		})
	}
}

func TestPausedEventsAreStillDumped(t *testing.T) {
	for _, name := range []string{"mariadb", "mysql 9"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.seed += "SET GLOBAL event_scheduler = ON;"
			c, _ := seeded(t, s)
			_, err := c.exec(nil, dbdump.PauseJobs(c.kind)...)
			must(t, err)
			_, err = c.query("SELECT @@event_scheduler = 'OFF'")
			must(t, err)
			if dump, err := c.dump(); err != nil || !bytes.Contains(dump, []byte("EVENT `nightly`")) {
				t.Errorf("the dump lacks the event; error: %v", err)
			}
		})
	}
}

// A copy would otherwise take changes from the publisher's slot, which the original then never gets.
func TestSubscriptionsInAnotherStacksFilesAreDisabled(t *testing.T) {
	for want, s := range map[string]server{"t": servers["postgres"], "f": servers["postgres"].with(dbdump.ForeignEnv)} {
		t.Run("enabled="+want, func(t *testing.T) {
			t.Parallel()
			s.seed = subscription + "ALTER SUBSCRIPTION feed ENABLE;"
			production, _ := seeded(t, s)
			got, err := adoptFiles(t, production, s).query("SELECT 1, subenabled FROM pg_subscription")
			if !strings.HasSuffix(got, "\t"+want) {
				t.Errorf("query returned %q and error %v", got, err)
			}
		})
	}
}

func TestSeedHasNoCredentialsAndNoDatabaseThatTheMaskDidNotUse(t *testing.T) {
	const person = "CREATE TABLE person (email varchar(99)); INSERT INTO person VALUES "
	mysql := struct{ schema, mask, hash string }{
		"CREATE DATABASE other; USE other;" + person + "('" + address + "'); CREATE DATABASE seen; USE seen;" + person + "('kept');" +
			"CREATE USER reporting IDENTIFIED BY 'a';",
		"UPDATE seen.person SET email = email", "667F407DE7C6AD07358FA38DAED7828A72014B4E",
	}
	for name, c := range map[string]struct{ schema, mask, hash string }{
		"postgres": {
			"CREATE ROLE reporting LOGIN PASSWORD 'a'; CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w OPTIONS (api_key '" + address + "');" +
				"CREATE USER MAPPING FOR PUBLIC SERVER s OPTIONS (password '" + address + "'); CREATE DATABASE other; CREATE DATABASE seen;\n" +
				"\\c other\n" + person + "('" + address + "');\n\\c seen\n" + person + "('kept');",
			"\\c seen\nUPDATE person SET email = email", "SCRAM-SHA-256",
		},
		"mariadb": mysql,
		"mysql 9": mysql,
		"redis":   {"SELECT 1\nSET a " + address + "\nSELECT 2\nSET a kept", "SELECT 2\nGET a", address},
		"mongodb": {
			"db.getSiblingDB('other').person.insertOne({email: '" + address + "'}); db.getSiblingDB('seen').person.insertOne({email: 'kept'});" +
				"db.createUser({user: 'reporting', pwd: 'a', roles: []})",
			"db.getSiblingDB('seen').person.find()", address,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := dbdump.ScrubEnv(servers[name].kind, &swarm.MaskPolicy{Input: c.mask})
			server := newContainer(t, servers[name].with(append(env, dbdump.MaskedEnv)...), oldPassword)
			_, err := server.exec([]byte(c.schema), dbdump.Mask(server.kind)...)
			must(t, err)
			_, err = server.exec(nil, dbdump.Scrub(server.kind)...)
			must(t, err)
			dump, err := server.dump()
			must(t, err)
			for text, want := range map[string]bool{address: false, c.hash: false, "kept": true} {
				if bytes.Contains(dump, []byte(text)) != want {
					t.Errorf("the dump has %s: %t", text, !want)
				}
			}
			must(t, newContainer(t, servers[name], newPassword).restore(dump))
		})
	}
}
