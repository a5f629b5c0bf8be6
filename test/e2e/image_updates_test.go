//go:build builds

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/status"
)

const updatedStack = `services:
  web:
    image: %[1]s/app:%[2]s # keep this comment
    stop_grace_period: 1s
    ports: ["8080:8080"]
    volumes: [uploads:/uploads]
    deploy: {update_config: {monitor: 3s}}
    x-gitswarm:
      update: {%[3]s}
      backup: {keep: 5}
  db:
    image: %[1]s/base:1
    entrypoint: [/app]
    stop_grace_period: 1s
    volumes: [data:/data]
    x-gitswarm:
      backup: {command: [sh, -c, "test ! -e /data/broken && echo dump"], restore: cat}
volumes: {data: {}, uploads: {}}
`

// updateStory is a cluster of three managers that tracks a repository at Gitea.
type updateStory struct {
	*cluster
	forge *gitea.Server
}

type updatePull struct {
	Number             int
	Title, Body, State string
	Head               struct{ SHA string }
}

func TestImageUpdatesGoThroughGitea(t *testing.T) {
	s := newUpdateStory(t)
	for _, step := range []func(){
		s.waitsForMinAgeAcrossALeaderChange, s.editsThePullRequestInPlace, s.backsUpBeforeTheRollout,
		s.dropsARolledBackVersion, s.closesObsoleteAndRemembersDeclined, s.commitsAMovedTagToABranchThatRequiresSignatures,
	} {
		step()
		t.Log("\n" + s.run("image", "outdated", "--all"))
	}
}

func newUpdateStory(t *testing.T) *updateStory {
	onFive.take(t)
	s := &updateStory{cluster: &cluster{hosts: &hosts{}, t: t}}
	var err error
	s.forge, err = gitea.Start(t.Context(), t.TempDir(), "stacks")
	must(t, err)
	t.Cleanup(func() { s.forge.Close() })
	s.Cluster, err = shared.NewCluster(3)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			s.explain()
		}
		must(t, s.close())
	})
	address, stop, err := s.Forward(strings.TrimPrefix(s.forge.URL, "http://"))
	must(t, err)
	t.Cleanup(stop)
	for _, h := range s.Hosts {
		must(t, h.StartDaemon(t.Context()))
	}
	must(t, s.Form(3, lab.Typed(t.Context())))
	must(t, s.PushApp("1.2-alpine"))
	must(t, s.PushBase(t.Context(), "base:1"))

	s.repo, _, err = s.NewRepo("stacks")
	must(t, err)
	must(t, s.repo.MoveTo(s.forge.CloneURL()))
	must(t, s.repo.Write(map[string]string{"gitswarm.yaml": "image_updates: {email: team@example.org}\n" +
		"pull_requests: {forge: gitea, preview: true}\npreviews: {host: '{name}.{host}'}\n"}))
	_, err = s.repo.Push("begin")
	must(t, err)
	token := filepath.Join(filepath.Dir(s.repo.Work), "token")
	must(t, os.WriteFile(token, []byte(s.forge.BotToken), 0o600))
	s.run("source", "add", "--repo", "http://"+address+"/team/stacks.git", "--branch", "main", "--git-token-file", token, "--yes")
	s.commit("1.2-alpine", "track: minor, min_age: 40s")
	return s
}

func (s *updateStory) run(args ...string) string {
	s.t.Helper()
	return s.on(s.leader(), 0, args...)
}

func (s *updateStory) call(method, path string, in, out any) {
	s.t.Helper()
	must(s.t, s.forge.Call(s.t.Context(), method, s.forge.RepoPath(path), in, out))
}

func (s *updateStory) commit(tag, policy string) {
	s.t.Helper()
	must(s.t, s.repo.Pull())
	must(s.t, s.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(updatedStack, s.Registry, tag, policy)}))
	commit, err := s.repo.Push("shop: " + tag)
	must(s.t, err)
	s.run("status", "--wait", "--revision", commit, "--timeout", "3m")
}

// eventually has the cluster check the registry until a claim holds.
func (s *updateStory) eventually(claim string, holds func() bool) {
	s.t.Helper()
	var refreshed time.Time
	must(s.t, lab.Poll(s.t.Context(), 3*time.Minute, claim, func() bool {
		if time.Since(refreshed) > 3*time.Second { // stay within the request budget
			s.leader().Run(s.t.Context(), "image", "outdated", "--refresh")
			refreshed = time.Now()
		}
		return holds()
	}))
}

func (s *updateStory) prints(text string, args ...string) {
	s.t.Helper()
	s.eventually(fmt.Sprint(args, " prints ", text), func() bool {
		out, _ := s.leader().Run(s.t.Context(), args...)
		return strings.Contains(out, text)
	})
}

func (s *updateStory) serves(version string) {
	s.t.Helper()
	s.eventually("the shop serves "+version, func() bool {
		body, _ := lab.Get(s.t.Context(), s.Client(), "http://"+s.Hosts[0].Address+":8080/")
		return strings.Contains(body, version)
	})
}

