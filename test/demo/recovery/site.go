package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// lateRow is written just before the site goes down, so the bucket is unlikely to have it.
const lateRow = "latecomer"

func (s *story) oldSite() []*lab.Host { return s.Cluster.Hosts[:narrator.Managers] }

// rehearse restores a trial copy next to the running cluster, with read-only credentials.
func (s *story) rehearse(ctx context.Context) error {
	s.Say("act 3: a rehearsal on a spare host, while production keeps running")
	expected, err := s.backUp(ctx)
	if err != nil {
		return err
	}
	if _, err := s.awaitWindow(ctx); err != nil {
		return err
	}
	if err := s.awaitStateBackup(ctx); err != nil {
		return err
	}
	spare, dir := s.Cluster.Hosts[narrator.Managers], s.file("rehearsal")
	credentials := fmt.Sprintf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", seaweed.ReaderAccessKey, seaweed.SecretKey)
	err = errors.Join(
		os.Mkdir(dir, 0o700),
		os.Link(s.file("backup.key"), filepath.Join(dir, "backup.key")),
		os.WriteFile(filepath.Join(dir, "s3.env"), []byte(credentials), 0o600),
	)
	if err != nil {
		return err
	}
	if err := s.runbook.run(ctx, dir, spare, "gitswarm cluster restore", "gitswarm status"); err != nil {
		return err
	}
	if err := expectRows(ctx, spare, expected); err != nil {
		return err
	}
	if err := s.runbook.run(ctx, dir, spare, "gitswarm leave"); err != nil {
		return err
	}
	if left, err := filepath.Glob(filepath.Join(spare.Dir, "data", "volumes", "guests", "*")); err != nil || len(left) > 0 {
		return errors.Join(err, fmt.Errorf("the rehearsal left volumes behind: %q", left))
	}
	s.Mark("a rehearsal on %s had all %d rows, and was deleted", spare.Name, len(expected))
	return nil
}

// loseSite cuts the power of all nodes under writes, and restores the cluster on an empty host.
func (s *story) loseSite(ctx context.Context) error {
	s.Say("act 4: while the client writes, the site, the git server and the registry go down")
	images, err := runningImages(ctx, s.site[0])
	if err != nil {
		return err
	}
	if err := sleep.For(ctx, maxSiteLoss+mathrand.N(maxSiteLoss/2)); err != nil { // so that no dump is recent enough
		return err
	}
	uploaded, err := s.awaitWindow(ctx)
	if err != nil {
		return err
	}
	if _, err := s.awaitWrite(ctx, s.site[0], lateRow); err != nil {
		return err
	}
	for _, h := range s.site {
		err = errors.Join(err, h.Crash())
	}
	s.load.stop()
	unblockGit, gitErr := s.Cluster.BlockGit(true)
	unblockRegistry, registryErr := s.Cluster.BlockRegistry(true)
	if err := errors.Join(err, gitErr, registryErr); err != nil {
		return err
	}
	s.unblock = func() error { return errors.Join(unblockGit(), unblockRegistry()) }
	s.Mark("n1, n2, n3, the git server and the registry are down; only the bucket and its key are left")

	s.site = s.Cluster.Hosts[narrator.Machines-1:]
	host, began := s.site[0], time.Now()
	s.switched = began
	if err := s.runbook.run(ctx, s.dir, host, "gitswarm cluster restore", "gitswarm status"); err != nil {
		return err
	}
	certificate, err := s.awaitWrite(ctx, host, "last")
	if err != nil {
		return err
	}
	s.Mark("%s serves the application %.1f s after the command began", host.Name, time.Since(began).Seconds())
	if err := errors.Join(s.checkLoss(ctx, uploaded), s.checkSecrets(ctx, certificate), s.checkImages(ctx, images)); err != nil {
		return err
	}
	return s.runbook.run(ctx, s.dir, host, "gitswarm node rm", "gitswarm node join-token manager", "gitswarm cluster backup --offsite")
}

// retireOldSite powers the old nodes on again, saves the row that the restore lost, and removes
// their cluster.
func (s *story) retireOldSite(ctx context.Context) error {
	s.Say("act 5: the old site returns")
	for _, h := range s.oldSite() {
		if err := h.Boot(); err != nil {
			return err
		}
		if err := h.StartDaemon(ctx); err != nil {
			return err
		}
	}
	old := s.oldSite()[0]
	var status string
	err := lab.Poll(ctx, stepTimeout, "the old site is superseded and its stack is healthy", func() bool {
		status, _ = old.Run(ctx, "status")
		_, err := s.visitor.write(ctx, old, "returned")
		return err == nil && strings.Contains(status, "superseded") && strings.Contains(status, "1/1 stacks healthy")
	})
	if err != nil {
		return fmt.Errorf("%w:\n%s", err, status)
	}
	if err := s.runbook.run(ctx, s.dir, old, "gitswarm status", "gitswarm volume backup ", "gitswarm backup download"); err != nil {
		return err
	}
	if dump, err := os.ReadFile(s.file("shop.sql")); err != nil || !bytes.Contains(dump, []byte(lateRow)) {
		return errors.Join(err, errors.New("the old site's dump lacks the row that was written last"))
	}
	if _, err := s.runbook.next(ctx, s.dir, "gitswarm leave", s.oldSite()...); err != nil {
		return err
	}
	if _, err := s.awaitWrite(ctx, s.site[0], "afterwards"); err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(s.site[0], "backup", "--offsite"); err != nil {
		return err
	}
	s.Mark("the old site knew that it was superseded, and its last writes were saved; %s still serves and owns the bucket", s.site[0].Name)
	return s.runbook.checkAllRun()
}

