// Package restic runs the restic program to keep incremental backups of a directory in an S3
// repository. It passes secrets in the environment, never as arguments. It has no retention policy.
package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// minMinor is the oldest supported version, 0.17. It is the first with a distinct exit code for a
// locked repository.
const minMinor = 17

const installHint = "install restic 0.17 or later from https://restic.net on every node that may run the service, or remove `incremental: true`"

// Exit codes of restic.
const (
	exitFailed       = 1
	exitIncomplete   = 3
	exitNoRepository = 10
	exitLocked       = 11
	exitNoKey        = 12
)

// ErrLocked means that another restic process holds a conflicting lock, or died holding it less
// than 30 minutes ago on another host.
var ErrLocked = errors.New("the restic repository is locked")

var errIncomplete = errors.New("restic could not read some files")

// host is recorded in every snapshot, so that restic finds the previous one after a volume has
// moved to another node.
const host = "gitswarm"

// tagPrefix marks the snapshots that this package made. The backup ID follows it.
const tagPrefix = "gitswarm-"

// Repository is a restic repository.
type Repository struct {
	URL      string
	Password string
	Access   swarm.BucketAccess
	Dir      string // for the cache, which is encrypted, and temporary files
}

// CheckInstalled verifies that a supported version of restic is on PATH.
func CheckInstalled(ctx context.Context) error {
	output, err := exec.CommandContext(ctx, "restic", "version").Output()
	if errors.Is(err, exec.ErrNotFound) {
		return errors.New("incremental backups need restic, which is not installed; " + installHint)
	}
	var major, minor int
	if err == nil {
		_, err = fmt.Sscanf(string(output), "restic %d.%d", &major, &minor)
	}
	if err != nil {
		return fmt.Errorf("run restic version: %w", err)
	}
	if major == 0 && minor < minMinor {
		return fmt.Errorf("restic 0.%d is too old for incremental backups; %s", minor, installHint)
	}
	return nil
}

// Init creates the repository.
func (r Repository) Init(ctx context.Context) error { return r.run(ctx, "", nil, "init") }

// Unlock removes the locks of processes that have died.
func (r Repository) Unlock(ctx context.Context) error { return r.run(ctx, "", nil, "unlock") }

// RepairIndex removes lost pack files from the index. restic otherwise takes their contents for
// stored, and every later snapshot would be incomplete too.
func (r Repository) RepairIndex(ctx context.Context) error {
	return r.run(ctx, "", nil, "repair", "index", "--quiet")
}

// Summary describes a new snapshot.
type Summary struct {
	Snapshot string `json:"snapshot_id"`
	Size     int64  `json:"total_bytes_processed"`
	Added    int64  `json:"data_added_packed"`
}

// Backup makes a snapshot of dir for the backup with the given ID. If some files are unreadable,
// it fails, and the incomplete snapshot remains until Prune.
func (r Repository) Backup(ctx context.Context, dir, id string) (Summary, error) {
	// The directory is saved as an entry of its parent, which preserves its own owner and mode.
	var output bytes.Buffer
	args := []string{"backup", "--json", "--quiet", "--no-scan", "--retry-lock=20s",
		"--host=" + host, "--group-by=host", "--tag=" + tagPrefix + id, "--", filepath.Base(dir)}
	err := r.run(ctx, filepath.Dir(dir), &output, args...)
	if errors.Is(err, errIncomplete) { // also reported once when lost data of the previous snapshot was stored again
		output.Reset()
		err = r.run(ctx, filepath.Dir(dir), &output, args...)
	}
	if err != nil {
		return Summary{}, err
	}
	var summary Summary
	for line := range bytes.Lines(output.Bytes()) {
		if json.Unmarshal(line, &summary) == nil && summary.Snapshot != "" {
			return summary, nil
		}
	}
	return Summary{}, errors.New("restic backup did not report a snapshot")
}

// Restore extracts a snapshot into the empty directory parent, verifies the files, and returns the
// path of the directory that was backed up. It writes nothing to the repository, not even a lock.
func (r Repository) Restore(ctx context.Context, snapshot, parent string) (string, error) {
	if err := r.run(ctx, "", nil, "restore", "--quiet", "--no-lock", "--sparse", "--verify", "--target="+parent, "--", snapshot); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(parent)
	if err != nil {
		return "", err
	}
	if len(entries) != 1 || !entries[0].IsDir() {
		return "", fmt.Errorf("snapshot %s does not contain a volume", snapshot)
	}
	return filepath.Join(parent, entries[0].Name()), nil
}

