//go:build applications

package applications

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/status"
)

// edit replaces the first occurrence of a text in the files of a stack.
type edit struct{ old, new string }

type mistake struct {
	name string
	edit edit
}

type application struct {
	name      string   // of its directory in testdata
	command   string   // of its image
	pages     []string // what visitors request
	content   string   // appears on the front page
	brokenURL string   // fails although the application works
	php       bool
	install   func(*site, *testing.T)
	mistakes  []mistake
}

var applications = []application{{
	name: "wordpress", command: "apache2 -DFOREGROUND", php: true, install: (*site).installWordPress,
	pages: []string{"/", "/?p=1", "/?feed=rss2"}, content: "Hello world!", brokenURL: "/wp-settings.php",
	mistakes: []mistake{
		{"database name", edit{"DB_NAME: wordpress", "DB_NAME: wordpres"}},
		{"password", edit{"DB_PASSWORD: secret", "DB_PASSWORD: secert"}},
		{"database port", edit{"db:3306", "db:3360"}},
		{"route port", edit{"port: 80,", "port: 8080,"}},
		{"syntax error", edit{"5);", "5;"}},
		{"missing variable", edit{"      WORDPRESS_DB_USER: wordpress\n", ""}},
	},
}, {
	name: "mediawiki", command: "apache2 -DFOREGROUND", php: true, install: (*site).installMediaWiki,
	pages: []string{"/", "/index.php/Main_Page", "/api.php?action=query&format=json"}, content: "MediaWiki has been installed",
	brokenURL: "/includes/specials/SpecialVersion.php",
	mistakes: []mistake{
		{"database name", edit{`$wgDBname = "wiki"`, `$wgDBname = "wiky"`}},
		{"password", edit{"DB_PASSWORD: secret", "DB_PASSWORD: secert"}},
		{"database port", edit{"db:3306", "db:3360"}},
		{"route port", edit{"port: 80,", "port: 8080,"}},
		{"syntax error", edit{`"Example";`, `"Example"`}},
		{"missing variable", edit{"DB_PASSWORD: secret", "DB_PASS: secret"}},
	},
}, {
	// Gitea does not listen until it has reached its database.
	name: "gitea", command: "gitea web", install: func(*site, *testing.T) {},
	pages: []string{"/", "/explore/repos", "/user/login"}, content: "Git with a cup of tea",
	mistakes: []mistake{
		{"database name", edit{"__NAME: gitea", "__NAME: gitae"}},
		{"password", edit{"PASSWD: secret", "PASSWD: secert"}},
		{"database port", edit{"db:3306", "db:3360"}},
		{"route port", edit{"port: 3000,", "port: 8080,"}},
		{"syntax error", edit{"ROOT_URL: http://", "ROOT_URL: ://"}},
		{"missing variable", edit{"      GITEA__database__USER: gitea\n", ""}},
	},
}}

// site is one stack of an application.
type site struct {
	*cluster
	app   application
	stack string
	port  string // published, or "" for a route
	edits []edit // part of every release

	requestTimeout time.Duration // optional; shorter than the browser's
}

func (s *site) domain() string { return strings.TrimSuffix(s.stack+".example.org:"+s.port, ":") }

// commit pushes the application's files with the given edits.
func (s *site) commit(t *testing.T, edits ...edit) string {
	t.Helper()
	own, err := filepath.Glob("testdata/" + s.app.name + "/*")
	must(t, err)
	paths := append(own, "testdata/faults.ini", "testdata/faults.php")
	texts := make([]string, len(paths))
	for i, path := range paths {
		text, err := os.ReadFile(path)
		must(t, err)
		texts[i] = strings.NewReplacer("REGISTRY", s.Registry, "DOMAIN", s.domain()).Replace(string(text))
	}
	for _, e := range slices.Concat(s.edits, edits) {
		i := slices.IndexFunc(texts, func(text string) bool { return strings.Contains(text, e.old) })
		if i < 0 {
			t.Fatalf("no file contains %q", e.old)
		}
		texts[i] = strings.Replace(texts[i], e.old, e.new, 1)
	}
	files := map[string]string{}
	for i, path := range paths {
		files[s.stack+"/"+filepath.Base(path)] = texts[i]
	}
	return s.push(t, files)
}

