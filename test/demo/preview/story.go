package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// waitTimeout bounds each wait.
const waitTimeout = time.Minute

// The two versions of gitswarm.yaml. Both enable commit statuses and pull request comments. With
// the first version, CI creates the previews. With the second, the cluster creates them.
const (
	previewsByCI = `commit_status: {forge: gitea, reasons: true}
pull_requests: {comment: true}
previews: {host: "{name}.{host}"}
`
	previewsByCluster = `commit_status: {forge: gitea, reasons: true}
pull_requests: {comment: true, preview: true}
previews: {host: "{name}.{host}"}
`
)

const production = "shop.example.org"

// warnPolicy is a repository policy that only warns and blocks nothing.
const warnPolicy = "use: {memory-limit: warn}\n"

// A pullRequest describes a pull request and its first commit.
type pullRequest struct {
	branch, title, body string
	files               map[string]string
}

// run opens four pull requests: one that deploys, one that violates a policy, one that crashes, and
// one that is reviewed in a browser.
func (s *stage) run(ctx context.Context) error {
	for _, act := range []func(context.Context) error{s.setUp, s.goodChange, s.rejectedChange, s.failingChange, s.reviewInBrowser} {
		if err := act(ctx); err != nil {
			return err
		}
	}
	s.Say("done")
	return nil
}

func (s *stage) setUp(ctx context.Context) error {
	s.Say("act 1: the cluster deploys from the repository, and CI creates previews of its pull requests")
	if err := errors.Join(s.repo.Write(shop("v1", "")), s.repo.Write(map[string]string{"gitswarm.yaml": previewsByCI, ".gitswarm/policies/team.yaml": warnPolicy})); err != nil {
		return err
	}
	if _, err := s.repo.Push("Run the shop"); err != nil {
		return err
	}
	source, err := s.addSource(ctx)
	if err != nil {
		return err
	}
	s.source = source
	if err := s.setUpCI(ctx, source); err != nil {
		return err
	}
	_, err = s.repo.Push("Preview pull requests")
	return err
}

// goodChange previews, updates and merges a pull request.
func (s *stage) goodChange(ctx context.Context) error {
	s.Say("act 2: a developer opens a pull request")
	change := pullRequest{"front-page", "Show the new front page", "It starts with what is new this week.", shop("v2", "")}
	number, commit, err := s.openPullRequest(ctx, change)
	if err != nil {
		return err
	}
	output, err := s.waitForCI(ctx, commit, "success")
	if err != nil {
		return err
	}
	login := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(output)
	if login == nil {
		return errors.New("no password in the CI log")
	}
	name := fmt.Sprintf("pr-%d", number)
	preview := name + "." + production
	if err := s.waitForComment(ctx, number, "a single comment shows the plan and the preview URL", commit[:7], "https://"+preview); err != nil {
		return err
	}
	if err := s.waitForVersion(ctx, preview, login[1], "v2"); err != nil {
		return err
	}

	s.Say("the developer pushes another commit")
	if commit, err = s.repo.Propose(change.branch, "Put the search on top", shop("v3", "")); err != nil {
		return err
	}
	if _, err := s.waitForCI(ctx, commit, "success"); err != nil {
		return err
	}
	if err := s.waitForVersion(ctx, preview, login[1], "v3"); err != nil {
		return err
	}
	if err := s.waitForVersion(ctx, production, "", "v1"); err != nil {
		return err
	}
	if err := s.waitForComment(ctx, number, "the comment is updated for the new commit", commit[:7], "The preview is running"); err != nil {
		return err
	}
	if err := s.screenshot(ctx, "pull-request.png", fmt.Sprintf("/pulls/%d", number)); err != nil {
		return err
	}

	if _, err := s.merge(ctx, number, "success", "healthy"); err != nil {
		return err
	}
	if err := s.waitForVersion(ctx, production, "", "v3"); err != nil {
		return err
	}
	return s.waitForRemoval(ctx, name)
}

// rejectedChange opens a pull request that violates a policy and merges it anyway.
func (s *stage) rejectedChange(ctx context.Context) error {
	s.Say("act 3: a pull request adds a privileged container")
	number, commit, err := s.openPullRequest(ctx, pullRequest{"sensors", "Read the host's sensors", "The shop needs privileged mode for this.", shop("v3", "    privileged: true\n")})
	if err != nil {
		return err
	}
	output, err := s.waitForCI(ctx, commit, "failure")
	if err != nil {
		return err
	}
	if !strings.Contains(output, "privileged") {
		return errors.New("the CI log does not give the reason for the failure")
	}
	if err := s.waitForComment(ctx, number, "the comment names the violated rule", "privileged"); err != nil {
		return err
	}
	s.Say("the pull request is merged anyway, and the cluster rejects the commit")
	if commit, err = s.mergeExpectingFailure(ctx, number, "privileged"); err != nil {
		return err
	}
	s.Say("CI finds no preview to remove")
	_, err = s.waitForCI(ctx, commit, "success")
	return err
}

// failingChange opens a pull request whose application exits after startup. The cluster creates the
// preview, without CI.
func (s *stage) failingChange(ctx context.Context) error {
	s.Say("act 4: revert that change and let the cluster create previews, without CI")
	if err := errors.Join(s.repo.Write(shop("v3", "")), s.repo.Write(map[string]string{"gitswarm.yaml": previewsByCluster, workflow: ""})); err != nil {
		return err
	}
	if _, err := s.repo.Push("Leave previews to the cluster"); err != nil {
		return err
	}
	number, _, err := s.openPullRequest(ctx, pullRequest{"upgrade", "Upgrade the shop", "This version crashes one second after startup.", shop("v4", "")})
	if err != nil {
		return err
	}
	if err := s.waitForComment(ctx, number, "the comment reports that the preview failed", "The preview failed"); err != nil {
		return err
	}
	s.Say("the pull request is merged anyway, and the cluster rolls it back")
	if _, err := s.mergeExpectingFailure(ctx, number, "rolled back"); err != nil {
		return err
	}
	if err := s.waitForRemoval(ctx, fmt.Sprintf("pr-%d", number)); err != nil {
		return err
	}
	return s.screenshot(ctx, "commits.png", "/commits/branch/main")
}

