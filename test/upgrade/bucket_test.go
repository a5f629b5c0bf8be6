//go:build upgrades

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

const backedUpOffsite = `x-files: &files
  image: %[1]s/postgres:debian
  entrypoint: [sleep, infinity]
  user: "0"
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 0s}}
services:
  db:
    image: %[1]s/postgres:debian
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: secret, POSTGRES_DB: notes}
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, retries: 100}
    deploy: {update_config: {monitor: 0s}}
    x-gitswarm: {backup: {type: postgres}}
  files:
    <<: *files
    volumes: ["files:/files"]
    x-gitswarm: {backup: {}}
  uploads:
    <<: *files
    volumes: ["uploads:/files"]
    x-gitswarm: {backup: {incremental: true}}
volumes: {data: {}, files: {}, uploads: {}}
`

// The release writes its state, a dump, an archive and an incremental backup to a bucket. Then its
// host is lost, and this build restores the site on an empty disk.
func TestBucketOfAReleaseRestoresTheSite(t *testing.T) {
	if _, err := exec.LookPath("restic"); err != nil {
		t.Skip("needs restic; run `make setup-data`")
	}
	for release := range strings.FieldsSeq(*releases) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			c := startHosts(t, release, 1)
			host := c.Hosts[0]
			c.run("init", "--advertise", host.Address)
			if c.level() < swarm.RecoveryLevel {
				t.Skip("the release has no backup targets")
			}
			flags := c.startBucket()
			c.run(append([]string{"backup-target", "add", "offsite", "s3://backups/site"}, flags...)...)
			flags = append(flags, "--key-file", c.file(c.run("backup-target", "key", "offsite")))
			c.deployNotes()
			c.inService("db", "psql -U app notes -c \"CREATE TABLE note AS SELECT 'db' AS text\"")
			c.inService("files", "echo files >/files/note")
			c.inService("uploads", "echo uploads >/files/note")
			c.run("backup", "--offsite") // before the volumes, which the restore must then find in the bucket
			c.backUp("notes/data", "notes/files", "notes/uploads")

			must(t, host.Wipe())
			c.install(filepath.Dir(shared.Bin))
			must(t, host.Boot())
			must(t, host.MountBinaries(t.Context()))
			must(t, host.StartDaemon(t.Context()))
			if c.level() != swarm.Level {
				t.Fatal("the host does not run this build")
			}
			c.run(append([]string{"restore", "s3://backups/site", "--wait-for-nodes", "0s"}, flags...)...)
			got := c.inService("db", "psql -At -U app notes -c 'SELECT text FROM note'") +
				" " + c.inService("files", "cat /files/note") + " " + c.inService("uploads", "cat /files/note")
			if want := "db files uploads"; got != want {
				t.Errorf("restored %q, want %q", got, want)
			}
			c.backUp("notes/uploads") // into the release's repository
			c.run("backup", "--offsite")
		})
	}
}

// level returns the data level of the first node's daemon.
func (c *cluster) level() int {
	var versions struct{ Daemon api.Version }
	must(c.t, json.Unmarshal([]byte(c.run("version", "-o", "json")), &versions))
	return versions.Daemon.Level
}

// startBucket starts an S3 server, and returns the flags with which the nodes reach it.
func (c *cluster) startBucket() []string {
	s3 := seaweed.StartForTest(c.t)
	address, stop, err := c.Forward(strings.TrimPrefix(s3.Endpoint, "http://"))
	must(c.t, err)
	c.t.Cleanup(stop)
	return []string{"--endpoint", "http://" + address, "--credentials-file", c.file(strings.Join(s3.Env(), "\n"))}
}

func (c *cluster) file(content string) string {
	path := filepath.Join(c.t.TempDir(), "file")
	must(c.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (c *cluster) deployNotes() {
	must(c.t, c.PushSoftware(c.t.Context(), "postgres"))
	repo, url, err := c.NewRepo("stacks")
	must(c.t, err)
	must(c.t, repo.Write(map[string]string{"notes/compose.yaml": fmt.Sprintf(backedUpOffsite, c.Registry)}))
	commit, err := repo.Push("add notes")
	must(c.t, err)
	c.run("source", "add", "--repo", url, "--branch", "main", "--yes")
	c.run("status", "--wait", "--revision", commit, "--timeout", "5m")
}
