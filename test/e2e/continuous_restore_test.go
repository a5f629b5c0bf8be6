//go:build data

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

var pointRestores = flag.Int("restores", 3, "how many restores TestContinuousBackupsRestoreExactly makes with each version")

// Each transaction stays open between its two entries, so most times fall within one. The log has many segments.
const journalWriter = `DO $$ BEGIN FOR n IN 1..1000000 LOOP
	INSERT INTO journal (label) VALUES ('first of ' || n);
	PERFORM pg_sleep(0.04 * random());
	INSERT INTO journal (label) VALUES ('second of ' || n);
	IF n % 20 = 7 THEN ROLLBACK; ELSE COMMIT; END IF;
	IF n % 200 = 0 AND n <= 1000 THEN PERFORM pg_switch_wal(); END IF;
END LOOP; END $$`

// A pastPoint is a moment to restore. A change begins to deploy at some time between two that a user can know.
type pastPoint struct {
	flags            []string
	earliest, latest time.Time
}

func TestContinuousBackupsRestoreExactly(t *testing.T) {
	for _, major := range []string{"15", "18"} {
		t.Run(major, func(t *testing.T) {
			shop := journal{tag: major, password: "of-shop", backup: "continuous: true"}
			w := newJournalWorld(t, shop)
			window := w.awaitWindow()
			var writer sync.WaitGroup
			t.Cleanup(writer.Wait)
			writer.Go(func() { w.Run(t.Context(), append([]string{"exec", "shop/db"}, psqlCommand(journalWriter)...)...) })
			w.push(map[string]string{"other/compose.yaml": journal{tag: major, password: "of-other"}.compose()})
			w.awaitEntries(400)
			changes := w.deployMigrations(shop)
			w.awaitEntries(400)
			w.run(0, "status", "other", "--wait", "--timeout", "5m")

			// A restore in place ends the writer, so those come last.
			ways := []func(...string) []int{w.open, w.restoreElsewhere, w.restoreAndUndo}
			var entries []journalEntry
			for i := range *pointRestores {
				way := i * len(ways) / *pointRestores
				if way < 2 || entries == nil {
					entries = w.entries()
				}
				point := randomPoint(entries, i/2%2 == 0)
				if i%2 == 0 {
					point = changes[i/2%len(changes)]
				}
				began := time.Now()
				point.check(t, entries, ways[way](point.flags...))
				t.Logf("restore %d of %d took %s", i+1, *pointRestores, time.Since(began).Round(time.Second))
			}
			w.recoverByHand(major, window.ID, entries)
			w.checkDamage(window.ID, entries)
		})
	}
}

// awaitEntries waits until the writer has added some more.
func (w *journalWorld) awaitEntries(more int) {
	want := len(w.ids("shop")) + more
	w.eventually("the writer makes progress", func() bool { return len(w.ids("shop")) >= want })
}

// deployMigrations makes three changes with migrations. The first two deploy the same commit, which fails at first.
func (w *journalWorld) deployMigrations(j journal) (points []pastPoint) {
	w.sql("CREATE TABLE veto ()")
	j.release = "migration 1"
	requested := []time.Time{time.Now()}
	twice := w.deploy(j, 2)
	w.sql("DROP TABLE veto")
	requested = append(requested, time.Now())
	w.run(0, "retry", "shop", "--wait")
	var history []struct{ Change string }
	must(w.t, json.Unmarshal([]byte(w.run(0, "stack", "history", "shop", "-o", "json")), &history))
	j.release = "migration 2"
	requested = append(requested, time.Now())
	names := []string{twice[:10], history[0].Change, w.deploy(j, 0)}

	entries := w.entries()
	for i, name := range names {
		migration := slices.IndexFunc(entries, func(e journalEntry) bool {
			return strings.HasPrefix(e.Label, "migration") && e.Committed.After(requested[i])
		})
		if migration < 0 {
			w.t.Fatalf("the migration of %s has not run", name)
		}
		points = append(points, pastPoint{[]string{"--before", name}, requested[i], entries[migration].Committed.Add(-time.Microsecond)})
	}
	return points
}

// randomPoint returns a time between the first and the last commit. At an edge, it is that of a commit, or just before it.
func randomPoint(entries []journalEntry, edge bool) pastPoint {
	first, last := entries[0].Committed, entries[len(entries)-1].Committed
	at := first.Add(rand.N(last.Sub(first))).Truncate(time.Microsecond)
	if edge {
		at = entries[rand.N(len(entries))].Committed.Add(-rand.N[time.Duration](2) * time.Microsecond)
	}
	return pastPoint{atTime(at), at, at}
}

func (p pastPoint) check(t *testing.T, entries []journalEntry, got []int) {
	t.Helper()
	at := p.earliest
	for _, e := range entries {
		if _, restored := slices.BinarySearch(got, e.ID); restored && e.Committed.After(at) && !e.Committed.After(p.latest) {
			at = e.Committed
		}
	}
	expectIDs(t, fmt.Sprint("the restore with ", p.flags), got, committedBy(entries, at))
	t.Logf("%v: %d of %d entries", p.flags, len(got), len(entries))
}

// restoreElsewhere returns the IDs that the stack other gets. It reads them with that stack's own password.
func (w *journalWorld) restoreElsewhere(point ...string) []int {
	w.t.Helper()
	w.run(0, append([]string{"volume", "restore", "other/data", "--from", "shop/data"}, point...)...)
	return idsIn(w.t, w.run(0, "exec", "other/db", "--", "psql", "-qAt", "postgres://books:of-other@db/books", "-c", selectIDs))
}

