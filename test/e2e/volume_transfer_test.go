package e2e

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// ledger runs PostgreSQL on the volume that its argument declares.
func ledger(volume, was string) string {
	return `services:
  db:
    image: REGISTRY/postgres:debian
    environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: "not a secret in a test"}
    volumes: ["` + volume + `:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 1s, start_interval: 300ms, start_period: 60s}
    deploy: {update_config: {monitor: 1s}}
    x-gitswarm: {backup: {type: postgres}}
volumes:
  ` + volume + `: {` + was + "}\n"
}

var (
	rowID    = regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`)
	backupID = regexp.MustCompile(`\b\d{8}-\d{6}\S*`)
)

// insertRows writes to whichever of the databases runs. stop returns the acknowledged rows.
func insertRows(w *world, databases ...string) (stop func() []string) {
	const script = `for i in $(seq 20); do psql -qAt -U books -c 'INSERT INTO entry DEFAULT VALUES RETURNING id' || exit; done`
	ctx, cancel := context.WithCancel(w.t.Context())
	var writer sync.WaitGroup
	var rows []string
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; {
			output, exit := w.Run(w.t.Context(), "exec", databases[i%len(databases)], "--", "sh", "-c", script)
			rows = append(rows, rowID.FindAllString(output, -1)...)
			if exit != 0 {
				i++
			}
		}
	})
	stop = func() []string {
		cancel()
		writer.Wait()
		return rows
	}
	w.t.Cleanup(func() { stop() })
	return stop
}

// TestADatabaseKeepsItsRowsAndBackupsThroughTransfersAndAPrune follows the volumes guide: it moves a
// database to another stack and renames that stack, both under writes, and then undoes a restore
// and a prune.
func TestADatabaseKeepsItsRowsAndBackupsThroughTransfersAndAPrune(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	const idle = "services:\n  web: {image: \"REGISTRY/app:v1\", stop_grace_period: 1s, " + instant + "}\n"
	w := settled(t, map[string]string{"shop/compose.yaml": strings.Replace(ledger("pg", ""), "services:\n", idle, 1)})
	sql := func(stack, query string) string {
		t.Helper()
		return strings.TrimSpace(w.run(0, "exec", stack+"/db", "--", "psql", "-qAt", "-U", "books", "-c", query))
	}
	var backups []string
	backUp := func(volume string) {
		t.Helper()
		w.until(volume+" is backed up", func() bool { // the first scheduled backup may still run
			output, exit := w.Run(t.Context(), "volume", "backup", volume)
			if exit == 0 {
				backups = append(backups, backupID.FindString(output))
			}
			return exit == 0
		})
	}
	sql("shop", "CREATE TABLE entry (id uuid DEFAULT gen_random_uuid())")
	sql("shop", "INSERT INTO entry DEFAULT VALUES")
	backUp("shop/pg")
	stopWriting := insertRows(w, "shop/db", "db/db", "ledger/db")

	moved := ledger("main", "x-gitswarm: {was: shop/pg}")
	commit := w.push(map[string]string{"shop/compose.yaml": idle, "db/compose.yaml": moved})
	if _, exit := w.Run(t.Context(), "status", "--wait", "--revision", commit, "--timeout", "90s"); exit == 6 {
		w.run(0, "approve", w.planThatWaits(""))
	}
	w.wait(commit, 0)
	backUp("db/main")
	w.wait(w.push(map[string]string{"db/compose.yaml": "", "ledger/compose.yaml": "x-gitswarm: {was: db}\n" + moved}), 0)

	rows := stopWriting()
	if len(rows) == 0 {
		t.Fatal("no write was acknowledged")
	}
	hasEveryRow := func() {
		t.Helper()
		expect(t, "the table", sql("ledger", "SELECT id FROM entry"), rows...)
	}
	hasEveryRow()
	expect(t, "backups", w.run(0, "volume", "backups", "ledger/main"), backups...)

	w.run(0, "volume", "restore", "ledger/main", "--backup", backups[0])
	if got := sql("ledger", "SELECT count(*) FROM entry"); got != "1" {
		t.Errorf("the backup from stack shop has %s rows, want 1", got)
	}
	w.run(0, "volume", "undo", "ledger/main")
	hasEveryRow()

	w.push(map[string]string{"ledger/compose.yaml": ""})
	w.run(0, "approve", w.planThatWaits("owns volumes"))
	w.until("the volume is pruned", func() bool {
		output, _ := w.Run(t.Context(), "volume", "prune", "--yes")
		return strings.Contains(output, "gitswarm volume undo ledger/main")
	})
	w.run(0, "volume", "undo", "ledger/main")
	w.wait(w.push(map[string]string{"ledger/compose.yaml": ledger("main", "")}), 0)
	hasEveryRow()
}
