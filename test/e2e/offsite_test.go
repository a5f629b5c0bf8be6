//go:build data

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/api"
)

const offsiteStack = `x-database: &database
  image: REGISTRY/postgres:debian
  environment: {POSTGRES_USER: books, POSTGRES_PASSWORD: password}
  healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, books], interval: 1s, start_interval: 300ms, start_period: 2m}
x-files: &files
  image: REGISTRY/postgres:debian
  entrypoint: [sleep, 1d]
  init: true
services:
  db:
    <<: *database
    volumes: ["data:/var/lib/postgresql/data"]
    x-gitswarm: {backup: {type: postgres, continuous: false}}
  empty:
    <<: *database
    ports: ["%d:5432"]
    x-gitswarm: {backup: false}
  notes:
    <<: *files
    volumes: ["notes:/files"]
    x-gitswarm: {backup: {schedule: "@yearly"}}
  uploads:
    <<: *files
    volumes: ["uploads:/files"]
    x-gitswarm: {backup: {schedule: "@yearly", incremental: true}}
  broken:
    <<: *files
    volumes: ["broken:/files"]
    x-gitswarm: {backup: {command: [sh, -c, "head -c 10M /dev/urandom; echo lost connection >&2; exit 4"], restore: [cat]}}
volumes: {broken: {}, data: {}, notes: {}, uploads: {}}
`

// offsiteWorld is a daemon with a backup target on a real S3 server.
type offsiteWorld struct {
	*world
	s3   *seaweed.Server
	dir  string // holds backup.key and downloaded objects
	port int    // of the empty database
}

// TestOffsiteBackupsRestoreWithAndWithoutGitswarm makes a dump, an archive and an incremental
// backup. It reads each with the commands from the manual, and restores each after the cluster has
// forgotten the target. It also makes a backup while the S3 server is down.
func TestOffsiteBackupsRestoreWithAndWithoutGitswarm(t *testing.T) {
	for _, program := range []string{"weed", "restic", "age", "zstd", "psql"} {
		privileges.Require(t, privileges.Programs(program))
	}
	port, err := lab.FreePort()
	must(t, err)
	must(t, shared.PushSoftware(t.Context(), "postgres"))
	w := &offsiteWorld{world: begin(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(offsiteStack, port)}), dir: t.TempDir(), port: port}
	w.s3 = seaweed.StartForTest(t)
	key := regexp.MustCompile(`AGE-SECRET-KEY-1\w+`).FindString(w.addTarget(0))
	must(t, os.WriteFile(filepath.Join(w.dir, "backup.key"), []byte(key+"\n"), 0o600))
	w.run(0, "status", "--wait", "--revision", w.first, "--timeout", "4m")

	w.in("db", `psql -q -U books -c "CREATE TABLE entry AS SELECT generate_series(1, 1000) AS id"`)
	for _, service := range []string{"notes", "uploads"} {
		w.in(service, "echo kept >/files/text && chown 1234 /files/text")
	}
	w.until("the database is backed up", func() bool {
		_, exit := w.Run(t.Context(), "volume", "backup", "shop/data")
		return exit == 0
	})
	w.backUp("shop/uploads")
	w.backUp("shop/notes")
	w.checkManual()
	expect(t, "a dump that fails half way", w.run(1, "volume", "backup", "shop/broken"), "exited with 4: lost connection")
	if keys, err := w.s3.Keys(t.Context(), seaweed.Bucket, "production/volumes/shop/broken/"); err != nil || len(keys) > 0 {
		t.Errorf("the failed dump left %v (error %v)", keys, err)
	}

	w.s3.Stop()
	w.in("notes", "echo outage >/files/text")
	w.backUp("shop/notes")
	expect(t, "targets during the outage", w.run(0, "backup-target", "ls"), "1 backup not uploaded yet", "connection refused")
	must(t, w.s3.Restart(t.Context()))
	w.until("the backup is uploaded", func() bool { return !strings.Contains(w.run(0, "backup-target", "ls"), "not uploaded") })

	w.run(0, "backup-target", "rm", "offsite", "--force")
	expect(t, "add without the key", w.addTarget(1), "different key", "--key-file")
	expect(t, "add with the key", w.addTarget(0, "--key-file", filepath.Join(w.dir, "backup.key")), "Volume backups found")
	w.checkRestores()
	if output := w.run(0, "events") + w.run(0, "backup-target", "ls", "-o", "json"); strings.Contains(output, key) || strings.Contains(output, seaweed.SecretKey) {
		t.Errorf("a secret is shown:\n%s", output)
	}
}

