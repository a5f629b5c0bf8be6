package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxAttempts limits the pushes of one release. Every lost race is won by another push, so this many
// simultaneous releases all succeed.
const maxAttempts = 30

// release is one run of the command.
type release struct {
	options
	app     *cli.App
	targets []imageedit.Target

	promotion *promotion // nil for `gitswarm release`
	cluster   cluster

	repo    *gitrepo.Repository
	objects *gitrepo.Objects
	api     *forge.Repository // only for a pull request
}

// edit is what the release changes in the newest commit of a branch.
type edit struct {
	imageedit.Result
	parent  *gitsync.Commit
	subject string // of the commit message; optional
}

func (r *release) run(ctx context.Context) (err error) {
	if r.wait.Wait { // a wrong address or token must fail the job before it deploys anything
		if err := r.app.Get(ctx, "/v1/version", nil, new(any)); err != nil && !cli.IsTransient(err) {
			return fmt.Errorf("nothing was pushed, because --wait needs the cluster: %w", err)
		}
	}
	if r.url != "" {
		r.repo, err = gitrepo.OpenURL(ctx, r.url)
	} else {
		r.repo, err = gitrepo.Open(ctx, r.remote)
	}
	if err != nil {
		return fmt.Errorf("%w\nrelease needs git, and either a clone of the stacks' repository or --repo URL", err)
	}
	defer r.repo.Close()
	if r.objects, err = r.repo.Objects(ctx); err != nil {
		return err
	}
	defer r.objects.Close()
	if err := r.chooseBranch(ctx); err != nil {
		return err
	}
	done, err := r.publish(ctx)
	if err != nil {
		return err
	}
	if err := r.app.Show(done, func(bool) { done.write(r.app.Stdout) }); err != nil || !r.wait.Wait {
		return err
	}
	if err := r.await(ctx, done); err != nil {
		return err
	}
	return r.checkRunning(ctx)
}

func (r *release) chooseBranch(ctx context.Context) (err error) {
	if r.branch != "" {
		r.branch = strings.TrimPrefix(r.branch, "refs/heads/")
		return nil
	}
	if r.branch, err = r.repo.DefaultBranch(ctx); err != nil {
		return err
	}
	if r.branch == "" {
		return errors.New("the remote has no default branch; pass --branch")
	}
	if current := r.repo.CurrentBranch(ctx); current != "" && current != r.branch {
		return fmt.Errorf("%s is checked out, but the remote's default branch is %s; choose one with --branch", current, r.branch)
	}
	return nil
}

func (r *release) publish(ctx context.Context) (result, error) {
	e, err := r.prepare(ctx, r.branch)
	switch {
	case err != nil:
		return result{}, err
	case r.dryRun || len(e.Files) == 0:
		return e.result(r.branch), cmp.Or(r.checkOrder(ctx, e), r.checkShared(e))
	case r.pullRequest:
		return r.propose(ctx, e)
	}
	return r.push(ctx, e, r.branch)
}

// prepare fetches a branch and computes the edit.
func (r *release) prepare(ctx context.Context, branch string) (edit, error) {
	commit, err := r.fetch(ctx, branch)
	if err != nil {
		return edit{}, err
	}
	return r.edit(ctx, commit)
}

func (r *release) fetch(ctx context.Context, branch string) (*gitsync.Commit, error) {
	id, err := r.repo.Fetch(ctx, branch)
	if err != nil {
		return nil, err
	}
	gitDir, err := r.repo.GitDir(ctx)
	if err != nil {
		return nil, err
	}
	commit, err := gitsync.ReadCommit(r.objects, branch, id)
	if err != nil {
		return nil, err
	}
	commit.Tree = commit.Tree.WithCheckout(gitDir)
	return commit, nil
}