// restoreAndUndo returns the IDs that production has between a restore and its undo.
func (w *journalWorld) restoreAndUndo(point ...string) []int {
	w.t.Helper()
	before := w.entries()
	output := w.run(0, append([]string{"volume", "restore", "shop/data", "--skip-pre-start"}, point...)...)
	w.t.Log(output)
	expect(w.t, "the restore", output, "are set aside")
	restored := w.ids("shop")
	w.run(0, "volume", "undo", "shop/data", "--skip-pre-start")
	last := before[len(before)-1].Committed
	expectIDs(w.t, "the undone restore", committedBy(w.entries(), last), committedBy(before, last))
	return restored
}

// checkDamage deletes and corrupts a piece of the log that a restore needs.
func (w *journalWorld) checkDamage(window string, entries []journalEntry) {
	t, at := w.t, entries[len(entries)-1].Committed
	_, keys := w.objects(window)
	needed := slices.DeleteFunc(keys, func(key string) bool {
		var offset, length, millis int64
		_, err := fmt.Sscanf(path.Base(key), "%d-%d-%d", &offset, &length, &millis)
		return err != nil || length == 0 || millis <= entries[0].Committed.UnixMilli() || millis >= at.UnixMilli()
	})
	if len(needed) < 2 {
		t.Fatalf("the writer's log has only the chunks %q", needed)
	}
	key := needed[1+rand.N(len(needed)-1)]
	intact, err := w.s3.Get(t.Context(), seaweed.Bucket, key)
	must(t, err)
	another, err := w.s3.Get(t.Context(), seaweed.Bucket, needed[0])
	must(t, err)
	flipped := slices.Clone(intact)
	flipped[len(flipped)-20] ^= 1

	ids, replicas := w.ids("shop"), w.healthy("shop/db")
	for _, damage := range []struct {
		name    string
		content []byte
	}{{"deleted", nil}, {"corrupted", flipped}, {"replaced by another", another}} {
		must(t, w.s3.Remove(t.Context(), seaweed.Bucket, key))
		if damage.content != nil {
			must(t, w.s3.Put(t.Context(), seaweed.Bucket, key, string(damage.content)))
		}
		output := w.run(1, append([]string{"volume", "restore", "shop/data"}, atTime(at)...)...)
		t.Logf("with a chunk %s: %s", damage.name, output)
		expect(t, "the restore with a chunk "+damage.name, output, path.Base(path.Dir(key)))
		expectIDs(t, "production", w.ids("shop"), ids)
		if kept(replicas, w.healthy("shop/db")) != 1 {
			t.Errorf("the restore with a chunk %s has stopped the database", damage.name)
		}
	}
	w.awaitStatus("continuous-damaged", true)
	must(t, w.s3.Put(t.Context(), seaweed.Bucket, key, string(intact)))
	expectIDs(t, "the repaired window", w.open(atTime(at)...), committedBy(entries, at))
}

// inNamespaces runs the script $1 as nobody, in a copy of the working directory. $2 has PostgreSQL's programs.
// The server has no network, and ends with the script.
const inNamespaces = `mount -t tmpfs tmpfs /run
mkdir /run/postgresql /run/programs && cp -r . /run/window && chown -R 65534 /run/postgresql /run/window
mount --bind "$2" /run/programs
if [ -e "$2/conda-meta" ]; then # it finds its time zones by their original path
	mount -t tmpfs -o mode=755 tmpfs "$HOME" && mkdir -p "$2" && mount --bind /run/programs "$2"
fi
cd /run/window
PATH=$2/bin:/usr/bin exec setpriv --reuid=65534 --regid=65534 --clear-groups bash -euo pipefail -c "$1"`

// recoverByHand downloads a window, and recovers it to a time with the guide's commands.
func (w *journalWorld) recoverByHand(major, window string, entries []journalEntry) {
	t := w.t
	privileges.Require(t, privileges.Programs("age", "zstd", "psql"))
	dir, keys := w.objects(window)
	for _, key := range keys {
		content, err := w.s3.Get(t.Context(), seaweed.Bucket, key)
		must(t, err)
		file := filepath.Join(w.dir, strings.TrimPrefix(key, dir))
		must(t, os.MkdirAll(filepath.Dir(file), 0o755))
		must(t, os.WriteFile(file, content, 0o644))
	}
	guide, err := os.ReadFile(page("guides/continuous-backups.md"))
	must(t, err)
	recipe := regexp.MustCompile("(?s)## Recover without gitswarm.*?```sh\n(.*?)```").FindSubmatch(guide)
	if recipe == nil {
		t.Fatal("the guide has no recipe")
	}
	programs := "/usr/lib/postgresql/15"
	if major == "18" {
		cache, err := os.UserCacheDir()
		must(t, err)
		programs = filepath.Join(cache, "gitswarm-databases", "postgres")
	}
	recoverWith := func(option string) []int {
		script := strings.Replace(string(recipe[1]), "-c restore_command", option+" -c restore_command", 1) +
			"until pg_isready -q; do pg_ctl status -D data >/dev/null; sleep 0.2; done\n" + `psql -qAt -U books -c "` + selectIDs + `"`
		cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--ipc", "--pid", "--kill-child",
			"sh", "-ec", inNamespaces, "sh", script, programs)
		cmd.Dir = w.dir
		output, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("the guide's commands failed: %v\n%s", err, output)
		}
		return idsIn(t, string(output))
	}
	at := entries[len(entries)/2].Committed
	target := at.UTC().Format("-c recovery_target_time='2006-01-02 15:04:05.000000+00'")
	expectIDs(t, "the recovery by hand", recoverWith(target), committedBy(entries, at))
	want := committedBy(entries, time.Now())
	all := recoverWith("")
	expectIDs(t, "the recovery by hand without a time", all[:min(len(all), len(want))], want)
}
