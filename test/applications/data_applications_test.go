//go:build applications

package applications

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

const password = "only for tests"

// A dataApplication stores texts through its HTTP interface.
type dataApplication struct {
	name, port string
	install    func(*site, *testing.T)

	// store saves a text, and returns the paths of the pages and uploaded files that then contain it.
	store func(s *site, t *testing.T, text string) (paths []string)

	migration  string // a shell command that destroys the texts
	perReplica bool   // gives it the volumes that the image declares
}

var dataApplications = []dataApplication{{
	name: "mediawiki-postgres", port: "8081",
	install: func(s *site, t *testing.T) {
		s.run(t, "exec", s.stack+"/database", "--", "sh", "-c", "until pg_isready -h 127.0.0.1; do sleep 1; done")
		s.run(t, "exec", s.stack+"/mediawiki", "--", "php", "maintenance/install.php", "--confpath=/tmp", "--skins=Vector",
			"--dbtype=postgres", "--dbserver=database", "--dbname=wiki", "--dbuser=wiki", "--dbpass=secret", "--pass="+password, "Example", "admin")
		s.edits = append(s.edits, edit{"# - ./LocalSettings.php", "- ./LocalSettings.php"})
		s.deploy(t)
	},
	store: func(s *site, t *testing.T, text string) []string {
		path, err := s.appendToWiki(t.Context(), "Notes", text)
		must(t, err)
		return []string{path}
	},
	// This one succeeds, and leaves a site that fails.
	migration: `php maintenance/sql.php --query "DROP TABLE revision CASCADE"`,
}, {
	name: "wordpress-mariadb", port: "8082", install: (*site).installWordPress,
	store: func(s *site, t *testing.T, text string) []string {
		call := func(method, result, members string) string {
			body := fmt.Sprintf("<methodCall><methodName>%s</methodName><params><param><value>1</value></param>"+
				"<param><value>admin</value></param><param><value>%s</value></param>"+
				"<param><value><struct>%s</struct></value></param></params></methodCall>", method, password, members)
			found, err := s.post(t.Context(), "/xmlrpc.php", "text/xml", body, result)
			must(t, err)
			return found
		}
		member := func(name, value string) string {
			return "<member><name>" + name + "</name><value>" + value + "</value></member>"
		}
		bits := "<base64>" + base64.StdEncoding.EncodeToString([]byte(text)) + "</base64>"
		return []string{
			"/?p=" + call("wp.newPost", `<string>(\d+)<`, member("post_status", "publish")+member("post_content", text)),
			call("wp.uploadFile", `(/wp-content/uploads/[^<]+)`, member("name", "note.txt")+member("type", "text/plain")+member("bits", bits)),
		}
	},
	migration:  `php -r 'require "wp-load.php"; $$wpdb->query("TRUNCATE wp_posts");'; rm -r wp-content/uploads/*; exit 1`,
	perReplica: true,
}, {
	name: "gitea-sqlite", port: "3000",
	install: func(s *site, t *testing.T) {
		s.run(t, "exec", s.stack+"/server", "--", "gitea", "admin", "user", "create",
			"--username=writer", "--password="+password, "--email=writer@example.org", "--must-change-password=false")
		_, err := s.post(t.Context(), "/api/v1/user/repos", "application/json", `{"name": "notes", "auto_init": true}`, `"id":(\d+)`)
		must(t, err)
	},
	store: func(s *site, t *testing.T, text string) []string {
		const issues = "/api/v1/repos/writer/notes/issues"
		issue, err := s.post(t.Context(), issues, "application/json", fmt.Sprintf(`{"title": %q}`, text), `"number":(\d+)`)
		must(t, err)
		form := "--b\r\nContent-Disposition: form-data; name=attachment; filename=note.txt\r\n\r\n" + text + "\r\n--b--\r\n"
		file, err := s.post(t.Context(), issues+"/"+issue+"/assets", "multipart/form-data; boundary=b", form, `(/attachments/[^"]+)`)
		must(t, err)
		return []string{"/writer/notes/issues/" + issue, file}
	},
	migration: "gitea admin user delete --username writer --purge; exit 1",
}}

// appendToWiki adds a line to a page of MediaWiki, and returns the path of the page's source.
func (s *site) appendToWiki(ctx context.Context, page, line string) (path string, err error) {
	form := url.Values{"action": {"edit"}, "format": {"json"}, "title": {page}, "appendtext": {"\n\n" + line}, "token": {`+\`}}
	_, err = s.post(ctx, "/api.php", "application/x-www-form-urlencoded", form.Encode(), `"newrevid":(\d+)`)
	return "/index.php?action=raw&title=" + page, err
}

// post sends a request, and returns what the first group of a regular expression matches in the response.
func (s *site) post(ctx context.Context, path, contentType, body, result string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.domain()+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", contentType)
	if strings.HasPrefix(path, "/api/v1/") { // Gitea
		request.SetBasicAuth("writer", password)
	}
	response, err := s.browser(0).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	match := regexp.MustCompile(result).FindSubmatch(text)
	if match == nil {
		return "", fmt.Errorf("POST %s: status %d: %.1000s", path, response.StatusCode, text)
	}
	return string(match[1]), nil
}
