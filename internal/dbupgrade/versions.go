// Package dbupgrade compares the major version of a database's image with that of its data, and decides what
// a difference calls for. It converts nothing: package volumebackup does that. See DESIGN.md.
package dbupgrade

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// products lists the variables in which official images state their version, and how many of its numbers name a
// release series. MariaDB and Valkey come first, because their images may also set those of their ancestors.
var products = []struct {
	variable string
	kind     swarm.DatabaseType
	numbers  int
}{
	{"MARIADB_VERSION", swarm.MariaDB, 2}, {"MYSQL_VERSION", swarm.MySQL, 2}, {"MONGO_VERSION", swarm.MongoDB, 2},
	{"VALKEY_VERSION", swarm.Redis, 1}, {"REDIS_VERSION", swarm.Redis, 1},
}

// The image timescaledb-ha has the official entrypoint, but states its version only in PATH. That says nothing in
// other images, such as Spilo, which choose among several versions.
const timescaleDataDir = "/home/postgres/pgdata/data"

var programsPattern = regexp.MustCompile(`^/usr/lib/postgresql/(\d+)/bin:`)

// versionPattern matches a version, after Debian's epoch if there is one.
var versionPattern = regexp.MustCompile(`^(?:\d+:)?(\d+(?:\.\d+)*)`)

// series returns the first numbers of a version, or "" if it has fewer.
func series(version string, numbers int) string {
	if match := versionPattern.FindStringSubmatch(version); match != nil {
		if parts := strings.Split(match[1], "."); len(parts) >= numbers {
			return strings.Join(parts[:numbers], ".")
		}
	}
	return ""
}

// Declared returns what an image's variables, given as NAME=VALUE, say about its database. Bitnami's
// PostgreSQL has no dataDir, because its entrypoint derives that from several variables.
func Declared(env []string) (kind swarm.DatabaseType, major, dataDir string) {
	values := make(map[string]string)
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		values[name] = value
	}
	if number(values["PG_MAJOR"]) > 0 && values["PGDATA"] != "" { // PG_MAJOR alone is common in images with a client
		return swarm.Postgres, values["PG_MAJOR"], values["PGDATA"]
	}
	if match := programsPattern.FindStringSubmatch(values["PATH"]); match != nil && values["PGDATA"] == timescaleDataDir {
		return swarm.Postgres, match[1], timescaleDataDir
	}
	if major = series(values["APP_VERSION"], 1); major != "" && values["BITNAMI_APP_NAME"] == "postgresql" {
		return swarm.Postgres, major, ""
	}
	for _, p := range products {
		if major = series(values[p.variable], p.numbers); major != "" {
			return p.kind, major, ""
		}
	}
	return "", "", ""
}

// number makes PostgreSQL's major versions, such as 9.6 and 18, comparable. It returns 0 for anything else.
func number(major string) float64 {
	n, _ := strconv.ParseFloat(major, 64)
	return n
}

// Change is a change of a database's major version, as far as its images tell.
type Change struct {
	Service  swarm.Service
	From, To string
}

// Unconverted returns the changes of major version whose data is left to the image: those of other databases
// than PostgreSQL, and of a PostgreSQL that is replicated, keeps its data outside a named volume,
// or has an image without PGDATA.
func Unconverted(running, next *swarm.Stack) (changes []Change) {
	for _, s := range cmp.Or(next, &swarm.Stack{}).WithoutPreStart().Services {
		old, existed := running.Service(s.Name)
		stores := slices.ContainsFunc(s.Task.Mounts, func(m swarm.Mount) bool { return m.WrittenData(next.Name) != "" })
		if !existed || !stores || s.Image.Major == "" || s.Mode.Job() || isJudged(s) && s.Image.Database == swarm.Postgres {
			continue
		}
		from := old.Image.Major
		repository, _, _ := strings.CutLast(s.Task.Image, ":")
		if tag, same := strings.CutPrefix(old.Task.Image, repository+":"); from == "" && same { // of an earlier release
			from = cmp.Or(series(tag, strings.Count(s.Image.Major, ".")+1), series(tag, 1))
		}
		if from != "" && !strings.HasPrefix(s.Image.Major+".", from+".") {
			changes = append(changes, Change{s, from, s.Image.Major})
		}
	}
	return changes
}

// Warning tells what to check before the change.
func (c Change) Warning() string {
	text := fmt.Sprintf("the major version changes from %s to %s, and ", c.From, c.To)
	switch {
	case lacksDataDir(c.Service):
		return text + "an image without PGDATA is not upgraded automatically, and will not start on the data; " +
			"deploy a second database, and restore a dump into it"
	case c.Service.Image.Database == swarm.Postgres:
		return text + "only a single replica on a named volume is upgraded automatically; " +
			"deploy a second database, and restore a dump into it"
	case c.Service.BackupOptOut.All || c.Service.BackupOptOut.RecoveryPoints:
		return text + "the old version may not start on the data afterwards; its recovery point is turned off, so run `gitswarm volume backup` first"
	}
	return text + "the old version may not start on the data afterwards; read the database's upgrade notes"
}

// Directory is one of PostgreSQL's data directories in a volume.
type Directory struct {
	Major string
	Path  string // relative to the volume; "." for its root
}

// String returns the directory's entry in swarm.VolumeCopy.Postgres.
func (d Directory) String() string { return d.Major + " " + d.Path + "\n" }

// Valid reports whether the directory has a version, and a path that an entry can hold.
func (d Directory) Valid() bool {
	return len(d.Major) <= len("9.6") && number(d.Major) > 0 && !strings.Contains(d.Path, "\n")
}

func parseDirectories(list string) (found []Directory) {
	for line := range strings.Lines(list) {
		major, dir, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		found = append(found, Directory{major, dir})
	}
	return found
}

// ImageID identifies a service's image, as in swarm.Staging.Image.
func ImageID(s swarm.Service) string { return cmp.Or(string(s.Task.Manifest), s.Task.Image) }
