package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/gitswarm/gitswarm/internal/control"
)

const previewsWithData = `commit_status: {forge: gitea, reasons: true}
pull_requests: {comment: true, preview: true}
previews: {host: "{name}.{host}", data: production}
`

// Patterns for the parts of a comment. Their groups are figures.
const (
	duration        = `((?:under )?[\d.]+ (?:s|min))`
	seeded          = `Data:.*/data. \(([\d.]+[MG]iB), masked\)`
	migrated        = `The migration succeeded:.*web\.pre_start\[0\]. took ` + duration
	migrationFailed = `The migration failed:.*web\.pre_start\[0\]. failed`
	rewritten       = `\*\*rewritten`
	ordersRewritten = `store_order.*reads and writes for ` + duration + `.*` + rewritten
	rollbackWorks   = `(?s)A rollback would work.*/web. passed its health check, and responded to .GET /.`
	rollbackFails   = `(?s)A rollback would not work.*/web. returned server errors for .GET /.`
	quotesARow      = `@\w+\.example|is duplicated|Duplicate entry`
)

// A rehearsal is a pull request with a migration, and what the forge must show for it.
type rehearsal struct {
	database  database
	migration migration
	state     string   // of the commit status
	want, not []string // patterns for the comment
	status    string   // pattern for the status's description
}

var rehearsals = []rehearsal{
	{postgres, addColumn, "success", []string{migrated, rollbackWorks}, []string{rewritten}, "deployed$"},
	{postgres, uniqueIndex, "failure", []string{migrationFailed}, []string{"rollback would"}, "the migration failed"},
	{postgres, widenColumn, "success", []string{migrated, ordersRewritten, rollbackWorks}, nil, "deployed$"},
	{postgres, dropColumn, "failure", []string{migrated, rollbackFails}, []string{rewritten}, "a rollback would not work"},
	{mariadb, addColumn, "success", []string{migrated, rollbackWorks}, nil, "deployed$"},
	{mariadb, uniqueIndex, "failure", []string{migrationFailed}, []string{"rollback would"}, "the migration failed"},
}

func (s *stage) pushDjango(ctx context.Context) error {
	s.Say("building images of Django, PostgreSQL and MariaDB from Debian's packages")
	return s.Lab.PushSoftware(ctx, "gunicorn", "postgres", "mariadb")
}

// sizeOf returns the megabytes that a database holds in production.
func sizeOf(d database) int {
	if d == mariadb {
		return min(*megabytes, 20)
	}
	return *megabytes
}

// rehearseMigrations opens a pull request for each rehearsal, while production keeps running.
func (s *stage) rehearseMigrations(ctx context.Context) error {
	s.timeout = 5*time.Minute + time.Duration(*megabytes)*time.Second
	if err := s.openStores(ctx); err != nil {
		return err
	}
	before, err := s.productionTasks(ctx)
	if err != nil {
		return err
	}
	for i, r := range rehearsals {
		s.Say("act %d: %q, on %s", i+2, r.migration.title, r.database.Type)
		if err := s.rehearse(ctx, r); err != nil {
			return err
		}
	}
	if after, err := s.productionTasks(ctx); err != nil || !slices.Equal(before, after) {
		return errors.Join(err, fmt.Errorf("production had the tasks %v, and now has %v", before, after))
	}
	s.Mark("production still runs the same %d containers", len(before))
	return errors.Join(s.waitForAddresses(ctx, postgres.host(), "", realDomain), s.waitForAddresses(ctx, mariadb.host(), "", realDomain))
}

// openStores deploys the application on both databases, fills and backs them up, and releases their masked data.
func (s *stage) openStores(ctx context.Context) (err error) {
	s.Say("act 1: a Django application runs on PostgreSQL, and a second instance on MariaDB")
	databases := []database{postgres, mariadb}
	for _, d := range databases {
		files, err := d.files()
		if err := errors.Join(err, s.repo.Write(files)); err != nil {
			return err
		}
	}
	if err := s.repo.Write(map[string]string{"gitswarm.yaml": previewsWithData}); err != nil {
		return err
	}
	if _, err := s.repo.Push("Run the stores"); err != nil {
		return err
	}
	if s.source, err = s.addSource(ctx); err != nil {
		return err
	}
	for _, d := range databases {
		s.Say("customers place %d MB of orders in %s", sizeOf(d), d.Stack)
		sql := strings.NewReader(d.fill(sizeOf(d)))
		if text, exit := s.Lab.RunWith(ctx, sql, "exec", "-i", d.Stack+"/db", "--", "sh", "-c", d.client); exit != 0 {
			return fmt.Errorf("fill %s: %s", d.Stack, text)
		}
		for _, command := range [][]string{{"volume", "backup", d.Stack + "/data"}, {"policy", "grant", d.Stack, "masked-data", "previews"}} {
			if _, err := s.Command(ctx, 0, command...); err != nil {
				return err
			}
		}
	}
	return nil
}

