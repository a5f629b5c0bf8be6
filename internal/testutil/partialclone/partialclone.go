// Package partialclone serves repositories to tests that need a source with files that cannot be fetched.
package partialclone

import (
	"errors"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// A Server serves one repository.
type Server struct {
	*httptest.Server
	Commit func(files map[string]string) // adds a commit to main
}

// Serve serves a repository that allows filters at the server's URL + "/.git". Its branch main has the files.
func Serve(t *testing.T, files map[string]string) Server {
	t.Helper()
	dir := t.TempDir()
	env := []string{"GIT_CONFIG_GLOBAL=/dev/null", "GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"}
	run := func(script string) {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, append(env, "PATH="+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	commit := func(files map[string]string) {
		for name, text := range files {
			name = filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		run("git add -A; git -c user.name=Ana -c user.email=ana@example.org commit -qm files")
	}
	run("git init -qb main; git config uploadpack.allowFilter true; git config uploadpack.allowAnySHA1InWant true")
	commit(files)
	server := httptest.NewServer(&cgi.Handler{Path: "/usr/bin/env", Args: []string{"git", "http-backend"}, Env: env})
	t.Cleanup(server.Close)
	return Server{server, commit}
}
