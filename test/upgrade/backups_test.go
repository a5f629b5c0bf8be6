//go:build upgrades

package upgrade

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
)

const backedUp = `services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: secret, POSTGRES_DB: notes}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, retries: 100}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm:
      backup: {command: pg_dump -U app notes, restore: psql -q -v ON_ERROR_STOP=1 -U app notes}
  files:
    image: %[1]s/postgres:debian
    entrypoint: [sleep, infinity]
    user: "0"
    stop_signal: SIGKILL
    volumes: ["files:/files"]
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm:
      backup: {}
volumes: {data: {}, files: {}}
`

// Backups must also keep working while only some nodes are upgraded.
func TestBackupsOfAReleaseRestoreAfterAnUpgrade(t *testing.T) {
	for release := range strings.FieldsSeq(*releases) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			c := newCluster(t, release, 1)
			if c.level() < store.BackupsLevel {
				t.Skip("the release has no volume backups")
			}
			must(t, c.PushSoftware(t.Context(), "postgres"))
			must(t, c.repo.Write(map[string]string{"notes/compose.yaml": fmt.Sprintf(backedUp, c.Registry)}))
			c.deployCanary()

			c.inService("db", "psql -U app notes -c \"CREATE TABLE note AS SELECT 'old' AS text\"")
			c.inService("files", "echo old >/files/note; truncate -s 20M /files/sparse")
			old := c.backUp("notes/data", "notes/files")

			c.install(filepath.Dir(shared.Bin))
			c.run("upgrade", "--node", "n1")
			c.inService("db", "psql -U app notes -c \"UPDATE note SET text = 'new'\"")
			c.inService("files", "echo new >/files/note")
			mixed := c.backUp("notes/data", "notes/files")
			c.run("upgrade")

			c.expectRestored(old, "old")
			c.expectRestored(mixed, "new")
		})
	}
}

// inService runs a shell command in a service of the stack "notes", as soon as that runs.
func (c *cluster) inService(service, line string) (output string) {
	c.t.Helper()
	c.eventually(line+" succeeds", func() error {
		var exit int
		if output, exit = c.Hosts[0].Run(c.t.Context(), "exec", "notes/"+service, "--", "sh", "-ec", line); exit != 0 {
			return fmt.Errorf("exit code %d: %s", exit, output)
		}
		return nil
	})
	return strings.TrimSpace(output)
}

// backUp backs up volumes and returns the backups' IDs by volume.
func (c *cluster) backUp(volumes ...string) map[string]string {
	c.t.Helper()
	ids := make(map[string]string)
	for _, volume := range volumes {
		c.eventually(volume+" is backed up", func() error { // a release refuses while the service starts
			if output, exit := c.Hosts[0].Run(c.t.Context(), "volume", "backup", volume); exit != 0 {
				return fmt.Errorf("exit code %d: %s", exit, output)
			}
			return nil
		})
		var backups []api.Backup
		must(c.t, json.Unmarshal([]byte(c.run("volume", "backups", volume, "-o", "json")), &backups))
		ids[volume] = backups[len(backups)-1].ID
	}
	return ids
}

func (c *cluster) expectRestored(backups map[string]string, want string) {
	c.t.Helper()
	for volume, id := range backups {
		c.run("volume", "restore", volume, "--backup", id)
	}
	row, file := c.inService("db", "psql -At -U app notes -c 'SELECT text FROM note'"), c.inService("files", "cat /files/note")
	if row != want || file != want {
		c.t.Errorf("after restoring %v, the row is %q and the file %q; want %q", backups, row, file, want)
	}
}