// productionTasks returns the IDs of the tasks that run in production, sorted.
func (s *stage) productionTasks(ctx context.Context) (ids []string, err error) {
	for _, d := range []database{postgres, mariadb} {
		var tasks []struct{ ID, Service, State string }
		if err := s.runJSON(ctx, &tasks, "ps", d.Stack); err != nil {
			return nil, err
		}
		for _, task := range tasks {
			if task.State == "healthy" && (task.Service == d.Stack+"/web" || task.Service == d.Stack+"/db") {
				ids = append(ids, task.ID)
			}
		}
	}
	if len(ids) != 4 {
		return nil, fmt.Errorf("production has the healthy tasks %v, want 4", ids)
	}
	slices.Sort(ids)
	return ids, nil
}

// rehearse opens a pull request, checks what the forge and the preview show, and closes it.
func (s *stage) rehearse(ctx context.Context, r rehearsal) error {
	pull, err := r.migration.pullRequest(r.database)
	if err != nil {
		return err
	}
	opened := time.Now()
	number, commit, err := s.openPullRequest(ctx, pull)
	if err != nil {
		return err
	}
	hasVerdict := regexp.MustCompile(`\*\*(The migration (succeeded|failed|could not)|The new release|The rollout|No migration)`)
	comment, err := s.commentWhen(ctx, number, "the comment reports the rehearsal", hasVerdict.MatchString)
	if err != nil {
		return err
	}
	if err := errors.Join(r.checkComment(comment, time.Since(opened)), s.checkStatus(ctx, commit, r)); err != nil {
		return fmt.Errorf("pull request %d: %w", number, err)
	}
	name := fmt.Sprintf("pr-%d", number)
	if r.state == "success" {
		var preview control.Preview
		if err := s.runJSON(ctx, &preview, "preview", "inspect", name); err != nil {
			return err
		}
		if err := s.waitForAddresses(ctx, name+"."+r.database.host(), preview.Password, maskedDomain); err != nil {
			return err
		}
	}
	closed := map[string]string{"state": "closed"}
	if err := s.forge.Call(ctx, http.MethodPatch, s.forge.RepoPath(fmt.Sprintf("/pulls/%d", number)), closed, nil); err != nil {
		return err
	}
	return s.waitForRemoval(ctx, name)
}

// checkStatus waits for the final commit status of the preview, and compares it with what r expects.
func (s *stage) checkStatus(ctx context.Context, commit string, r rehearsal) error {
	var state, description string
	err := s.until(ctx, "the commit has a status", func() bool {
		var combined struct {
			Statuses []struct{ Context, Status, Description string }
		}
		err := s.forge.Call(ctx, http.MethodGet, s.forge.RepoPath("/commits/"+commit+"/status"), nil, &combined)
		for _, status := range combined.Statuses {
			if status.Context == "gitswarm-preview" {
				state, description = status.Status, status.Description
			}
		}
		return err == nil && state != "" && state != "pending"
	})
	s.Say("  > %s: %s", state, description)
	if err == nil && (state != r.state || !matches(r.status, description) || matches(quotesARow, description)) {
		return fmt.Errorf("want the status %s with %q, and without a row", r.state, r.status)
	}
	return err
}

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }

// checkComment compares a comment with what r expects. The rehearsal took at most elapsed.
func (r rehearsal) checkComment(comment string, elapsed time.Duration) error {
	for _, pattern := range append(r.want, seeded) {
		if !matches(pattern, comment) {
			return fmt.Errorf("the comment lacks %q", pattern)
		}
	}
	for _, pattern := range append(r.not, quotesARow) {
		if matches(pattern, comment) {
			return fmt.Errorf("the comment must not have %q", pattern)
		}
	}
	return r.checkFigures(comment, elapsed)
}

// checkFigures checks that the size and the durations in a comment are plausible.
func (r rehearsal) checkFigures(comment string, elapsed time.Duration) error {
	figure := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(comment)[1] }
	held := int64(sizeOf(r.database)) << 20
	const overhead = 200 << 20 // of a data directory: the catalog and logs
	if size, err := units.RAMInBytes(figure(seeded)); err != nil || size < held*4/5 || size > held*3/2+overhead {
		return fmt.Errorf("the comment reports %s, but production has %d MB", figure(seeded), sizeOf(r.database))
	}
	if r.state != "success" {
		return nil
	}
	took := parseDuration(figure(migrated))
	if took <= 0 || took > elapsed {
		return fmt.Errorf("the migration cannot have taken %s of %s", figure(migrated), elapsed)
	}
	if !slices.Contains(r.want, ordersRewritten) {
		return nil
	}
	least := time.Duration(sizeOf(r.database)) * time.Second / 2000 // no server rewrites 2 GB in a second
	if locked := parseDuration(figure(ordersRewritten)); locked < least || locked > took {
		return fmt.Errorf("the table cannot have been locked for %s in a migration of %s", locked, took)
	}
	return nil
}

// parseDuration returns a duration as comments write it, or 0.
func parseDuration(text string) time.Duration {
	d, _ := time.ParseDuration(strings.NewReplacer("under ", "", " min", "m", " s", "s").Replace(text))
	return d
}

// waitForAddresses waits until the front page of host lists ten orders, all by addresses in domain.
func (s *stage) waitForAddresses(ctx context.Context, host, password, domain string) error {
	return s.until(ctx, "https://"+host+" lists orders by *"+domain, func() bool {
		page := s.get(ctx, host, password)
		return strings.Count(page, domain) == 10 && strings.Count(page, "@") == 10
	})
}
