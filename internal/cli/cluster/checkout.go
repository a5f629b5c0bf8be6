package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
)

// resolveCheckout replaces a relative --repo, such as ".", with the remote, branch and directory of
// that checkout. An absolute path names a repository on the managers and is left alone.
func (f *sourceFlags) resolveCheckout(ctx context.Context, a *cli.App) error {
	if info, err := os.Stat(f.repo); err != nil || !info.IsDir() || strings.HasPrefix(f.repo, "/") {
		return nil
	}
	checkout, err := gitrepo.Inspect(ctx, f.repo, f.branch)
	if err != nil {
		return fmt.Errorf("--repo %s: %w (pass the repository's URL, or run `gitswarm up` to deploy without git)", f.repo, err)
	}
	if checkout.Branch == "" {
		return fmt.Errorf("--repo %s: no branch is checked out; pass --branch", f.repo)
	}
	client, err := a.Client()
	if err != nil {
		return err
	}
	repo := cmp.Or(checkout.Remote, checkout.Local)
	localDaemon := strings.HasPrefix(client.Host(), "unix://")
	localRepo := checkout.Remote == "" || strings.HasPrefix(repo, "/") || strings.HasPrefix(repo, "file://")
	if localRepo && !localDaemon {
		return fmt.Errorf("--repo %s: the cluster at %s cannot read %s on this machine; push it to a git server first",
			f.repo, client.Host(), repo)
	}
	f.repo, f.branch, f.path = repo, checkout.Branch, path.Join(checkout.Path, f.path)

	fmt.Fprintf(a.Stderr, "using branch %s of %s, directory %s\n", f.branch, f.repo, cmp.Or(f.path, "."))
	if localRepo {
		fmt.Fprintln(a.Stderr, "note: only this host can read that repository; with more than one manager, use a git server")
	} else if localDaemon {
		f.fetchHint = "the cluster does not use your git credentials; to deploy local commits without the remote, pass --repo " + checkout.Local
		if f.path != "" {
			f.fetchHint += " --path " + f.path
		}
	}
	if checkout.Uncommitted {
		fmt.Fprintln(a.Stderr, "note: uncommitted changes are not deployed")
	}
	if checkout.Unpushed {
		fmt.Fprintln(a.Stderr, "note: the branch has commits that are not deployed until you push them")
	}
	return nil
}
