package gitsync

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func hasCommit(report Report) bool { return report.Commit != nil }

func TestFollowsTagsAndFullNamesWhereverTheRepositoryIs(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"a": "1"})
	r.git("tag", "light")
	r.push("two", map[string]string{"a": "2"})
	r.git("tag", "-a", "v1.2.3", "-m", "release")
	r.git("tag", "-a", "latest", "-m", "release", "v1.2.3") // a tag of a tag
	r.push("three", map[string]string{"a": "3"})
	r.git("push", "-q", "origin", "--tags")

	server, keys := newGitServer(t, r), newSSHServer(t, filepath.Dir(r.bare))
	for place, at := range map[string]struct {
		source     swarm.Source
		credential swarm.Credential
	}{
		"http":  {server.source(), tokenCredential},
		"ssh":   {keys.source(), swarm.Credential{SSHKey: keys.user, KnownHosts: keys.knownHosts()}},
		"local": {swarm.Source{ID: "s1", URL: r.bare}, swarm.Credential{}},
	} {
		for ref, want := range map[string][2]string{
			"light": {"light", "1"}, "v1.2.3": {"v1.2.3", "2"}, "refs/tags/v1.2.3": {"v1.2.3", "2"}, "latest": {"latest", "2"},
			"main": {"main", "3"}, "refs/heads/main": {"main", "3"}, "": {"main", "3"},
		} {
			source := at.source
			source.Branch = ref
			f := follow(t, New(Config{Dir: t.TempDir()}), source, at.credential)
			commit := f.next("a commit", hasCommit).Commit
			if got := read(t, commit.Tree, "a"); got != want[1] || commit.Revision.Branch() != want[0] {
				t.Errorf("%s, %q: %s with %q", place, ref, commit.Revision.Short(), got)
			}
			f.stop()
		}
	}
}

func TestSeesATagThatMoves(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	r.push("one", map[string]string{"a": "1"})
	r.git("tag", "-a", "live", "-m", "one")
	r.git("push", "-q", "origin", "live")
	server := newGitServer(t, r)
	source := server.source()
	source.Branch = "live"
	f := follow(t, New(Config{Dir: t.TempDir()}), source, tokenCredential)
	f.next("a commit", hasCommit)
	second := r.push("two", map[string]string{"a": "2"})
	r.git("tag", "-f", "-a", "live", "-m", "two")
	r.git("push", "-q", "--force", "origin", "live")
	f.ask()
	f.commit(second)
}

// TestReadsACommitByItsID as the CI of a forge names it.
func TestReadsACommitByItsID(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	old := r.push("one", map[string]string{"a": "1"})
	tip := r.push("two", map[string]string{"a": "2"})
	server := newGitServer(t, r)
	ask := func(source swarm.Source, id string) (Report, string) {
		source.Branch = id
		f := follow(t, New(Config{Dir: t.TempDir()}), source, tokenCredential)
		defer f.stop()
		report := f.next("an answer", func(r Report) bool { return r.Commit != nil || r.Problem != nil })
		if report.Commit == nil {
			return report, ""
		}
		return report, report.Commit.Revision.Branch() + " " + read(t, report.Commit.Tree, "a")
	}
	local := swarm.Source{ID: "s1", URL: r.bare}
	if _, got := ask(server.source(), tip); got != "main 2" {
		t.Errorf("the branch's newest commit is %q", got)
	}
	if _, got := ask(local, old); got != "commit 1" {
		t.Errorf("an older commit on this machine is %q", got)
	}
	if report, _ := ask(server.source(), old); report.Problem == nil || !strings.Contains(report.Problem.Error(), "specify the branch") {
		t.Errorf("a commit that the server does not give: %v", report.Problem)
	}
	r.run(r.bare, "git", "config", "uploadpack.allowReachableSHA1InWant", "true")
	if report, got := ask(server.source(), old); got != "commit 1" {
		t.Errorf("an older commit is %q: %v", got, report.Problem)
	}
}