func (r *release) edit(ctx context.Context, commit *gitsync.Commit) (edit, error) {
	r.resolveTargets(commit)
	r.readCluster(ctx)
	if err := r.checkSources(); err != nil && r.wait.Wait {
		return edit{}, err
	}
	editor := imageedit.Editor{Files: commit.Tree, Tree: commitfiles.Of(commit.Tree), Search: r.search(), InProcess: true, Stored: r.storedVariables}
	defer editor.Close()
	edited, err := editor.Set(ctx, r.targets)
	if err == nil && !r.wait.Wait { // which checks the result
		err = r.checkEffect(ctx, &editor, edited)
	}
	e := edit{Result: edited, parent: commit}
	if r.promotion != nil {
		return r.promotion.review(e, err)
	}
	return e, err
}

// resolveTargets infers the environment from the targets' stacks if there are several, or looks the
// stacks up in the given one. It leaves errors to the editor, which reports them with more detail.
func (r *release) resolveTargets(commit *gitsync.Commit) {
	if r.promotion != nil || len(gitsync.Environments(commit.Tree, r.path)) < 2 {
		return
	}
	search := r.search()
	search.Infer, search.Known = true, map[swarm.StackName]string{}
	for _, target := range r.targets {
		search.Known[target.Stack] = ""
	}
	found, err := gitsync.Discover(commit.Tree, search)
	if err != nil {
		return
	}
	r.environment = found.Environment
	e := environment.Environment{Name: r.environment}
	for _, stack := range found.Stacks {
		e.Stacks = append(e.Stacks, status.Stack{Name: string(stack.Name), Path: stack.Dir})
	}
	for i, target := range r.targets {
		if stack, err := e.Stack(string(target.Stack)); err == nil {
			r.targets[i].Stack = swarm.StackName(stack.Name)
		}
	}
}

func (r *release) search() gitsync.Search {
	name := path.Base(strings.ReplaceAll(strings.TrimSuffix(strings.TrimRight(r.repo.URL, "/"), ".git"), ":", "/"))
	known := map[swarm.StackName]string{} // some stacks keep a name that their files no longer imply
	for _, stack := range r.cluster.status.Stacks {
		if r.deploysHere(r.environment, swarm.StackName(stack.Name)) {
			known[swarm.StackName(stack.Name)] = stack.Path
		}
	}
	return gitsync.Search{Path: r.path, Environment: r.environment, Rule: swarm.DiscoverAll, Repository: strings.ToLower(name), Known: known}
}

func (r *release) checkShared(e edit) error {
	if len(e.Others) == 0 || r.allowShared {
		return nil
	}
	remedy := "List those services too, define their images separately"
	if slices.ContainsFunc(e.Others, func(c imageedit.Change) bool { return c.Environment != r.environment }) {
		remedy = "Write the tag as a variable that each environment sets under `variables:` in gitswarm.yaml"
	}
	return fmt.Errorf("nothing was pushed, because the edit would also change:\n%s%s, or pass --allow-shared", describe("  ", e.Others), remedy)
}

// push commits an edit to a branch. If the branch has moved meanwhile, it computes the edit anew.
// That cannot conflict, unlike a rebase, and finds the image even if it has moved to another file.
func (r *release) push(ctx context.Context, e edit, branch string) (result, error) {
	for attempt := 1; len(e.Files) > 0; attempt++ {
		if err := cmp.Or(r.checkOrder(ctx, e), r.checkShared(e)); err != nil {
			return result{}, err
		}
		done := e.result(branch)
		commit, err := r.repo.Commit(ctx, done.Commit, e.Files, cmp.Or(r.message, e.message()))
		if err != nil {
			return result{}, err
		}
		pushErr := r.repo.Push(ctx, commit, branch)
		if pushErr == nil {
			done.Commit, done.Pushed = commit, true
			return done, nil
		}
		if err := sleep.For(ctx, 200*time.Millisecond+rand.N(time.Second)); err != nil { // spreads out competing jobs
			return result{}, err
		}
		head, err := r.fetch(ctx, branch)
		if err != nil || head.Revision.Commit() == done.Commit || attempt == maxAttempts {
			return result{}, fmt.Errorf("%w\nCheck that you may push to %s. For a protected branch, use --pull-request", pushErr, branch)
		}
		fmt.Fprintf(r.app.Stderr, "%s has a new commit, trying again\n", branch)
		if e, err = r.edit(ctx, head); err != nil {
			return result{}, err
		}
	}
	return e.result(branch), nil
}
