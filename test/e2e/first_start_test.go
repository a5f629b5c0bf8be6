package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// The import stops halfway until the test creates /tmp/continue in the container.
const gatedImport = `sql() { psql -v ON_ERROR_STOP=1 -U postgres -c "$1"; }
sql 'CREATE TABLE item AS SELECT generate_series(1, 30) AS id'
touch /tmp/halfway
until [ -e /tmp/continue ]; do sleep 0.1; done
sql 'INSERT INTO item SELECT generate_series(31, 60)'
`

func (w *world) untilImportIsHalfway() {
	w.t.Helper()
	w.until("the import is halfway", func() bool {
		_, exit := w.Run(w.t.Context(), "exec", "shop/db", "--", "test", "-e", "/tmp/halfway")
		return exit == 0
	})
}

func (w *world) expectItems(want string) {
	w.t.Helper()
	got := w.run(0, "exec", "shop/db", "--", "psql", "-qAt", "-U", "postgres", "-c", "SELECT count(*) FROM item")
	if strings.TrimSpace(got) != want {
		w.t.Fatalf("the table has %s rows, want %s", strings.TrimSpace(got), want)
	}
}

// The temporary server passes the check, and the migration is not retried. The image has PostgreSQL 18's layout.
func TestMigrationWaitsForTheImportThroughADaemonRestart(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres18"))
	w := begin(t, map[string]string{"shop/init/import.sh": gatedImport, "shop/compose.yaml": `services:
  db:
    image: REGISTRY/postgres18:debian
    environment: {POSTGRES_PASSWORD: example}
    volumes: ["data:/var/lib/postgresql", "./init:/docker-entrypoint-initdb.d:ro"]
    healthcheck: {test: pg_isready, interval: 200ms, retries: 1}
    ` + instant + `
  migrate:
    image: REGISTRY/postgres18:debian
    environment: {PGPASSWORD: example}
    command: [psql, -h, db, -U, postgres, -c, "DELETE FROM item WHERE id > 50"]
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
volumes: {data: {}}
`})
	w.untilImportIsHalfway()
	w.kill()
	_, err := w.StartDaemon(t.Context())
	must(t, err)
	w.untilImportIsHalfway()
	expect(t, "the reason for the wait", w.run(0, "ps", "shop"), "is initializing its database")
	w.run(0, "exec", "shop/db", "--", "touch", "/tmp/continue")
	w.wait(w.first, 0)
	w.expectItems("50")
}

func TestInterruptedImportIsNoSuccessUntilItIsRepeatedOrAccepted(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	w := begin(t, map[string]string{"shop/init/import.sh": gatedImport + "[ ! -e /tmp/fail ]\n", "shop/compose.yaml": `services:
  db:
    image: REGISTRY/postgres:debian
    environment: {POSTGRES_PASSWORD: example}
    volumes: ["data:/var/lib/postgresql/data", "./init:/docker-entrypoint-initdb.d:ro"]
    deploy: {update_config: {monitor: 0s}, restart_policy: {delay: 100ms}}
volumes: {data: {}}
`})
	interrupt := func() (advice []string) {
		t.Helper()
		w.untilImportIsHalfway()
		w.run(0, "exec", "shop/db", "--", "touch", "/tmp/fail", "/tmp/continue")
		expect(t, "the outcome", w.wait(w.first, 2), "the first start of db.1 was cut short")
		output, _ := w.Run(t.Context(), "status")
		expect(t, "the stack's state", output, "degraded")
		for _, match := range regexp.MustCompile(`gitswarm ((?:stop|volume|start|restart) [^&\n]*)`).FindAllStringSubmatch(output, -1) {
			advice = append(advice, match[1])
		}
		if len(advice) != 4 {
			t.Fatalf("want one command to keep the data and three to start over:\n%s", output)
		}
		return advice
	}

	for _, command := range interrupt()[1:] {
		w.run(0, strings.Fields(command)...)
	}
	keep := interrupt()[0] // the import has started over
	w.run(0, strings.Fields(keep)...)
	w.run(0, "status", "--wait", "--timeout", "90s")
	w.until("the database accepts connections", func() bool {
		_, exit := w.Run(t.Context(), "exec", "shop/db", "--", "pg_isready")
		return exit == 0
	})
	w.expectItems("60")
}

func TestRestoreReplacesAnInterruptedImportAndNamesAFailingScript(t *testing.T) {
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	const script = gatedImport + "[ ! -e /tmp/fail ] || { echo 'the import has a typo' >&2; exit 3; }\n"
	w := begin(t, map[string]string{"shop/init/import.sh": script, "shop/compose.yaml": `services:
  db:
    image: REGISTRY/postgres:debian
    environment: {POSTGRES_PASSWORD: example}
    volumes: ["data:/var/lib/postgresql/data", "./init:/docker-entrypoint-initdb.d:ro"]
    deploy: {update_config: {monitor: 0s}, restart_policy: {delay: 100ms}}
    x-gitswarm: {backup: {type: postgres, verify: false}}
volumes: {data: {}}
`})
	finishImport := func(files ...string) {
		t.Helper()
		w.untilImportIsHalfway()
		w.run(0, append([]string{"exec", "shop/db", "--", "touch"}, files...)...)
	}
	restore := func(files ...string) string {
		t.Helper()
		result := make(chan string, 1)
		go func() {
			output, _ := w.Run(t.Context(), "volume", "restore", "shop/data")
			result <- output
		}()
		finishImport(files...)
		return <-result
	}
	finishImport("/tmp/continue")
	w.wait(w.first, 0)
	w.run(0, "volume", "backup", "shop/data")

	w.run(0, "stop", "shop", "--wait")
	w.run(0, "run", "--entrypoint", "sh", "shop/db", "--", "-c", "rm -r /var/lib/postgresql/data/*")
	w.run(0, "start", "shop")
	finishImport("/tmp/fail", "/tmp/continue")
	w.until("the data is reported as incomplete", func() bool {
		output, _ := w.Run(t.Context(), "status")
		return strings.Contains(output, "was cut short")
	})
	expect(t, "a backup", w.run(1, "volume", "backup", "shop/data"), "was cut short")

	expect(t, "the failed restore", restore("/tmp/fail", "/tmp/continue"), "exited 3", "the import has a typo")
	expect(t, "the second restore", restore("/tmp/continue"), "restored from backup")
	w.run(0, "status", "--wait", "--timeout", "90s")
	w.expectItems("60")
}
