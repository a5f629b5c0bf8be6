//go:build data

package dbdump_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	address    = "ann@example.org"
	unfinished = "the script did not run to its end, or left a transaction open"
)

// masks has scripts for each type. Each of working changes the one row that query looks for.
var masks = map[swarm.DatabaseType]struct {
	seed, query string
	working     []string
	failing     map[string]string // MaskFailure by script
}{
	swarm.Postgres: {
		seed:  "CREATE TABLE person (email text UNIQUE); INSERT INTO person VALUES ('" + address + "');",
		query: "SELECT count(*) FROM person WHERE email = 'masked'",
		working: []string{
			"SELECT * FROM person; COMMIT; SET client_min_messages = notice; DROP TABLE IF EXISTS absent; COMMIT;\n" +
				"UPDATE person SET email = 'masked' -- without a semicolon",
			"BEGIN; UPDATE person SET email = 'masked'; COMMIT;\n",
			"\\set AUTOCOMMIT off\nUPDATE person SET email = 'masked'; COMMIT;\n",
		},
		failing: map[string]string{
			"SELECT 1;\nINSERT INTO person SELECT * FROM person;":                  "line 2 failed with error 23505 (unique violation)",
			"SELECT email::int FROM person;":                                       "line 1 failed with error 22P02 (invalid text representation)",
			"\\set ON_ERROR_STOP off\nUPDATE absent SET a = 1;\nSELECT 1;":         "line 2 failed with error 42P01 (undefined table)",
			"\\set ON_ERROR_STOP off\n\\set VERBOSITY default\nSELECT 1/0; COMMIT": unfinished,
			"\\i absent.sql": "line 1 failed",
			"BEGIN; UPDATE person SET email = 'masked';":                unfinished,
			"\\set AUTOCOMMIT off\nUPDATE person SET email = 'masked';": unfinished,
			"\\q\nUPDATE person SET email = 'masked';":                  unfinished,
		},
	},
	swarm.MySQL: {
		seed:  "CREATE TABLE person (email varchar(99) UNIQUE); INSERT INTO person VALUES ('" + address + "');",
		query: "SELECT count(*) FROM person WHERE email = 'masked'",
		working: []string{
			"SELECT * FROM person; UPDATE person SET email = 'masked' -- without a semicolon",
			"SET autocommit = 0; UPDATE person SET email = 'masked'; COMMIT;\n",
		},
		failing: map[string]string{
			"SELECT 1;\nINSERT INTO person SELECT * FROM person;":     "line 2 failed with error 1062 (unique violation)",
			"BEGIN; UPDATE person SET email = 'masked';":              unfinished,
			"SET autocommit = 0; UPDATE person SET email = 'masked';": unfinished,
		},
	},
	swarm.Redis: {
		seed: "SET email " + address + "\n", query: "EXISTS masked",
		working: []string{"GET email\nSET masked 1", "MULTI\nSET masked 1\nEXEC\n"},
		failing: map[string]string{
			"LPUSH email x\nPING":              "a statement failed with error WRONGTYPE",
			"MULTI\nPING\nLPUSH email x\nEXEC": "a statement failed with error WRONGTYPE",
			"SET masked \"1":                   "a statement failed",
			"MULTI\nSET masked 1":              unfinished,
			"quit\nSET masked 1":               unfinished,
			"EVAL \"return redis.error_reply(redis.call('GET', 'email'))\" 0": "a statement failed with error ERR",
		},
	},
	swarm.MongoDB: {
		seed: "db.person.insertOne({_id: '" + address + "'})", query: "db.person.countDocuments({email: 'masked'})",
		working: []string{"const run = 'masked'; db.person.find().forEach(p => { print(p._id); db.person.updateOne({_id: p._id}, {$set: {email: run}}) }) // end"},
		failing: map[string]string{
			"db.person.insertOne(db.person.findOne());\nprint(1)": "a statement failed with error 11000 (unique violation)",
			"throw new Error(db.person.findOne()._id)":            "a statement failed",
			"quit(0)": unfinished,
		},
	},
}

func TestMaskSucceedsOnlyIfTheWholeScriptTookEffect(t *testing.T) {
	for _, name := range []string{"postgres", "postgres 18 busybox", "mariadb", "mysql 9", "redis aof busybox", "valkey aof shell", "mongodb", "mongodb 5 auth"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newContainer(t, servers[name], oldPassword)
			scripts := masks[c.kind]
			if c.kind == swarm.MariaDB {
				scripts = masks[swarm.MySQL]
			}
			mask := func(script string) error {
				output, err := c.exec([]byte(script), dbdump.Mask(c.kind)...)
				if len(output) > 0 || err != nil && strings.Contains(err.Error(), address) {
					t.Errorf("%q printed %q and failed with %v", script, output, err)
				}
				return err
			}
			must(t, mask(scripts.seed)) // waits for the server
			for script, want := range scripts.failing {
				if err := mask(script); err == nil || dbdump.MaskFailure(err) != want {
					t.Errorf("%q failed with %v, want %q", script, err, want)
				}
			}
			if _, err := c.query(scripts.query); err == nil {
				t.Fatal("a failed script has masked the row")
			}
			for _, script := range scripts.working {
				err := mask(script)
				if _, unmasked := c.query(scripts.query); err != nil || unmasked != nil {
					t.Errorf("%q failed with %v, and the query with %v", script, err, unmasked)
				}
			}
			if log, _ := os.ReadFile(filepath.Join(c.dir, "log")); strings.Contains(string(log), address) {
				t.Error("the server's log quotes a row")
			}
			_, err := c.exec(nil, "sh", "-c", "echo "+address+" >&2; exit 7")
			if got := dbdump.MaskFailure(err); got != "the command exited with 7" {
				t.Errorf("MaskFailure of another command = %q", got)
			}
		})
	}
}
