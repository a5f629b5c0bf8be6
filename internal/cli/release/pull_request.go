package release

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/forge"
)

const tokenVariable = "GITSWARM_FORGE_TOKEN"

// propose opens a pull request for an edit of the base branch. If one is open for the same
// services, it adds a commit to it, which keeps whatever reviewers have pushed there.
func (r *release) propose(ctx context.Context, base edit) (result, error) {
	if err := r.connectForge(base.parent); err != nil {
		return result{}, err
	}
	branch, e, err := r.proposalBranch(ctx, base)
	if err != nil {
		return result{}, err
	}
	done, err := r.push(ctx, e, branch)
	if err != nil {
		return result{}, err
	}
	title, body, _ := strings.Cut(strings.TrimSpace(cmp.Or(r.message, base.message())), "\n")
	want := forge.Proposal{Head: branch, Base: r.branch, Title: title, Body: strings.TrimSpace(body)}
	pull, err := r.openOrEdit(ctx, want, done.Pushed)
	done.PullRequest, done.URL = pull.Number, pull.URL
	return done, err
}

func (r *release) openOrEdit(ctx context.Context, want forge.Proposal, changed bool) (forge.Proposal, error) {
	pull, found, err := r.api.FindPullRequest(ctx, want.Head, want.Base)
	switch {
	case found && changed:
		return pull, r.api.EditPullRequest(ctx, pull.Number, want.Title, want.Body)
	case found || err != nil:
		return pull, err
	}
	if pull, err = r.api.OpenPullRequest(ctx, want); err != nil {
		if pull, found, _ = r.api.FindPullRequest(ctx, want.Head, want.Base); found {
			return pull, nil // another job was faster, or the response was lost
		}
	}
	return pull, err
}

// proposalBranch returns the branch for the pull request and the edit to push to it. Branches are
// numbered, so that one that remains from a finished pull request need not be overwritten.
func (r *release) proposalBranch(ctx context.Context, base edit) (string, edit, error) {
	prefix, last := r.branchPrefix(), 0
	suffixes, err := r.repo.Branches(ctx, prefix)
	if err != nil {
		return "", edit{}, err
	}
	for _, suffix := range suffixes {
		if number, err := strconv.Atoi(suffix); err == nil {
			last = max(last, number)
		}
	}
	branch, next := prefix+strconv.Itoa(last), prefix+strconv.Itoa(last+1)
	_, open, err := r.api.FindPullRequest(ctx, branch, r.branch) // also checks the token before anything is pushed
	if err != nil || last == 0 {
		return next, base, err
	}
	head, err := r.fetch(ctx, branch)
	if err != nil {
		return "", edit{}, err
	}
	if justPushed := slices.Equal(head.Parents, []string{base.parent.Revision.Commit()}); !open && !justPushed {
		return next, base, nil
	}
	e, err := r.edit(ctx, head)
	return branch, e, err
}

// branchPrefix identifies the services of a release, whatever their images.
func (r *release) branchPrefix() string {
	hash := sha256.New()
	fmt.Fprintln(hash, r.branch, r.path, r.environment)
	for _, target := range r.targets {
		fmt.Fprintln(hash, target.Stack, target.Service)
	}
	return fmt.Sprintf("gitswarm/release/%s-%.4x-", r.targets[0].Stack, hash.Sum(nil))
}

func (r *release) connectForge(commit *gitsync.Commit) error {
	address, password := r.repo.URL, ""
	if parsed, err := url.Parse(address); err == nil && parsed.User != nil {
		password, _ = parsed.User.Password()
		parsed.User = nil
		address = parsed.String()
	}
	web, err := gitsync.WebAddress(address)
	if err != nil {
		return fmt.Errorf("open a pull request: %w", err)
	}
	kind := strings.ToLower(r.forge)
	if settings, _ := gitsync.FindPullRequests(commit.Tree, r.search()); settings != nil { // the editor has checked the file
		kind = cmp.Or(kind, settings.Forge)
	}
	if settings, _ := gitsync.FindCommitStatus(commit.Tree, r.search()); settings != nil {
		kind = cmp.Or(kind, settings.Forge)
	}
	if r.api, err = forge.At(web, kind); err != nil {
		return fmt.Errorf("unknown forge type for %s; pass --forge with github, gitlab, gitea or forgejo", web.Host)
	}
	r.api.Client, r.api.Token = http.DefaultTransport, cmp.Or(strings.TrimSpace(os.Getenv(tokenVariable)), password)
	if r.api.Token == "" {
		return errors.New("--pull-request needs an API token; set " + tokenVariable)
	}
	return nil
}
