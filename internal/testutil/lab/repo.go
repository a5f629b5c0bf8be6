package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Repo is a bare git repository and a clone to push from.
type Repo struct {
	Bare   string // what gitswarm watches
	Work   string // the clone
	Author string // of commits, as "team <team@example.org>"; the lab's unless set
}

// NewRepo makes a bare repository with the branch main and no commit.
func (l *Lab) NewRepo(name string) (*Repo, error) { return newRepo(l.Dir, name) }

func newRepo(dir, name string) (*Repo, error) {
	r := &Repo{Bare: filepath.Join(dir, name+".git"), Work: filepath.Join(dir, name)}
	if _, err := git("", "init", "--quiet", "--bare", "--initial-branch=main", r.Bare); err != nil {
		return nil, err
	}
	if _, err := git("", "init", "--quiet", "--initial-branch=main", r.Work); err != nil {
		return nil, err
	}
	_, err := git(r.Work, "remote", "add", "origin", r.Bare)
	return r, err
}

// Write puts files into the clone; an empty text removes the file.
func (r *Repo) Write(files map[string]string) error {
	for path, text := range files {
		full := filepath.Join(r.Work, path)
		if text == "" {
			if err := os.RemoveAll(full); err != nil {
				return err
			}
			continue
		}
		if err := os.MkdirAll(filepath.Dir(full), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(full, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// Copy puts a folder's content into the clone.
func (r *Repo) Copy(dir string) error { return os.CopyFS(r.Work, os.DirFS(dir)) }

// Pin stages a submodule, without checking it out.
func (r *Repo) Pin(path, url, commit string) error {
	for _, args := range [][]string{
		{"update-index", "--add", "--cacheinfo", "160000," + commit + "," + path},
		{"config", "--file=.gitmodules", "submodule." + path + ".path", path},
		{"config", "--file=.gitmodules", "submodule." + path + ".url", url},
	} {
		if _, err := git(r.Work, args...); err != nil {
			return err
		}
	}
	return os.MkdirAll(filepath.Join(r.Work, path), 0o755)
}

// Push commits all that is in the clone and pushes it, and returns the commit.
func (r *Repo) Push(message string, flags ...string) (commit string, err error) {
	if commit, err = r.Commit(message); err != nil {
		return "", err
	}
	return commit, r.Send(flags...)
}

// Commit commits all that is in the clone, and returns the commit.
func (r *Repo) Commit(message string) (commit string, err error) {
	if _, err := git(r.Work, "add", "--all"); err != nil {
		return "", err
	}
	args := []string{"commit", "--quiet", "--allow-empty", "--message", message}
	if r.Author != "" {
		args = append(args, "--author", r.Author)
	}
	if _, err := git(r.Work, args...); err != nil {
		return "", err
	}
	return git(r.Work, "rev-parse", "HEAD")
}

// Send pushes what is committed.
func (r *Repo) Send(flags ...string) error {
	_, err := git(r.Work, append([]string{"push", "--quiet", "origin", "HEAD:main"}, flags...)...)
	return err
}

// MoveTo has the clone push to another server.
func (r *Repo) MoveTo(url string) error {
	_, err := git(r.Work, "remote", "set-url", "origin", url)
	return err
}

// Propose commits files to a branch and pushes that, as for a pull request. A new branch
// begins where main is.
func (r *Repo) Propose(branch, message string, files map[string]string) (commit string, err error) {
	if _, err := git(r.Work, "switch", "--quiet", branch); err != nil { // it is new
		if _, err := git(r.Work, "switch", "--quiet", "--create", branch); err != nil {
			return "", err
		}
	}
	if err := r.Write(files); err != nil {
		return "", err
	}
	if commit, err = r.Commit(message); err != nil {
		return "", err
	}
	if _, err := git(r.Work, "push", "--quiet", "origin", branch); err != nil {
		return "", err
	}
	_, err = git(r.Work, "switch", "--quiet", "main")
	return commit, err
}

// Pull brings the clone to what the server has.
func (r *Repo) Pull() error {
	_, err := git(r.Work, "pull", "--quiet", "--ff-only", "origin", "main")
	return err
}

// git runs git without the configuration of whoever runs the lab.
func git(dir string, args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null",
		"GIT_AUTHOR_NAME=Example", "GIT_AUTHOR_EMAIL=example@example.org", "GIT_COMMITTER_NAME=Example", "GIT_COMMITTER_EMAIL=example@example.org")
	text, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, text)
	}
	return strings.TrimSpace(string(text)), nil
}
