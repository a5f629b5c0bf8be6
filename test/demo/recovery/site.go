package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// lateRow is written after the last backup, so only the old site has it.
const lateRow = "latecomer"

func (s *story) oldSite() []*lab.Host { return s.Cluster.Hosts[:narrator.Managers] }

// rehearse restores a trial copy next to the running cluster, with read-only credentials.
func (s *story) rehearse(ctx context.Context) error {
	s.Say("act 3: a rehearsal on a spare host, while production keeps running")
	expected, err := s.backUp(ctx)
	if err != nil {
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

// loseSite cuts the power of all nodes after a backup, and restores the cluster on an empty host.
func (s *story) loseSite(ctx context.Context) error {
	s.Say("act 4: after the next backup, the site, the git server and the registry go down")
	expected, err := s.backUp(ctx)
	if err != nil {
		return err
	}
	s.load.stop()
	images, err := runningImages(ctx, s.site[0])
	if err != nil {
		return err
	}
	if _, err := s.awaitWrite(ctx, s.site[0], lateRow); err != nil {
		return err
	}
	for _, h := range s.site {
		err = errors.Join(err, h.Crash())
	}
	_, gitErr := s.Cluster.BlockGit(true)
	_, registryErr := s.Cluster.BlockRegistry(true)
	if err := errors.Join(err, gitErr, registryErr); err != nil {
		return err
	}
	s.Mark("n1, n2, n3, the git server and the registry are down; only the bucket and its key are left")

	s.site = s.Cluster.Hosts[narrator.Machines-1:]
	host, began := s.site[0], time.Now()
	if err := s.runbook.run(ctx, s.dir, host, "gitswarm cluster restore", "gitswarm status"); err != nil {
		return err
	}
	certificate, err := s.awaitWrite(ctx, host, "last")
	if err != nil {
		return err
	}
	s.Mark("%s serves the application %.1f s after the command began", host.Name, time.Since(began).Seconds())
	if err := errors.Join(s.checkRestored(ctx, expected, certificate), s.checkImages(ctx, images)); err != nil {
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
		return errors.Join(err, errors.New("the old site's dump lacks the row that was written after the last backup"))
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

func (s *story) checkRestored(ctx context.Context, expected []row, certificate []byte) error {
	if err := expectRows(ctx, s.site[0], expected); err != nil {
		return err
	}
	password, err := lab.Typed(ctx)(s.site[0], "exec", "guests/db", "--", "cat", "/run/secrets/password")
	switch {
	case err != nil:
		return err
	case password != s.password:
		return errors.New("the secret has changed")
	case !bytes.Equal(certificate, s.certificate):
		return errors.New("a different certificate is served")
	}
	s.Mark("all %d rows from before the backup are there, with the same secret and the same certificate", len(expected))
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
