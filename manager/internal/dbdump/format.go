package dbdump

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// TailSize is how many of a dump's last bytes Truncated needs.
const TailSize = 512

// TypeOf returns the database whose built-in dump begins with head, or "". MariaDB's dumps count as MySQL's.
func TypeOf(head []byte) swarm.DatabaseType {
	for header, kind := range map[string]swarm.DatabaseType{
		"-- gitswarm postgres dump": swarm.Postgres, "-- gitswarm mysql dump": swarm.MySQL, "gitswarm mongodb dump ": swarm.MongoDB,
		"REDIS0": swarm.Redis, "VALKEY": swarm.Redis,
	} {
		if bytes.HasPrefix(head, []byte(header)) {
			return kind
		}
	}
	return ""
}

// Truncated reports whether a dump that begins with head and ends with tail is known to be incomplete. That
// concerns SQL, which a client accepts if it ends between two rows. The restore command checks the other formats.
func Truncated(head, tail []byte) bool {
	native, _ := NativeFormat(head)
	end := native.end
	if kind := TypeOf(head); kind == swarm.Postgres || kind == swarm.MySQL {
		end = "gitswarm: end of dump'"
	}
	return !bytes.Contains(tail, []byte(end))
}

// Native is a format of a database's own dump program. The built-in commands do not load it.
type Native struct {
	Name     string
	Database swarm.DatabaseType
	Import   string // a command that loads it from standard input into a running server

	begin *regexp.Regexp
	end   string // only SQL has one
}

const (
	endOfPgDump    = " dump complete" // of either program, because a command may run both
	importPostgres = " -U USER -d DATABASE"
	importArchive  = "pg_restore --single-transaction --clean --if-exists --no-owner" + importPostgres
)

// NativeFormat returns the format of a dump that begins with head.
func NativeFormat(head []byte) (Native, bool) {
	head = head[:min(len(head), 512)]
	for _, format := range []Native{
		{"a dump from pg_dump", swarm.Postgres, "psql --single-transaction -v ON_ERROR_STOP=1" + importPostgres,
			regexp.MustCompile(`^--\r?\n-- PostgreSQL database dump\r?\n`), endOfPgDump},
		{"a dump from pg_dumpall", swarm.Postgres, "psql -U USER -d postgres",
			regexp.MustCompile(`^--\r?\n-- PostgreSQL database cluster dump\r?\n`), endOfPgDump},
		{"an archive from pg_dump -Fc", swarm.Postgres, importArchive, regexp.MustCompile(`^PGDMP`), ""},
		{"an archive from pg_dump -Ft", swarm.Postgres, importArchive, regexp.MustCompile(`^toc\.dat\x00`), ""},
		{"a dump from mariadb-dump", swarm.MariaDB, "mariadb -u USER -pPASSWORD DATABASE",
			regexp.MustCompile(`^(/\*.*\n)?-- MariaDB dump `), "-- Dump completed"},
		{"a dump from mysqldump", swarm.MySQL, "mysql -u USER -pPASSWORD DATABASE",
			regexp.MustCompile(`^-- MySQL dump `), "-- Dump completed"},
	} {
		if format.begin.Match(head) {
			return format, true
		}
	}
	return Native{}, false
}

// SQLClient returns the database whose client reads the input of a custom restore command as SQL. It returns
// "" for any other command, such as one that first decompresses its input.
func SQLClient(restore []string) swarm.DatabaseType {
	words := strings.Fields(strings.Join(restore, " "))
	program := slices.IndexFunc(words, func(word string) bool {
		return !slices.Contains([]string{"sh", "bash", "-c", "-ec", "exec", "env"}, path.Base(word)) && !strings.Contains(word, "=")
	})
	if program < 0 || slices.ContainsFunc(words[program:], regexp.MustCompile(`^(-[a-zA-Z]*[ce]$|--command|--execute)|[;&|<]`).MatchString) {
		return ""
	}
	return map[string]swarm.DatabaseType{"psql": swarm.Postgres, "mysql": swarm.MySQL, "mariadb": swarm.MariaDB}[path.Base(words[program])]
}

// IsScriptFor reports whether a file that begins with head can be SQL for a database's client. A built-in
// dump does not count.
func IsScriptFor(client swarm.DatabaseType, head []byte) bool {
	if native, known := NativeFormat(head); known {
		return native.end != "" && (native.Database == swarm.Postgres) == (client == swarm.Postgres)
	}
	statement := regexp.MustCompile(`(?i)^\s*(--|#|/\*|\\|(alter|begin|copy|create|delete|do|drop|grant|insert|lock|replace|select|set|start|truncate|use)[\s;])`)
	return TypeOf(head) == "" && statement.Match(head)
}
