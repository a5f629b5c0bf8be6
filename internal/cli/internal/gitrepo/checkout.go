package gitrepo

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Checkout describes where the commits of a directory can be fetched from.
type Checkout struct {
	Local  string // absolute path of the repository
	Remote string // URL without credentials; empty if there is no remote
	Branch string // its name on the remote, if there is one; empty for a detached HEAD
	Path   string // of the directory within the repository

	Uncommitted, Unpushed bool
}

// Inspect describes the checkout or bare repository that contains dir, without using the network.
// An empty branch selects the current one.
func Inspect(ctx context.Context, dir, branch string) (Checkout, error) {
	common, err := gitIn(ctx, dir, "rev-parse", "--path-format=absolute", "--git-common-dir")
	if err != nil {
		return Checkout{}, err
	}
	optional := func(args ...string) string {
		out, _ := gitIn(ctx, dir, args...) // git fails if there is no such value
		return out
	}
	c := Checkout{Local: strings.TrimSuffix(common, "/.git"), Branch: branch}
	if branch == "" {
		c.Branch = strings.TrimPrefix(optional("symbolic-ref", "HEAD"), "refs/heads/")
	}
	if optional("rev-parse", "--is-inside-work-tree") != "true" {
		return c, nil
	}
	c.Path = strings.TrimSuffix(optional("rev-parse", "--show-prefix"), "/")
	c.Uncommitted = optional("--no-optional-locks", "status", "--porcelain", ".") != ""

	local := c.Branch
	remote, remotes := optional("config", "branch."+local+".remote"), strings.Fields(optional("remote"))
	switch {
	case len(remotes) == 0:
		return c, nil
	case slices.Contains(remotes, remote):
		c.Branch = cmp.Or(branch, strings.TrimPrefix(optional("config", "branch."+local+".merge"), "refs/heads/"), local)
	case slices.Contains(remotes, "origin"):
		remote = "origin"
	case len(remotes) == 1:
		remote = remotes[0]
	default:
		return c, errors.New("the repository has several remotes, and the branch tracks none of them")
	}
	c.Unpushed = optional("rev-list", "-1", "refs/heads/"+local, "--not", "--remotes="+remote) != ""
	c.Remote, err = fetchURL(optional("remote", "get-url", "--", remote), c.Local)
	return c, err
}

// fetchURL makes a remote's path absolute and removes HTTP credentials. The user name goes too,
// because it can be a token.
func fetchURL(remote, repository string) (string, error) {
	if !strings.Contains(remote, ":") && !filepath.IsAbs(remote) {
		return filepath.Join(repository, remote), nil
	}
	if !strings.Contains(remote, "://") {
		return remote, nil
	}
	u, err := url.Parse(remote)
	if err != nil {
		return "", errors.New("the URL of the repository's remote is invalid") // err would quote a password
	}
	if _, password := u.User.Password(); password || u.Scheme != "ssh" {
		u.User = nil
	}
	return u.String(), nil
}

// FileState reports whether git ignores a file, and whether the current branch has a commit with
// it. Both are false outside a repository, or if git is not installed.
func FileState(ctx context.Context, file string) (ignored, committed bool) {
	dir, name := filepath.Split(file)
	_, err := gitIn(ctx, dir, "check-ignore", "--quiet", "--", name)
	commit, _ := gitIn(ctx, dir, "--literal-pathspecs", "rev-list", "-1", "HEAD", "--", name)
	return err == nil, commit != ""
}

func gitIn(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	return run(cmd, "")
}

// IsAncestor reports whether the current directory's repository has two commits, and one leads to the other.
func IsAncestor(ctx context.Context, ancestor, commit string) bool {
	_, err := gitIn(ctx, ".", "merge-base", "--is-ancestor", ancestor, commit)
	return err == nil
}