// wait allows for the default progress_deadline and a rollback.
func (s *site) wait(t *testing.T, commit string) (output string, exit int) {
	ctx, cancel := context.WithTimeout(t.Context(), 13*time.Minute)
	defer cancel()
	return s.node.Run(ctx, "status", s.stack, "--wait", "--revision", commit, "--timeout", "12m")
}

func (c *cluster) run(t *testing.T, args ...string) string {
	t.Helper()
	output, exit := c.node.Run(t.Context(), args...)
	if exit != 0 {
		t.Fatalf("gitswarm %s: exit %d\n%s", strings.Join(args, " "), exit, output)
	}
	return output
}

// deploy pushes a good release, and expects --wait to succeed.
func (s *site) deploy(t *testing.T, edits ...edit) {
	t.Helper()
	if output, exit := s.wait(t, s.commit(t, edits...)); exit != 0 {
		logs, _ := s.node.Run(t.Context(), "logs", s.stack, "--tail", "15")
		t.Fatalf("--wait exited with %d for a good release:\n%s\n%s", exit, output, logs)
	}
}

// installations limits how many sites create their database at once, which takes more CPU time than a release.
var installations = make(chan struct{}, 4)

// setUp deploys and installs the application.
func (s *site) setUp(t *testing.T) {
	t.Helper()
	installations <- struct{}{}
	defer func() { <-installations }()
	s.deploy(t)
	s.app.install(s, t)
	s.expectServes(t, 1)
}

func (s *site) awaitFrontPage(t *testing.T) {
	t.Helper()
	must(t, lab.Poll(t.Context(), 5*time.Minute, s.stack+" serves its front page", func() bool {
		code, _ := s.get(t.Context(), 0, "/")
		return code == http.StatusOK
	}))
}

// expectServes requests the front page. It tries again only for a release that fails some requests on purpose.
func (s *site) expectServes(t *testing.T, attempts int) {
	t.Helper()
	code, body := s.get(t.Context(), 0, "/")
	switch {
	case code == http.StatusOK && strings.Contains(body, s.app.content):
	case attempts > 1:
		s.expectServes(t, attempts-1)
	default:
		t.Fatalf("a visitor gets status %d instead of the front page: %.500s", code, body)
	}
}

func (c *cluster) status(t *testing.T) (page status.Status) {
	t.Helper()
	output, _ := c.node.Run(t.Context(), "status", "-o", "json")
	if err := json.NewDecoder(strings.NewReader(output)).Decode(&page); err != nil {
		t.Fatalf("parse status: %v\n%s", err, output)
	}
	return page
}

// failingRequests returns the stack's problem of that name, if status lists one.
func (s *site) failingRequests(t *testing.T) (status.Problem, bool) {
	t.Helper()
	for _, p := range s.status(t).Problems {
		if s.isFailingRequests(p) {
			return p, true
		}
	}
	return status.Problem{}, false
}

func (s *site) isFailingRequests(p status.Problem) bool {
	return p.Code == "requests-failing" && p.Subject == s.stack
}

func (s *site) installWordPress(t *testing.T) {
	form := url.Values{
		"weblog_title": {"Example"}, "user_name": {"admin"}, "admin_email": {"admin@example.org"}, "blog_public": {"0"},
		"admin_password": {"only for tests"}, "admin_password2": {"only for tests"},
	}
	target := "http://" + s.domain() + "/wp-admin/install.php?step=2"
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, target, strings.NewReader(form.Encode()))
	must(t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := s.browser(0).Do(request)
	must(t, err)
	must(t, response.Body.Close())
}

func (s *site) installMediaWiki(t *testing.T) {
	// The page that asks for the installation works without the database, so --wait does not cover that.
	s.run(t, "exec", s.stack+"/db", "--", "sh", "-c", "until mariadb-admin -h 127.0.0.1 ping; do sleep 1; done")
	s.run(t, "exec", s.stack+"/web", "--", "php", "maintenance/install.php", "--confpath=/tmp", "--skins=Vector",
		"--dbserver=db", "--dbname=wiki", "--dbuser=wiki", "--dbpass=secret", "--pass=only for tests", "Example", "admin")
	s.edits = append(s.edits, edit{"# - ./LocalSettings.php", "- ./LocalSettings.php"})
	s.deploy(t)
}
