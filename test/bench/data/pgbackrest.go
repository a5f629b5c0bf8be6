package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// pgBackRest is a second database with the same programs and history as the service's. It runs on the machine
// itself, and pgBackRest backs it up to the same S3 server.
type pgBackRest struct {
	site *site
	dir  string
	env  []string
	at   time.Time // of its history
}

const startPostgres = `pg_ctl start --silent --timeout 3600 --log postgres.log`

const initPostgres = `initdb --no-sync --auth=trust
cat >>data/postgresql.conf <<END
listen_addresses = ''
unix_socket_directories = '$PWD'
archive_mode = on
archive_command = 'pgbackrest archive-push %p'
END
` + startPostgres + `; pgbackrest stanza-create`

// newPgBackRest fills the database, takes a full backup, adds the history and stops the server.
func (b *bench) newPgBackRest(ctx context.Context, s *site, to bucket) (_ *pgBackRest, err error) {
	note("filling the database of pgBackRest")
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	if _, err := exec.LookPath("pgbackrest"); err != nil || len(programs) == 0 {
		return nil, errors.New("PostgreSQL or pgBackRest is not installed; run `scripts/setup --databases`")
	}
	p := &pgBackRest{site: s}
	if p.dir, err = os.MkdirTemp("", "pgbackrest-"); err != nil { // only root can enter the lab's directory
		return nil, err
	}
	p.env = []string{"PATH=" + programs[len(programs)-1] + ":/usr/bin", "LANG=C.UTF-8", "PGHOST=" + p.dir, "PGDATA=" + p.dir + "/data"}
	for option, value := range map[string]any{
		"CONFIG": "/dev/null", "STANZA": "bench", "PG1_PATH": p.dir + "/data", "PG1_SOCKET_PATH": p.dir,
		"LOCK_PATH": p.dir, "SPOOL_PATH": p.dir, "LOG_LEVEL_FILE": "off", "START_FAST": "y",
		"PROCESS_MAX": runtime.NumCPU(), "COMPRESS_TYPE": "zst", "REPO1_BUNDLE": "y", "REPO1_RETENTION_FULL": 1,
		"REPO1_CIPHER_TYPE": "aes-256-cbc", "REPO1_CIPHER_PASS": "bench",
		"REPO1_TYPE": "s3", "REPO1_PATH": "/pgbackrest", "REPO1_S3_ENDPOINT": to.address, "REPO1_STORAGE_VERIFY_TLS": "n",
		"REPO1_S3_BUCKET": seaweed.Bucket, "REPO1_S3_REGION": "us-east-1", "REPO1_S3_URI_STYLE": "path",
		"REPO1_S3_KEY": seaweed.AccessKey, "REPO1_S3_KEY_SECRET": seaweed.SecretKey,
	} {
		p.env = append(p.env, fmt.Sprintf("PGBACKREST_%s=%v", option, value))
	}
	err = exec.CommandContext(ctx, "chown", "postgres:", p.dir).Run()
	if err == nil {
		_, err = p.run(ctx, initPostgres+"; "+b.fill()+"; pgbackrest backup --type=full")
	}
	if err == nil {
		p.at, err = pointOf(p.run(ctx, b.history()))
	}
	if err == nil { // check waits until the log is archived
		_, err = p.run(ctx, "pgbackrest check --archive-timeout=3600; pg_ctl stop; rm -r data")
	}
	if err != nil {
		p.remove()
		return nil, err
	}
	return p, nil
}

// run runs a shell line as the user postgres, in the network of the site.
func (p *pgBackRest) run(ctx context.Context, line string) (string, error) {
	cmd := exec.CommandContext(ctx, "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "sh", "-ec", line)
	cmd.Dir, cmd.Env, cmd.WaitDelay = p.dir, p.env, time.Second
	var output []byte
	err := p.site.Within(func() (err error) {
		output, err = cmd.CombinedOutput()
		return err
	})
	if err != nil {
		return "", fmt.Errorf("run %q: %w\n%s", line, err, output)
	}
	return string(output), nil
}

// restore returns how long it takes until the recovered server accepts writes, and a check has passed.
func (p *pgBackRest) restore(ctx context.Context, check string) (time.Duration, error) {
	const line = `pgbackrest restore --type=time --target='%s' --target-action=promote --archive-mode=off; ` + startPostgres + `
		until [ "$(psql -Atc 'select pg_is_in_recovery()')" = f ]; do pg_ctl status >/dev/null; sleep 0.1; done; %s`
	syscall.Sync()
	began := time.Now()
	_, err := p.run(ctx, fmt.Sprintf(line, p.at.Format("2006-01-02 15:04:05.000000-07"), check))
	took := time.Since(began)
	if err == nil {
		_, err = p.run(ctx, "pg_ctl stop --mode immediate; rm -r data")
	}
	return took, err
}

func (p *pgBackRest) remove() {
	_, _ = p.run(context.Background(), "pg_ctl stop --mode immediate") // it runs only after a failure
	_ = os.RemoveAll(p.dir)
}
