package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// The application creates its table whenever it can, which would make the restore command fail. The
// restore command waits for the test, and tries to damage the service's other volume.
const shopWithMigrations = `services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: test, PGPASSWORD: test}
    volumes: ["data:/var/lib/postgresql/data", "logs:/logs"]
    healthcheck: {test: [CMD, pg_isready, -h, db, -U, shop], interval: 1s, start_interval: 300ms, start_period: 2m}
    x-gitswarm:
      backup:
        volume: data
        command: pg_dump -U shop shop
        restore: [sh, -c, "echo damaged >/logs/text; touch /tmp/waiting; until test -e /tmp/go; do sleep 0.2; done; psql -q -v ON_ERROR_STOP=1 -h db -U shop shop"]
  app:
    image: %[1]s/postgres:debian
    environment: {PGPASSWORD: test, PGCONNECT_TIMEOUT: 2}
    entrypoint: [sh, -c, "while sleep 0.5; do psql -q -h db -U shop -c 'CREATE TABLE IF NOT EXISTS orders (id int)'; done"]
    init: true
volumes: {data: {}, logs: {}}
`

func TestRestoreIsInvisibleUntilItIsVerified(t *testing.T) {
	c := newSoftwareCluster(t, "postgres")
	must(t, c.repo.Write(map[string]string{"store/compose.yaml": fmt.Sprintf(shopWithMigrations, c.Registry)}))
	commit, err := c.repo.Push("store: begin")
	must(t, err)
	leader := c.leader()
	c.on(leader, 0, "status", "store", "--wait", "--revision", commit, "--timeout", "4m")
	succeeds := func(args ...string) func() bool {
		return func() bool {
			_, exit := leader.Run(t.Context(), args...)
			return exit == 0
		}
	}
	shell := func(script string) string {
		return strings.TrimSpace(c.on(leader, 0, "exec", "store/db", "--", "sh", "-c", script))
	}
	c.until("the application has its table", succeeds("exec", "store/db", "--", "psql", "-U", "shop", "-c", "INSERT INTO orders VALUES (4711)"))
	c.until("there is a backup", succeeds("volume", "backup", "store/data"))
	shell("echo intact >/logs/text; psql -q -U shop -c 'DELETE FROM orders'")
	for _, h := range c.Hosts { // the leader and its followers
		expect(t, "download", c.on(h, 0, "volume", "backups", "download", "store/data", "-o", "-"), "4711")
	}
	expect(t, "dry run", c.on(leader, 0, "volume", "restore", "store/data", "--dry-run"), "would restore store/data", "newer: the current data")

	restored := make(chan string, 1)
	go func() {
		output, _ := leader.Run(t.Context(), "volume", "restore", "store/data")
		restored <- output
	}()
	c.until("the restore command runs", succeeds("exec", "store/db", "--", "test", "-e", "/tmp/waiting"))
	address := shell("while read ip name; do own=$ip; done </etc/hosts; echo $own") // the last line is the task's own
	if succeeds("exec", "store/app", "--", "pg_isready", "-t", "2", "-h", address)() {
		t.Errorf("a client reached the restore's task at %s", address)
	}
	shell("touch /tmp/go")
	expect(t, "restore", <-restored, "restored from backup")
	if got := shell("psql -qAt -U shop -c 'SELECT id FROM orders'; cat /logs/text"); got != "4711\nintact" {
		t.Errorf("got %q, want the restored row and the other volume intact", got)
	}
	c.until("the application can connect again", succeeds("exec", "store/app", "--", "pg_isready", "-h", "db"))
}
