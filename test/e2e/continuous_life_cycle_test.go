//go:build data

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// note adds an entry, and returns a time by which it has committed.
func (w *journalWorld) note(label string) time.Time {
	w.t.Helper()
	w.sql("INSERT INTO journal (label) VALUES ('" + label + "')")
	return time.Now()
}

// expectOnlyWindow checks that the volume has one window, and that it reaches a time after which nothing is written.
func (w *journalWorld) expectOnlyWindow(id string, at time.Time) {
	w.t.Helper()
	expectIDs(w.t, "the copy", w.open(atTime(at)...), committedBy(w.entries(), at))
	if windows := w.windows(); len(windows) != 1 || windows[0].ID != id || windows[0].Ending != "" {
		w.t.Fatalf("the windows are %+v, want only the open %s", windows, id)
	}
}

func (w *journalWorld) expectCleanShutdowns() {
	w.t.Helper()
	if log := w.run(0, "logs", w.stack+"/db"); strings.Contains(log, "not properly shut down") {
		w.t.Errorf("the database was killed:\n%s", log)
	}
}

func TestContinuousBackupsOutlastChanges(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	shop := journal{tag: "15", password: "first", backup: "continuous: true"}
	w := newJournalWorld(t, shop)
	window := w.awaitWindow()
	first := w.note("at first")

	shop.tag = "debian"
	w.deploy(shop, 0)
	w.note("new image")

	w.sql("ALTER ROLE books PASSWORD 'second'")
	shop.password = "second"
	w.deploy(shop, 0)
	w.note("new password")

	w.Daemon().Kill()
	_, err := w.StartDaemon(t.Context())
	must(t, err)
	w.run(0, "status", "shop", "--wait", "--timeout", "5m")
	w.expectOnlyWindow(window.ID, w.note("new daemon"))

	shop.was, w.stack = "shop", "store"
	w.await(w.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": shop.compose()}), 0)
	w.expectOnlyWindow(window.ID, w.note("new name"))
	w.expectCleanShutdowns()

	want := committedBy(w.entries(), first)
	w.run(0, append([]string{"volume", "restore", "store/data"}, atTime(first)...)...)
	got := w.run(0, "exec", "store/db", "--", "psql", "-qAt", "postgres://books:second@db/books", "-c", selectIDs)
	expectIDs(t, "the data from before the changes", idsIn(t, got), want)

	// The restored data has a window of its own, which is the default.
	w.awaitWindow(window.ID)
	restored := w.note("restored")
	expectIDs(t, "the second window", w.open(atTime(restored)...), committedBy(w.entries(), restored))
}

func TestContinuousBackupsNeverEndangerTheDatabase(t *testing.T) {
	shop := journal{tag: "18", password: "first", backup: "continuous: true"}
	w := newJournalWorld(t, shop)
	window := w.awaitWindow()
	const limit = "SHOW max_slot_wal_keep_size"
	if w.sql(limit) == "-1" {
		t.Error("the slot can fill the disk")
	}

	w.sql("CREATE UNLOGGED TABLE cache ()")
	w.s3.Stop()
	w.note("in an outage")
	w.awaitStatus("continuous-failed", true)
	t.Log(w.Run(t.Context(), "status"))
	w.run(0, "stop", "shop", "--wait")
	w.run(0, "start", "shop", "--wait")
	w.expectCleanShutdowns()
	outage := w.note("after a stop")
	must(t, w.s3.Restart(t.Context()))
	w.awaitStatus("continuous-failed", false)
	w.expectOnlyWindow(window.ID, outage)

	w.s3.Stop()
	w.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'", "SELECT pg_reload_conf()")
	var lost time.Time
	w.eventually("the server gives up the slot", func() bool {
		lost = w.note("in a gap")
		return strings.HasSuffix(w.sql("SELECT pg_switch_wal()", "CHECKPOINT", "SELECT wal_status FROM pg_replication_slots"), "lost")
	})
	w.sql("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()")
	must(t, w.s3.Restart(t.Context()))
	w.awaitWindow(window.ID)
	w.awaitStatus("continuous-gap", true)
	t.Log(w.Run(t.Context(), "status"))
	t.Log(w.run(1, append([]string{"volume", "restore", "shop/data"}, atTime(lost)...)...))
	for _, at := range []time.Time{w.note("after a gap"), outage} {
		expectIDs(t, "the copy", w.open(atTime(at)...), committedBy(w.entries(), at))
	}

	shop.backup = "continuous: false"
	w.deploy(shop, 0)
	w.eventually("the slot and its limit are gone", func() bool { return w.sql("SELECT count(*) FROM pg_replication_slots", limit) == "0\n-1" })
	if windows := w.windows(); len(windows) != 2 || slices.ContainsFunc(windows, func(w listedWindow) bool { return w.Ending == "" }) {
		t.Errorf("the windows are %+v, want two that have ended", windows)
	}
	if output := w.run(0, append([]string{"volume", "restore", "shop/data"}, atTime(outage)...)...); !strings.Contains(output, ".cache") {
		t.Errorf("the restore does not name the unlogged table:\n%s", output)
	}
}
