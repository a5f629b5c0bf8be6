//go:build data

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// A journal is a stack whose database has one table, to which transactions only add. The server records the time
// of each commit, which tells what a restore has to bring back.
type journal struct {
	tag, password string
	backup        string // keys next to type
	release       string // if set, an application's migration adds an entry with this label
	was           string
}

const journalDatabase = `services:
  db:
    image: REGISTRY/postgres:%s
    command: [postgres, -c, track_commit_timestamp=on]
    environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: %s}
    volumes: ["data:%s"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 5s, timeout: 30s, start_interval: 300ms, start_period: 3m}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {backup: {type: postgres, %s}}
`

// The migration commits its entry, and then fails if the journal has a veto.
const journalApplication = `  app:
    image: REGISTRY/postgres:%s
    command: [sleep, 1d]
    stop_signal: SIGKILL
    environment: {PGHOST: db, PGUSER: books, PGPASSWORD: %s}
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 0s}}
    pre_start:
      - command: [psql, -v, ON_ERROR_STOP=1, -c, "INSERT INTO journal (label) VALUES ('%s')",
          -c, "SELECT 1 / (to_regclass('veto') IS NULL)::int"]
`

func (j journal) compose() string {
	mount := "/var/lib/postgresql/data"
	if j.tag == "18" {
		mount = "/var/lib/postgresql"
	}
	text := fmt.Sprintf(journalDatabase, j.tag, j.password, mount, j.backup)
	if j.release != "" {
		text += fmt.Sprintf(journalApplication, j.tag, j.password, j.release)
	}
	if j.was != "" {
		text += "x-gitswarm: {was: " + j.was + "}\n"
	}
	return text + "volumes: {data: {}}\n"
}

// journalWorld is a daemon with a backup target, and a journal that has a recovery window.
type journalWorld struct {
	*offsiteWorld
	stack string
}

func newJournalWorld(t *testing.T, j journal) *journalWorld {
	t.Helper()
	must(t, shared.PushSoftware(t.Context(), "postgres:"+j.tag))
	w := &journalWorld{stack: "shop", offsiteWorld: &offsiteWorld{
		world: begin(t, map[string]string{"shop/compose.yaml": j.compose()}), dir: t.TempDir(),
	}}
	w.s3 = seaweed.StartForTest(t)
	key := regexp.MustCompile(`AGE-SECRET-KEY-1\w+`).FindString(w.addTarget(0))
	must(t, os.WriteFile(filepath.Join(w.dir, "backup.key"), []byte(key+"\n"), 0o600))
	w.await(w.first, 0)
	w.sql("CREATE TABLE journal (id serial PRIMARY KEY, label text)")
	w.awaitWindow()
	return w
}

func (w *journalWorld) volume() string { return w.stack + "/data" }

func (w *journalWorld) await(commit string, exit int) {
	w.t.Helper()
	w.run(exit, "status", w.stack, "--wait", "--revision", commit, "--timeout", "5m")
}

func (w *journalWorld) deploy(j journal, exit int) (commit string) {
	w.t.Helper()
	commit = w.push(map[string]string{w.stack + "/compose.yaml": j.compose()})
	w.await(commit, exit)
	return commit
}

func (w *journalWorld) eventually(claim string, what func() bool) {
	w.t.Helper()
	must(w.t, lab.Poll(w.t.Context(), 4*time.Minute, claim, func() bool {
		done := what()
		if !done {
			time.Sleep(time.Second) // each attempt starts a process
		}
		return done
	}))
}

func psqlCommand(statements ...string) []string {
	args := []string{"--", "psql", "-qAt", "-U", "books", "-v", "ON_ERROR_STOP=1"}
	for _, statement := range statements {
		args = append(args, "-c", statement)
	}
	return args
}

func (w *journalWorld) sql(statements ...string) string {
	w.t.Helper()
	return strings.TrimSpace(w.run(0, append([]string{"exec", w.stack + "/db"}, psqlCommand(statements...)...)...))
}