// Prune deletes the snapshots of backups whose IDs are not in keep, and then the data that no
// snapshot needs. Snapshots that users made themselves are kept.
func (r Repository) Prune(ctx context.Context, keep []string) error {
	var output bytes.Buffer
	if err := r.run(ctx, "", &output, "snapshots", "--json", "--no-lock", "--host="+host); err != nil {
		return err
	}
	var snapshots []struct {
		ID   string   `json:"id"`
		Tags []string `json:"tags"`
	}
	if err := json.Unmarshal(output.Bytes(), &snapshots); err != nil {
		return fmt.Errorf("parse restic's list of snapshots: %w", err)
	}
	var forget []string
	for _, snapshot := range snapshots {
		if id, ours := strings.CutPrefix(strings.Join(snapshot.Tags, ","), tagPrefix); ours && len(snapshot.Tags) == 1 && !slices.Contains(keep, id) {
			forget = append(forget, snapshot.ID)
		}
	}
	if len(forget) > 0 {
		if err := r.run(ctx, "", nil, append([]string{"forget", "--quiet"}, forget...)...); err != nil {
			return err
		}
	}
	return r.run(ctx, "", nil, "prune", "--quiet")
}

func (r Repository) run(ctx context.Context, dir string, stdout io.Writer, args ...string) error {
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(r.Dir, "tmp")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	var stderr tail
	cmd := exec.CommandContext(ctx, "restic", append([]string{"--cleanup-cache"}, args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, stdout, &stderr
	if cmd.Env, err = r.environment(temp); err != nil {
		return err
	}
	// SIGINT lets restic remove its lock. The kernel sends it when the parent thread exits.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 5*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	err = cmd.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err != nil && ctx.Err() != nil:
		return context.Cause(ctx)
	case !exited:
		return err
	case exit.ExitCode() == exitLocked:
		return ErrLocked
	case exit.ExitCode() == exitIncomplete:
		return fmt.Errorf("%w: %s", errIncomplete, stderr.summary())
	}
	return fmt.Errorf("restic %s: %w: %s", args[0], err, cmp.Or(stderr.summary(), "no error output"))
}

// environment returns restic's environment. Apart from proxy and CA settings, nothing is inherited,
// so restic cannot find other credentials.
func (r Repository) environment(temp string) ([]string, error) {
	env := []string{
		"RESTIC_REPOSITORY=" + r.URL, "RESTIC_PASSWORD=" + r.Password, "RESTIC_CACHE_DIR=" + filepath.Join(r.Dir, "cache"),
		"AWS_ACCESS_KEY_ID=" + r.Access.AccessKey, "AWS_SECRET_ACCESS_KEY=" + r.Access.SecretKey,
		"AWS_DEFAULT_REGION=" + r.Access.Bucket.Region, "TMPDIR=" + temp, "HOME=" + temp,
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(strings.ToUpper(variable), "="); strings.HasSuffix(name, "_PROXY") || strings.HasPrefix(name, "SSL_CERT_") {
			env = append(env, variable)
		}
	}
	if len(r.Access.Bucket.Authority) == 0 {
		return env, nil
	}
	file := filepath.Join(temp, "ca.pem")
	return append(env, "RESTIC_CACERT="+file), os.WriteFile(file, r.Access.Bucket.Authority, 0o600)
}

// tail keeps the end of restic's error output.
type tail struct{ data []byte }

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-4096):]
	return len(p), nil
}

// summary returns the last two messages, which usually are a specific error and the conclusion.
func (t *tail) summary() string {
	var messages []string
	for line := range strings.Lines(strings.ToValidUTF8(string(t.data), "")) {
		var record struct {
			Message string
			Error   struct{ Message string }
		}
		if json.Unmarshal([]byte(line), &record) == nil {
			line = record.Error.Message + record.Message
		}
		if line = strings.Join(strings.Fields(line), " "); line != "" {
			messages = append(messages, line)
		}
	}
	return strings.Join(messages[max(0, len(messages)-2):], "; ")
}
