// Package gitrepo commits to the branches of a remote repository with the user's git program, and
// therefore with the user's credentials, identity and signing key. It never changes a work
// tree, an index or a local branch, and it never forces a push. Daemons use gitsync instead.
package gitrepo

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Repository is a local object store and the remote that it fetches from and pushes to.
type Repository struct {
	URL string // of the remote; may contain a password

	remote    string
	temporary string // git directory that Close removes; empty for the user's checkout
}

// Open uses the repository of the current directory and one of its remotes.
func Open(ctx context.Context, remote string) (r *Repository, err error) {
	r = &Repository{remote: remote}
	r.URL, err = r.git(ctx, "remote", "get-url", "--", remote)
	return r, err
}

// OpenURL uses a temporary repository, into which branches are fetched without their history.
func OpenURL(ctx context.Context, url string) (*Repository, error) {
	dir, err := os.MkdirTemp("", "gitswarm-release-")
	if err != nil {
		return nil, err
	}
	r := &Repository{URL: url, remote: url, temporary: dir}
	if _, err := os.Stat(url); err == nil {
		r.URL, _ = filepath.Abs(url) // only the last element is used
	}
	if _, err := r.git(ctx, "init", "--bare"); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Close removes a temporary repository.
func (r *Repository) Close() {
	if r.temporary != "" {
		os.RemoveAll(r.temporary)
	}
}

// GitDir returns the absolute path of the repository's git directory.
func (r *Repository) GitDir(ctx context.Context) (string, error) {
	return r.git(ctx, "rev-parse", "--absolute-git-dir")
}

// CurrentBranch returns the branch that is checked out, or "" if there is none.
func (r *Repository) CurrentBranch(ctx context.Context) string {
	if r.temporary != "" {
		return ""
	}
	ref, _ := r.git(ctx, "symbolic-ref", "HEAD") // fails for a detached HEAD
	return strings.TrimPrefix(ref, "refs/heads/")
}

// DefaultBranch returns the branch of the remote's HEAD, or "" if there is none.
func (r *Repository) DefaultBranch(ctx context.Context) (string, error) {
	out, err := r.git(ctx, "ls-remote", "--symref", "--", r.remote, "HEAD")
	_, rest, _ := strings.Cut(out, "ref: refs/heads/")
	branch, _, _ := strings.Cut(rest, "\t")
	return branch, err
}

// Branches returns the remote's branches that start with prefix, without that prefix.
func (r *Repository) Branches(ctx context.Context, prefix string) (names []string, err error) {
	out, err := r.git(ctx, "ls-remote", "--heads", "--", r.remote, "refs/heads/"+prefix+"*")
	for _, field := range strings.Fields(out) {
		if name, ok := strings.CutPrefix(field, "refs/heads/"+prefix); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// Fetch downloads a branch of the remote and returns its commit.
func (r *Repository) Fetch(ctx context.Context, branch string) (string, error) {
	ref := "refs/gitswarm/" + rand.Text() // unlike FETCH_HEAD, not shared with other processes
	args := []string{"fetch", "--quiet", "--no-tags", "--no-prune", "--no-recurse-submodules", "--no-auto-gc", "--refmap="}
	if r.temporary != "" {
		args = append(args, "--depth=1")
	}
	if _, err := r.git(ctx, append(args, "--", r.remote, "refs/heads/"+branch+":"+ref)...); err != nil {
		return "", err
	}
	commit, err := r.git(ctx, "rev-parse", "--verify", ref)
	_, cleanupErr := r.git(context.WithoutCancel(ctx), "update-ref", "-d", ref)
	return commit, errors.Join(err, cleanupErr)
}

// Push creates or fast-forwards a branch of the remote.
func (r *Repository) Push(ctx context.Context, commit, branch string) error {
	_, err := r.git(ctx, "push", "--quiet", "--no-follow-tags", "--recurse-submodules=no", "--", r.remote, commit+":refs/heads/"+branch)
	return err
}

func (r *Repository) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Env = append(os.Environ(), "GIT_NO_REPLACE_OBJECTS=1")
	if r.temporary != "" {
		cmd.Env = append(cmd.Env, "GIT_DIR="+r.temporary)
	}
	cmd.WaitDelay = time.Second // an SSH control master keeps the pipes open
	return cmd
}

func (r *Repository) git(ctx context.Context, args ...string) (string, error) {
	return run(r.command(ctx, args...), "")
}

// run returns a command's output without the final newline.
func run(cmd *exec.Cmd, input string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &stdout, &stderr
	switch err := cmd.Run(); {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return strings.TrimSuffix(stdout.String(), "\n"), nil
	case stderr.Len() > 0:
		return "", fmt.Errorf("git %s: %s", cmd.Args[1], bytes.TrimSpace(stderr.Bytes()))
	default:
		return "", fmt.Errorf("git %s: %w", cmd.Args[1], err)
	}
}