type listedWindow struct {
	ID, Ending  string
	From, Until time.Time
}

func (w *journalWorld) windows() (windows []listedWindow) {
	w.t.Helper()
	var backups []struct{ Window *listedWindow }
	must(w.t, json.Unmarshal([]byte(w.run(0, "backup", "ls", w.volume(), "-o", "json")), &backups))
	for _, b := range backups {
		if b.Window != nil {
			windows = append(windows, *b.Window)
		}
	}
	return windows
}

// awaitWindow returns the open window once it can be restored, unless it has one of the given IDs.
func (w *journalWorld) awaitWindow(except ...string) (open listedWindow) {
	w.t.Helper()
	w.eventually("a recovery window is usable", func() bool {
		return slices.ContainsFunc(w.windows(), func(window listedWindow) bool {
			open = window
			return open.Ending == "" && !open.From.IsZero() && !slices.Contains(except, open.ID)
		})
	})
	return open
}

func (w *journalWorld) awaitStatus(text string, shown bool) {
	w.t.Helper()
	w.eventually(fmt.Sprintf("status shows %q: %t", text, shown), func() bool {
		output, _ := w.Run(w.t.Context(), "status", "-o", "json")
		return strings.Contains(output, `"stacks"`) && strings.Contains(output, text) == shown
	})
}

type journalEntry struct {
	ID        int
	Label     string
	Committed time.Time
}

// entries returns the journal in the order of its commits.
func (w *journalWorld) entries() (entries []journalEntry) {
	w.t.Helper()
	must(w.t, json.Unmarshal([]byte(w.sql(`SELECT coalesce(json_agg(e ORDER BY committed, id), '[]')
		FROM (SELECT id, left(label, 20) AS label, pg_xact_commit_timestamp(xmin) AS committed FROM journal) e`)), &entries))
	return entries
}

// committedBy returns the IDs of the entries that had committed by a time, in ascending order.
func committedBy(entries []journalEntry, at time.Time) (ids []int) {
	for _, e := range entries {
		if !e.Committed.After(at) {
			ids = append(ids, e.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

const selectIDs = `SELECT concat('ids:', string_agg(id::text, ' ' ORDER BY id)) FROM journal`

// idsIn returns the result of selectIDs from the output of a command.
func idsIn(t *testing.T, output string) (ids []int) {
	t.Helper()
	list := regexp.MustCompile(`(?m)^ids:(.*)$`).FindStringSubmatch(output)
	if list == nil {
		t.Fatalf("the output has no IDs:\n%s", output)
	}
	for field := range strings.FieldsSeq(list[1]) {
		id, err := strconv.Atoi(field)
		must(t, err)
		ids = append(ids, id)
	}
	return ids
}

func (w *journalWorld) ids(stack string) []int {
	w.t.Helper()
	return idsIn(w.t, w.run(0, append([]string{"exec", stack + "/db"}, psqlCommand(selectIDs)...)...))
}

// open returns the IDs in a copy next to production.
func (w *journalWorld) open(point ...string) []int {
	w.t.Helper()
	return idsIn(w.t, w.run(0, slices.Concat([]string{"volume", "open", w.volume()}, point, psqlCommand(selectIDs))...))
}

func atTime(at time.Time) []string { return []string{"--at", at.Format(time.RFC3339Nano)} }

func expectIDs(t *testing.T, what string, got, want []int) {
	t.Helper()
	if !slices.Equal(got, want) {
		last := func(ids []int) []int { return ids[max(len(ids)-5, 0):] }
		t.Errorf("%s has %d entries that end with %v, want %d that end with %v", what, len(got), last(got), len(want), last(want))
	}
}

// objects returns the directory of a window of the stack that was first called shop, and the keys in it.
func (w *journalWorld) objects(window string) (dir string, keys []string) {
	w.t.Helper()
	dir = "production/volumes/shop/data/continuous/" + window + "/"
	keys, err := w.s3.Keys(w.t.Context(), seaweed.Bucket, dir)
	must(w.t, err)
	slices.Sort(keys)
	return dir, keys
}
