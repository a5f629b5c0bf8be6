//go:build data

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// The table "production" holds the address of the running database. The verify command changes
// its copy, and fails if it can reach that address.
const drilledFile = `services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: "not a secret in a test"}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 1s, start_interval: 300ms, start_period: 60s}
    x-gitswarm:
      backup:
        type: postgres
        verify:
          command:
            - sh
            - -ec
            - |
              touch "$$PGDATA/written-by-drill"
              address=$$(psql -qAt -U books -c 'DELETE FROM production RETURNING address')
              if pg_isready -q -h "$$address"; then exit 1; fi
              echo "cannot reach $$address"
  cache:
    image: %[1]s/redis:debian
    command: [redis-server, --appendonly, "yes", --requirepass, hush]
    volumes: ["cache:/data"]
    x-gitswarm:
      backup: {type: redis, verify: {query: GET greeting}}
volumes:
  data:
  cache:
`

func TestDrillJudgesBackupsWithoutTouchingProduction(t *testing.T) {
	c := newSoftwareCluster(t)
	must(t, c.repo.Write(map[string]string{"ledger/compose.yaml": fmt.Sprintf(drilledFile, c.Registry)}))
	commit, err := c.repo.Push("ledger: begin")
	must(t, err)
	run := func(exit int, args ...string) string {
		t.Helper()
		return strings.TrimSpace(c.on(c.leader(), exit, args...))
	}
	sql := func(query string) string {
		return run(0, "exec", "ledger/db", "--", "psql", "-qAt", "-U", "books", "-c", query)
	}
	redis := func(args ...string) string {
		return run(0, append([]string{"exec", "ledger/cache", "--", "env", "REDISCLI_AUTH=hush", "redis-cli"}, args...)...)
	}
	onDisk := func(pattern string) (files []string) {
		for _, h := range c.Hosts {
			found, err := filepath.Glob(filepath.Join(h.Dir, "data", pattern))
			must(t, err)
			files = append(files, found...)
		}
		return files
	}
	run(0, "status", "--wait", "--revision", commit, "--timeout", "4m")
	started := sql("SELECT pg_postmaster_start_time()")

	// Nobody asks for the first backups or their drills. Both databases are still empty.
	must(t, lab.Poll(t.Context(), 5*time.Minute, "the first backups fail their drills", func() bool {
		events := run(0, "events")
		return strings.Contains(events, "ledger/data failed a restore drill") && strings.Contains(events, "ledger/cache failed a restore drill")
	}))
	expect(t, "backups", run(0, "volume", "backups"), `relation "production" does not exist`, "the query returned no rows")

	address := run(0, "exec", "ledger/db", "--", "busybox", "hostname", "-i")
	run(0, "exec", "ledger/cache", "--", "busybox", "nc", "-w", "5", address, "5432", "-e", "true") // other containers can reach it
	sql("CREATE TABLE production AS SELECT '" + address + "' AS address")
	redis("SET", "greeting", "hello")
	run(0, "volume", "backup", "ledger/data")
	run(0, "volume", "backup", "ledger/cache")
	expect(t, "drill", run(0, "volume", "backups", "verify", "ledger/cache"), "passed", "result: hello")
	expect(t, "drill", run(0, "volume", "backups", "verify", "ledger/data"), "passed", "cannot reach "+address)

	for _, file := range onDisk("backups/ledger/data/*") {
		must(t, os.Truncate(file, 1000))
	}
	expect(t, "drill of a truncated backup", run(1, "volume", "backups", "verify", "ledger/data"), "failed the restore drill")

	if got, want := sql("SELECT address, pg_postmaster_start_time() FROM production"), address+"|"+started; got != want {
		t.Errorf("production has %q, want %q", got, want)
	}
	run(0, "exec", "ledger/db", "--", "test", "!", "-e", "/var/lib/postgresql/data/written-by-drill")
	if copies := onDisk("volumes/.staged/*"); len(copies) > 0 || len(onDisk("volumes/ledger/data")) != 1 {
		t.Errorf("scratch copies %q remain, or the volume is not in %q", copies, "volumes/ledger/data")
	}

	redis("SET", "greeting", "overwritten")
	run(0, "volume", "restore", "ledger/cache")
	if got := redis("GET", "greeting"); got != "hello" {
		t.Errorf("restored cache has %q, want hello", got)
	}
}
