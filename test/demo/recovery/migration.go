package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// harmfulMigration replaces the image and the command of the service migrate. It fails after its first statement.
const harmfulMigration = `postgres:debian
    command: [sh, -c, "PGPASSWORD=$$(cat $$PASSWORD_FILE) psql -h db -U guests -c 'DROP TABLE guests' -c 'ALTER TABLE visitors RENAME TO guests'"]
    restart: "no"`

var restoreAdvice = regexp.MustCompile(`volume restore guests/data --before [\w-]+`)

// undoMigration deploys a migration that drops the application's table, and runs the command that status suggests.
func (s *story) undoMigration(ctx context.Context) error {
	s.Say("act 6: on the new site, a migration drops the table and fails")
	host := s.site[0]
	_, err := s.awaitWindow(ctx)
	if err := errors.Join(err, s.unblock()); err != nil {
		return err
	}
	expected := s.load.acknowledged()[:1]
	for n := range 20 {
		next := row{name: fmt.Sprint("newcomer", n)}
		if _, err := s.awaitWrite(ctx, host, next.name); err != nil {
			return err
		}
		expected = append(expected, next)
	}
	if err := s.deployHarmfulMigration(ctx); err != nil {
		return err
	}
	if _, err := missing(ctx, host, expected); err == nil {
		return errors.New("the migration has not dropped the table")
	}
	var status string
	err = lab.Poll(ctx, stepTimeout, "status suggests a restore", func() bool {
		status, _ = host.Run(ctx, "status")
		return restoreAdvice.MatchString(status)
	})
	s.Say("%s$ gitswarm status", host.Name)
	for line := range strings.Lines(status) {
		s.Say("  %s", strings.TrimRight(line, "\n"))
	}
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err := s.Typed(ctx)(host, strings.Fields(restoreAdvice.FindString(status))...); err != nil {
		return err
	}
	took := time.Since(began)
	if _, err := s.awaitWrite(ctx, host, "relieved"); err != nil {
		return err
	}
	if err := expectRows(ctx, host, expected); err != nil {
		return err
	}
	s.Mark("one command brought the table back in %.1f s, with the rows written just before the commit", took.Seconds())
	return nil
}

// deployHarmfulMigration returns when the commit has been rolled back.
func (s *story) deployHarmfulMigration(ctx context.Context) error {
	file := fmt.Sprintf(composeFile, s.Cluster.Registry, domain, standbyInterval)
	file = strings.Replace(file, "guestbook:debian\n    command: migrate", harmfulMigration, 1)
	if err := s.Repo.Write(map[string]string{"guests/compose.yaml": file}); err != nil {
		return err
	}
	commit, err := s.Repo.Push("guests: replace the table")
	if err != nil {
		return err
	}
	if text, exit := s.site[0].Run(ctx, "status", "--wait", "--revision", commit, "--timeout", stepTimeout.String()); exit != 2 {
		return fmt.Errorf("the wait for the harmful commit exited with %d:\n%s", exit, text)
	}
	return nil
}
