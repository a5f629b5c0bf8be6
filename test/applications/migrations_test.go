//go:build applications

package applications

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/status"
)

// baselineRequests is how many requests a visited site has served since its last release when a migration begins.
const baselineRequests = 20

// A migrationCase has two SQL statements that succeed. The breaking one affects the old and the new version alike.
type migrationCase struct {
	name     string
	app      application
	edits    []edit
	visited  bool
	step     func(s *site, sql string) string // returns a pre_start step, in YAML
	harmless string
	breaking string
	broken   []string // the pages that fail afterwards
}

var migrationCases = []migrationCase{{
	name: "wordpress-all-pages", app: applications[0],
	step: func(_ *site, sql string) string {
		script := `require "wp-load.php"; exit((int)($$wpdb->query($$argv[1]) === false));`
		return fmt.Sprintf("{command: [php, -r, %q, %q]}", script, sql)
	},
	harmless: "ALTER TABLE wp_options ADD COLUMN IF NOT EXISTS note TEXT",
	breaking: "ALTER TABLE wp_options RENAME COLUMN option_value TO content",
	broken:   applications[0].pages,
}, {
	// Without a volume, both versions serve side by side, and fail equally often. The front page keeps working.
	// Gitea would add a missing column again when it starts, so this migration changes a column's format.
	name: "gitea-one-page", app: giteaWithUser(), visited: true, step: giteaStep,
	edits:    []edit{{"    volumes:\n      - files:/var/lib/gitea\n", ""}, {"  files:\n", ""}},
	harmless: "ALTER TABLE user ADD COLUMN IF NOT EXISTS note TEXT",
	breaking: "ALTER TABLE user MODIFY created_unix VARCHAR(32); UPDATE user SET created_unix = NOW()",
	broken:   []string{"/explore/users"},
}, {
	// Gitea exits if its schema is from a later version, so the rollback fails too.
	name: "gitea-no-start", app: applications[2], step: giteaStep,
	harmless: "CREATE TABLE IF NOT EXISTS note (id INT)",
	breaking: "UPDATE version SET version = version + 100",
	broken:   applications[2].pages,
}}

func giteaStep(s *site, sql string) string {
	const client = "[mariadb, --host=db, --user=gitea, --password=secret, gitea, --execute]"
	return fmt.Sprintf("{image: %q, entrypoint: %s, command: [%q]}", s.Registry+"/mariadb:debian", client, sql)
}

func giteaWithUser() application {
	app := applications[2]
	app.pages = []string{"/", "/explore/users", "/user/login"}
	app.install = func(s *site, t *testing.T) {
		s.run(t, "exec", s.stack+"/web", "--", "gitea", "admin", "user", "create",
			"--username=writer", "--password="+password, "--email=writer@example.org")
	}
	return app
}

func TestBreakingMigrationFailsItsCommitAndIsUndoneByFollowingStatus(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	must(t, c.PushWebApplications(t.Context()))
	for _, m := range migrationCases {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			s := &site{cluster: c, app: m.app, stack: m.name}
			s.edits = slices.Concat(m.edits, []edit{withVariables("LOG_LEVEL: ${LOG_LEVEL:-info}")})
			m.run(t, s)
		})
	}
}

func (m migrationCase) run(t *testing.T, s *site) {
	migrating := func(sql string) edit {
		return edit{"    restart:", "    pre_start: [" + m.step(s, sql) + "]\n    restart:"}
	}
	stage := func(name string, f func(*testing.T)) {
		if !t.Run(name, f) {
			page, _ := s.node.Run(t.Context(), "status", s.stack)
			requests, _ := s.node.Run(t.Context(), "logs", "--access", s.stack+"/web", "--tail", "100")
			t.Fatalf("status:\n%s\nrequests:\n%s", page, requests)
		}
	}
	s.setUp(t)
	var statuses func() map[int]int
	if m.visited {
		statuses = s.visit(t)
	}

	stage("harmless", func(t *testing.T) {
		s.deploy(t, migrating(m.harmless))
		s.expectBrokenPages(t, nil)
		if command := s.suggestedRestore(s.status(t)); command != "" {
			t.Errorf("status suggests %s", command)
		}
	})
	stage("breaking", func(t *testing.T) {
		if m.visited {
			enough := statuses()[http.StatusOK] + baselineRequests
			visited := func() bool { return statuses()[http.StatusOK] >= enough }
			must(t, lab.Poll(t.Context(), waitTimeout, "visitors have come", visited))
		}
		output, exit := s.wait(t, s.commit(t, migrating(m.breaking)))
		t.Log(output)
		s.expectBrokenPages(t, m.broken)
		if exit != exitRolledBack || strings.Contains(output, "not quarantined") {
			t.Errorf("--wait exited with %d, want the commit to fail and be blamed", exit)
		}
		namesBoth := func(p status.Problem) bool {
			return strings.Contains(p.Text, "migration web.pre_start[0]") &&
				strings.HasPrefix(p.Command, "gitswarm volume restore "+s.stack+"/db --before ")
		}
		if !slices.ContainsFunc(s.status(t).Problems, namesBoth) {
			t.Error("status does not name the migration and the restore")
		}
	})
	stage("restore", func(t *testing.T) {
		s.runSuggestedRestores(t)
		s.expectBrokenPages(t, nil)
	})
	stage("unrelated change", func(t *testing.T) {
		s.run(t, "var", "set", s.stack, "LOG_LEVEL=debug", "--wait")
		if value := s.run(t, "exec", s.stack+"/web", "--", "printenv", "LOG_LEVEL"); strings.TrimSpace(value) != "debug" {
			t.Errorf("LOG_LEVEL is %q, want debug", value)
		}
		s.expectBrokenPages(t, nil)
	})
	stage("revert", func(t *testing.T) {
		s.deploy(t, migrating(m.harmless))
		s.expectBrokenPages(t, nil)
	})
}

// expectBrokenPages requests all pages of a site. The given ones must return a server error, and the others succeed.
func (s *site) expectBrokenPages(t *testing.T, broken []string) {
	t.Helper()
	for _, page := range s.app.pages {
		switch code, body := s.get(t.Context(), 0, page); {
		case !slices.Contains(broken, page) && code != http.StatusOK:
			t.Errorf("%s returns %d, want 200: %.500s", page, code, body)
		case slices.Contains(broken, page) && code < http.StatusInternalServerError:
			t.Errorf("%s returns %d, want a server error", page, code)
		}
	}
}