// backUp backs up the database under load, and returns the rows that the backup must contain.
func (s *story) backUp(ctx context.Context) ([]row, error) {
	var written []row
	var text string
	err := lab.Poll(ctx, stepTimeout, "the database is backed up", func() bool {
		var exit int
		written = s.load.acknowledged()
		text, exit = s.site[0].Run(ctx, "volume", "backup", "guests/data")
		return exit == 0
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, text)
	}
	s.Say("%s$ gitswarm volume backup guests/data", s.site[0].Name)
	s.Say("  %s", strings.TrimSpace(text))
	return slices.DeleteFunc(written, func(r row) bool { return slices.Contains(s.lost, r) }), nil
}

// awaitStateBackup waits for an automatic backup of the cluster's state that has the deployed stack.
func (s *story) awaitStateBackup(ctx context.Context) error {
	deployed := s.load.acknowledged()[0].sent
	err := lab.Poll(ctx, stepTimeout, "the cluster's state is backed up", func() bool {
		text, _ := s.site[0].Run(ctx, "backup-target", "ls", "-o", "json")
		var targets []struct{ StateBackup time.Time }
		return json.Unmarshal([]byte(text), &targets) == nil && len(targets) == 1 && targets[0].StateBackup.After(deployed)
	})
	if err == nil {
		_, err = s.Typed(ctx)(s.site[0], "backup-target", "ls")
	}
	return err
}

func expectRows(ctx context.Context, h *lab.Host, expected []row) error {
	lost, err := missing(ctx, h, expected)
	if err == nil && (len(lost) > 0 || len(expected) == 0) {
		err = fmt.Errorf("%d of the %d rows from before the backup are missing on %s", len(lost), len(expected), h.Name)
	}
	return err
}

// awaitWindow waits until the database's current data has a recovery window. It returns the time up to which the
// cluster knows that to be uploaded.
func (s *story) awaitWindow(ctx context.Context) (until time.Time, err error) {
	err = lab.Poll(ctx, stepTimeout, "the database has a recovery window", func() bool {
		text, _ := s.site[0].Run(ctx, "backup", "ls", "guests/data", "-o", "json")
		var backups []struct {
			Window struct {
				Ending string
				Until  time.Time
			}
		}
		if json.Unmarshal([]byte(text), &backups) != nil {
			return false
		}
		for _, b := range backups {
			if b.Window.Ending == "" && b.Window.Until.After(s.switched) {
				until = b.Window.Until
			}
		}
		return !until.IsZero()
	})
	return until, err
}

// checkLoss checks that the restored site lacks only the last writes.
func (s *story) checkLoss(ctx context.Context, uploaded time.Time) error {
	written := slices.DeleteFunc(s.load.acknowledged(), func(r row) bool { return slices.Contains(s.lost, r) })
	lost, err := missing(ctx, s.site[0], written)
	if err != nil {
		return err
	}
	var loss time.Duration
	if len(lost) > 0 {
		loss = written[len(written)-1].acknowledged.Sub(lost[0].acknowledged)
	}
	s.Mark("%d of %d acknowledged rows were lost, from the last %.1f s (limit: %s)", len(lost), len(written), loss.Seconds(), maxSiteLoss)
	switch {
	case s.timed && loss > maxSiteLoss:
		return errors.New("the site's loss exceeded its limit")
	case len(lost) > 0 && lost[0].acknowledged.Before(uploaded):
		return errors.New("a row from within the recovery window is missing")
	case !slices.Equal(lost, written[len(written)-len(lost):]):
		return errors.New("a row is missing although a later one is there")
	}
	return nil
}

func (s *story) checkSecrets(ctx context.Context, certificate []byte) error {
	password, err := lab.Typed(ctx)(s.site[0], "exec", "guests/db", "--", "cat", "/run/secrets/password")
	switch {
	case err != nil:
		return err
	case password != s.password:
		return errors.New("the secret has changed")
	case !bytes.Equal(certificate, s.certificate):
		return errors.New("a different certificate is served")
	}
	s.Mark("the application has the same secret and the same certificate")
	return nil
}

// images describes what the application runs.
type images struct {
	digests map[string]string // by service
	buildID string            // read from a container; differs in each build
}

func runningImages(ctx context.Context, h *lab.Host) (images, error) {
	text, err := lab.Typed(ctx)(h, "status", "-o", "json")
	if err != nil {
		return images{}, err
	}
	var status struct {
		Stacks []struct {
			Services []struct{ ID, Manifest string }
		}
	}
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		return images{}, fmt.Errorf("read the status: %w", err)
	}
	found := images{digests: make(map[string]string)}
	for _, stack := range status.Stacks {
		for _, service := range stack.Services {
			found.digests[service.ID] = service.Manifest
		}
	}
	if found.digests["guests/web"] == "" || found.digests["guests/db"] == "" {
		return found, fmt.Errorf("the status lacks a digest: %v", found.digests)
	}
	found.buildID, err = lab.Typed(ctx)(h, "exec", "guests/web.1", "--", "cat", "/build-id")
	return found, err
}

func (s *story) checkImages(ctx context.Context, before images) error {
	after, err := runningImages(ctx, s.site[0])
	if err != nil {
		return err
	}
	if !maps.Equal(after.digests, before.digests) || after.buildID != before.buildID {
		return fmt.Errorf("the restored cluster runs %v, want %v", after, before)
	}
	s.Mark("web runs the image that was built:  %.19s before, %.19s now", before.digests["guests/web"], after.digests["guests/web"])
	s.Mark("db runs the image that was pulled: %.19s before, %.19s now", before.digests["guests/db"], after.digests["guests/db"])
	return nil
}