// latest waits until there are exactly so many pull requests, and the last one is as described.
func (s *updateStory) latest(number int, tag, state string) updatePull {
	s.t.Helper()
	var pulls []updatePull
	s.eventually(fmt.Sprintf("pull request %d for %s is the last one and %s", number, tag, state), func() bool {
		s.call(http.MethodGet, "/pulls?state=all", nil, &pulls)
		return len(pulls) == number && pulls[0].Title == "shop: update web to "+tag && pulls[0].State == state
	})
	return pulls[0]
}

func (s *updateStory) merge(number int) {
	s.t.Helper()
	s.until("Gitea merges the pull request", func() bool {
		return s.forge.Call(s.t.Context(), http.MethodPost, s.forge.RepoPath(fmt.Sprintf("/pulls/%d/merge", number)), map[string]string{"Do": "squash"}, nil) == nil
	})
}

func (s *updateStory) update() status.ImageUpdate {
	var images []api.OutdatedImage
	s.eventually("the cluster has seen a version", func() bool {
		out, _ := s.leader().Run(s.t.Context(), "image", "outdated", "-o", "json")
		return json.Unmarshal([]byte(out), &images) == nil && len(images) == 1 && len(images[0].Updates) > 0
	})
	return images[0].Updates[0]
}

func (s *updateStory) waitsForMinAgeAcrossALeaderChange() {
	for _, tag := range []string{"1.9", "2.0-alpine", "1.9-rc1-alpine"} {
		must(s.t, s.PushApp(tag))
	}
	published := time.Now()
	must(s.t, s.PushApp("1.3-alpine"))
	before, old := s.update(), s.leader()
	old.Kill()
	s.until("another manager leads", func() bool { return s.leader() != old })
	must(s.t, old.StartDaemon(s.t.Context()))

	pull := s.latest(1, "1.3-alpine", "open")
	if age := time.Since(published); age < 40*time.Second || !s.update().ReadyAt.Equal(before.ReadyAt) {
		s.t.Fatalf("proposed after %s; before the leader change: %+v; now: %+v", age, before, s.update())
	}
	if !strings.Contains(pull.Body, "shop/data is backed up before") {
		s.t.Fatalf("the pull request has no plan:\n%s", pull.Body)
	}
	s.t.Log(pull.Body)
	s.prints("pr-1", "preview", "ls")
	s.prints("/pulls/1", "status")
}

func (s *updateStory) editsThePullRequestInPlace() {
	s.commit("1.2-alpine", "track: minor")
	must(s.t, s.PushApp("1.4-alpine"))
	s.latest(1, "1.4-alpine", "open")
}

func (s *updateStory) backsUpBeforeTheRollout() {
	s.run("exec", "shop/db", "--", "touch", "/data/broken")
	s.merge(1)
	s.prints("before the image update failed", "status")
	s.serves("1.2-alpine")
	s.run("exec", "shop/db", "--", "rm", "/data/broken")
	s.run("volume", "backup", "shop/data")
	s.serves("1.4-alpine")
	if events := s.run("events"); !strings.Contains(events, "shop/uploads was backed up") {
		s.t.Fatalf("the second volume was not backed up:\n%s", events)
	}

	must(s.t, s.repo.Pull())
	if text, _ := os.ReadFile(filepath.Join(s.repo.Work, "shop/compose.yaml")); string(text) != fmt.Sprintf(updatedStack, s.Registry, "1.4-alpine", "track: minor") {
		s.t.Fatalf("more than the tag changed:\n%s", text)
	}
}

func (s *updateStory) dropsARolledBackVersion() {
	must(s.t, s.PushApp("1.5-alpine", "APP_NEEDS=/missing"))
	s.latest(2, "1.5-alpine", "open")
	s.merge(2)
	s.prints("was rolled back", "image", "outdated")
	s.serves("1.4-alpine")

	// A version that is still too young shows that a check has run since the revert.
	s.commit("1.4-alpine", "track: minor, min_age: 1d")
	must(s.t, s.PushApp("1.6-alpine"))
	s.prints("1.6-alpine reaches min_age", "image", "outdated") // the table would show 1.5 first
	s.latest(2, "1.5-alpine", "closed")
}

func (s *updateStory) closesObsoleteAndRemembersDeclined() {
	s.commit("1.4-alpine", "track: minor")
	s.latest(3, "1.6-alpine", "open")
	s.commit("1.6-alpine", "track: minor")
	s.latest(3, "1.6-alpine", "closed")

	must(s.t, s.PushApp("1.7-alpine"))
	s.latest(4, "1.7-alpine", "open")
	s.call(http.MethodPatch, "/pulls/4", map[string]string{"state": "closed"}, nil)
	s.prints("1.7-alpine was declined", "image", "outdated")
}

func (s *updateStory) commitsAMovedTagToABranchThatRequiresSignatures() {
	s.commit("1.6-alpine", "track: digest, commit: true")
	s.call(http.MethodPost, "/branch_protections", map[string]any{"rule_name": "main", "enable_push": true, "require_signed_commits": true}, nil)
	must(s.t, s.PushApp("1.6-alpine", "APP_VERSION=rebuilt"))
	s.prints("unverified commit", "status")

	must(s.t, s.forge.TrustSigningKey(s.t.Context(), strings.TrimPrefix(strings.TrimSpace(s.run("image", "signing-key")), "gitswarm ")))
	s.serves("rebuilt")
	s.latest(4, "1.7-alpine", "closed")
}