// mergeExpectingFailure merges a pull request that must fail to deploy, and checks that production
// is unchanged.
func (s *stage) mergeExpectingFailure(ctx context.Context, number int, reason string) (commit string, err error) {
	if commit, err = s.merge(ctx, number, "failure", reason); err != nil {
		return "", err
	}
	return commit, s.waitForVersion(ctx, production, "", "v3")
}

// waitForVersion waits until host serves the given version.
func (s *stage) waitForVersion(ctx context.Context, host, password, version string) error {
	return s.until(ctx, "https://"+host+" serves "+version, func() bool {
		return strings.Contains(s.get(ctx, host, password), "hello from "+version+" ")
	})
}

func (s *stage) waitForRemoval(ctx context.Context, preview string) error {
	return s.until(ctx, "the preview is removed", func() bool {
		text, exit := s.Lab.Run(ctx, "preview", "ls")
		return exit == 0 && !strings.Contains(text, preview)
	})
}

// until waits for cond and logs how long that took.
func (s *stage) until(ctx context.Context, desc string, cond func() bool) error {
	start := time.Now()
	if err := lab.Poll(ctx, s.timeout, desc, cond); err != nil {
		return err
	}
	s.Mark("%s, after %.1f s", desc, time.Since(start).Seconds())
	return nil
}

// openPullRequest pushes p's branch and opens the pull request.
func (s *stage) openPullRequest(ctx context.Context, p pullRequest) (number int, commit string, err error) {
	if commit, err = s.repo.Propose(p.branch, p.title, p.files); err != nil {
		return 0, "", err
	}
	var created struct {
		Number int `json:"number"`
	}
	err = s.forge.Call(ctx, http.MethodPost, s.forge.RepoPath("/pulls"), map[string]string{"title": p.title, "body": p.body, "head": p.branch, "base": "main"}, &created)
	s.Mark("pull request %d is open: %s", created.Number, p.title)
	return created.Number, commit, err
}

// waitForComment waits until the pull request's comment contains every string in want. It returns
// an error if there is more than one comment.
func (s *stage) waitForComment(ctx context.Context, number int, desc string, want ...string) error {
	_, err := s.commentWhen(ctx, number, desc, func(comment string) bool {
		return !slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(comment, part) })
	})
	return err
}

// commentWhen waits until the pull request's only comment is as wanted, and prints and returns it.
func (s *stage) commentWhen(ctx context.Context, number int, desc string, wanted func(string) bool) (string, error) {
	var all []struct {
		Body string `json:"body"`
	}
	err := s.until(ctx, desc, func() bool {
		err := s.forge.Call(ctx, http.MethodGet, s.forge.RepoPath(fmt.Sprintf("/issues/%d/comments", number)), nil, &all)
		return err == nil && len(all) > 0 && wanted(all[0].Body)
	})
	if len(all) > 0 {
		for line := range strings.Lines(all[0].Body) {
			s.Say("  > %s", strings.TrimRight(line, "\n"))
		}
	}
	if err != nil {
		return "", err
	}
	if len(all) != 1 {
		return "", fmt.Errorf("pull request %d has %d comments", number, len(all))
	}
	return all[0].Body, nil
}

// merge merges a pull request and waits until the merge commit's status has the given state. The
// status description must contain the given text.
func (s *stage) merge(ctx context.Context, number int, state, want string) (commit string, err error) {
	pull := s.forge.RepoPath(fmt.Sprintf("/pulls/%d", number))
	if err := lab.Poll(ctx, waitTimeout, "Gitea merges the pull request", func() bool { // Gitea first checks for conflicts
		return s.forge.Call(ctx, http.MethodPost, pull+"/merge", map[string]string{"Do": "squash"}, nil) == nil
	}); err != nil {
		return "", err
	}
	s.Mark("pull request %d is merged", number)
	if err := s.repo.Pull(); err != nil {
		return "", err
	}
	var merged struct {
		Commit string `json:"merge_commit_sha"`
	}
	if err := s.forge.Call(ctx, http.MethodGet, pull, nil, &merged); err != nil {
		return "", err
	}
	var description string
	if err := s.until(ctx, "the commit status is "+state, func() bool {
		description = s.statusOf(ctx, merged.Commit, state)
		return description != ""
	}); err != nil {
		return "", err
	}
	s.Say("  > %s", description)
	if !strings.Contains(description, want) {
		return "", fmt.Errorf("commit status does not contain %q", want)
	}
	return merged.Commit, nil
}

// statusOf returns the description of gitswarm's commit status with the given state, or "" if there
// is none yet.
func (s *stage) statusOf(ctx context.Context, commit, state string) string {
	var all []struct {
		Context     string `json:"context"`
		State       string `json:"status"`
		Description string `json:"description"`
	}
	if err := s.forge.Call(ctx, http.MethodGet, s.forge.RepoPath("/commits/"+commit+"/statuses?sort=recentupdate"), nil, &all); err != nil {
		return ""
	}
	for _, status := range all { // CI posts statuses too
		if status.Context == "gitswarm" && status.State == state {
			return status.Description
		}
	}
	return ""
}