func (w *offsiteWorld) addTarget(want int, flags ...string) string {
	w.t.Helper()
	args := []string{"backup-target", "add", "offsite", "s3://" + seaweed.Bucket + "/production", "--endpoint", w.s3.Endpoint, "--credentials-file", "-"}
	output, exit := w.RunWith(w.t.Context(), strings.NewReader(strings.Join(w.s3.Env(), "\n")), append(args, flags...)...)
	if exit != want {
		w.t.Fatalf("backup-target add: exit %d, want %d\n%s", exit, want, output)
	}
	return output
}

// in runs a script in a service of the stack, once that is running.
func (w *offsiteWorld) in(service, script string) string {
	w.t.Helper()
	w.until(service+" is running", func() bool { return len(w.healthy("shop/"+service)) == 1 })
	return strings.TrimSpace(w.run(0, "exec", "shop/"+service, "--", "sh", "-c", script))
}

func (w *offsiteWorld) backUp(volume string) {
	w.t.Helper()
	w.t.Log(w.run(0, "volume", "backup", volume))
}

// checkManual runs the code blocks of the section "Read a backup without gitswarm".
func (w *offsiteWorld) checkManual() {
	t := w.t
	for volume, suffix := range map[string]string{"data": ".sql.zst.age", "notes": ".tar.zst.age"} {
		var backups []api.Backup
		must(t, json.Unmarshal([]byte(w.run(0, "volume", "backups", "shop/"+volume, "-o", "json")), &backups))
		w.download(volume+"/"+backups[len(backups)-1].ID+suffix, "20261221-031500"+suffix)
	}
	w.download("uploads/restic-password.age", "restic-password.age")

	text, err := os.ReadFile(page("guides/volume-backups.md"))
	must(t, err)
	_, section, _ := strings.Cut(string(text), "## Read a backup without gitswarm")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		w.shell(strings.ReplaceAll(block[1], "https://s3.example.org", w.s3.Endpoint))
	}
	got := w.shell(`psql -At books -c "SELECT sum(id) FROM entry"; for f in $(find restored snapshot -name text); do cat $f; stat -c %u $f; done`)
	if want := "500500\nkept\n1234\nkept\n1234\n"; got != want {
		t.Errorf("the manual's commands restored %q, want %q", got, want)
	}
}

func (w *offsiteWorld) download(key, name string) {
	w.t.Helper()
	data, err := w.s3.Get(w.t.Context(), seaweed.Bucket, "production/volumes/shop/"+key)
	must(w.t, err)
	must(w.t, os.WriteFile(filepath.Join(w.dir, name), data, 0o600))
}

func (w *offsiteWorld) shell(script string) string {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir = w.dir
	cmd.Env = append(w.s3.Env(), "PATH="+os.Getenv("PATH"), "HOME="+w.dir,
		"PGHOST=127.0.0.1", fmt.Sprint("PGPORT=", w.port), "PGUSER=books", "PGPASSWORD=password")
	output, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return string(output)
}

func (w *offsiteWorld) checkRestores() {
	w.in("db", `psql -q -U books -c "DROP TABLE entry"`)
	w.run(0, "volume", "restore", "shop/data")
	if got := w.in("db", `psql -At -U books -c "SELECT sum(id) FROM entry"`); got != "500500" {
		w.t.Errorf("the restored rows add up to %s", got)
	}
	for service, want := range map[string]string{"notes": "outage\n1234\ntext", "uploads": "kept\n1234\ntext"} {
		w.in(service, "rm /files/text; touch /files/new")
		w.run(0, "volume", "restore", "shop/"+service)
		if got := w.in(service, "cat /files/text; stat -c %u /files/text; ls /files"); got != want {
			w.t.Errorf("restored volume %s contains %q, want %q", service, got, want)
		}
	}
}
