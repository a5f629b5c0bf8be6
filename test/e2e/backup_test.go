package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// The health check uses TCP because PostgreSQL does not accept TCP connections while it
// initializes.
const ledgerFile = `services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: "not a secret in a test"}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 1s, start_interval: 300ms, start_period: 30s}
    x-gitswarm:
      backup:
        command: pg_dump -U books books
        restore: psql -q -v ON_ERROR_STOP=1 -U books books
  notes:
    image: %[1]s/postgres:debian
    entrypoint: [sleep, 1d]
    init: true
    volumes: ["notes:/notes"]
    x-gitswarm: {backup: {}}
volumes:
  data:
  notes:
`

// TestLiveDatabaseBackupRestoresOnAnotherNode backs up PostgreSQL under write load and crashes its
// node. The restore must contain every row acknowledged before the backup.
func TestLiveDatabaseBackupRestoresOnAnotherNode(t *testing.T) {
	c := newSoftwareCluster(t)
	must(t, c.repo.Write(map[string]string{"ledger/compose.yaml": fmt.Sprintf(ledgerFile, c.Registry)}))
	commit, err := c.repo.Push("ledger: begin")
	must(t, err)
	leader := c.leader()
	c.on(leader, 0, "status", "--wait", "--revision", commit, "--timeout", "4m")
	sql := func(query string) string {
		return strings.TrimSpace(c.on(c.leader(), 0, "exec", "ledger/db", "--", "psql", "-qAt", "-U", "books", "-c", query))
	}
	sql("CREATE TABLE entry (id int PRIMARY KEY)")

	const write = `i=0; while psql -q -U books -c "INSERT INTO entry VALUES ($i)"; do i=$((i+1)); echo $i >/tmp/next && mv /tmp/next /tmp/acknowledged; done`
	_, err = leader.Spawn("writer", nil, c.Bin, "exec", "ledger/db", "--", "sh", "-c", write)
	must(t, err)
	acknowledged := func() int {
		output, exit := leader.Run(t.Context(), "exec", "ledger/db", "--", "cat", "/tmp/acknowledged")
		n, err := strconv.Atoi(strings.TrimSpace(output))
		if exit != 0 || err != nil {
			return 0
		}
		return n
	}
	c.until("rows are written", func() bool { return acknowledged() > 20 })

	c.until("the database has been healthy long enough for a backup", func() bool {
		before := acknowledged()
		output, exit := leader.Run(t.Context(), "volume", "backup", "ledger/data")
		t.Logf("%d rows were acknowledged before: %s", before, output)
		return exit == 0
	})
	backedUp := acknowledged()
	output := c.on(leader, 0, "volume", "backup", "ledger/data")
	volumeHost := c.runsOn("ledger/db")
	if strings.Contains(output, "is on "+volumeHost.Name) {
		t.Errorf("backup is stored on the same node as the volume: %s", output)
	}
	expect(t, "backup list", c.on(leader, 0, "volume", "backups", "ledger/data"), "ledger/data")

	c.checkFileRestore()
	must(t, volumeHost.Crash())
	c.until("its node is down", func() bool { return c.node(c.leader(), volumeHost).State == "down" })
	c.on(c.leader(), 0, "volume", "restore", "ledger/data")
	if now := c.runsOn("ledger/db"); now == volumeHost {
		t.Errorf("the database is still on %s", volumeHost.Name)
	}
	if n, err := strconv.Atoi(sql(fmt.Sprintf("SELECT count(*) FROM entry WHERE id < %d", backedUp))); err != nil || n != backedUp {
		t.Errorf("restored %d of %d rows (error %v)", n, backedUp, err)
	}

	sql("DROP TABLE entry")
	c.on(c.leader(), 0, "volume", "restore", "ledger/data")
	if n, err := strconv.Atoi(sql("SELECT count(*) FROM entry")); err != nil || n < backedUp {
		t.Errorf("got %d rows, want at least %d (error %v)", n, backedUp, err)
	}

	sql("INSERT INTO entry VALUES (-1)")
	for _, h := range c.Hosts {
		files, err := filepath.Glob(filepath.Join(h.Dir, "data", "backups", "ledger", "data", "*"))
		must(t, err)
		for _, file := range files {
			must(t, os.WriteFile(file, []byte("SELECT 1;"), 0o600))
		}
	}
	expect(t, "restore from a corrupt file", c.on(c.leader(), 1, "volume", "restore", "ledger/data"), "is corrupt")
	c.until("the database has its previous data", func() bool {
		output, exit := c.leader().Run(t.Context(), "exec", "ledger/db", "--", "psql", "-qAt", "-U", "books", "-c", "SELECT count(*) FROM entry WHERE id = -1")
		return exit == 0 && strings.TrimSpace(output) == "1"
	})
}

// checkFileRestore backs up and restores the volume of a service that has no backup command.
func (c *cluster) checkFileRestore() {
	c.t.Helper()
	shell := func(command string) string {
		c.t.Helper()
		return strings.TrimSpace(c.on(c.leader(), 0, "exec", "ledger/notes", "--", "sh", "-c", command))
	}
	isRunning := func() bool {
		_, exit := c.leader().Run(c.t.Context(), "exec", "ledger/notes", "--", "true")
		return exit == 0
	}
	shell("echo kept >/notes/text && chown 1234 /notes/text")
	c.on(c.leader(), 0, "volume", "backup", "ledger/notes")
	c.until("the service runs again", isRunning)
	shell("echo lost >/notes/text; echo new >/notes/more")
	c.on(c.leader(), 0, "volume", "restore", "ledger/notes")
	if output := shell("cat /notes/text; stat -c %u /notes/text; ls /notes | wc -l"); output != "kept\n1234\n1" {
		c.t.Errorf("restored volume contains %q", output)
	}
}
