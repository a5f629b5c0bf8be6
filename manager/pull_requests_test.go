package manager

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/feedback"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// withForge serves the site's repository from a fake forge and has the manager handle its pull
// requests.
func (s *site) withForge(kind, listing string) *forgetest.Forge {
	s.Helper()
	previews, _ := s.withPreviews()
	forge, address := s.serveOnForge(kind)
	forges := feedback.Config{
		Store: s.config.Store, Blobs: s.config.Blobs, Commits: s.config.Syncer, Secrets: noSecrets{}, Client: s.client, Log: s.manager.log,
	}
	s.config.Feedback = feedback.New(forges)
	reviewer := feedback.NewReviewer(forges, previews)
	reviewer.Links = previews
	s.config.Reviews = reviewer
	s.lead()
	reviewer.Planner, previews.Stacks = s.manager, s.manager

	cluster, _ := s.config.Store.View().Cluster()
	cluster.SecretName = []byte("of this cluster")
	s.propose(store.Command{PutCluster: &cluster})
	s.image("1")
	s.image("2")
	s.source = "to be added"
	s.push(map[string]string{"gitswarm.yaml": listing, "shop/compose.yaml": web("1", withData)})
	var err error
	s.source, err = s.manager.AddSource(s.Context(), control.NewSource{
		URL: address, Branch: "main", Approved: true, Credential: swarm.Credential{Username: "ana", Password: forgetest.Token},
	}, "ana")
	must(s.T, err)
	s.healthy("shop")
	return forge
}

// openPull opens or updates a pull request and notifies the manager, as a webhook would.
func (s *site) openPull(forge *forgetest.Forge, pull forgetest.Pull, files map[string]string) forgetest.Pull {
	s.Helper()
	pull = s.addPull(forge, pull, files)
	s.manager.Announce(s.source)
	return pull
}

// addPull opens or updates a pull request without notifying the manager.
func (s *site) addPull(forge *forgetest.Forge, pull forgetest.Pull, files map[string]string) forgetest.Pull {
	s.Helper()
	pull.Commit, pull.Base = s.pullRequest("feature", files), "main"
	for _, refs := range []string{"refs/pull", "refs/merge-requests"} {
		s.git(s.repo, "update-ref", fmt.Sprintf("%s/%d/head", refs, pull.Number), pull.Commit)
	}
	forge.Open(pull)
	return pull
}

// waitForComment waits until the pull request has exactly one comment and it contains all of texts.
func (s *site) waitForComment(forge *forgetest.Forge, number int, texts ...string) forgetest.Note {
	s.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		comments, missing := forge.Comments(number), ""
		for _, text := range texts {
			if len(comments) != 1 || !strings.Contains(comments[0].Text, text) {
				missing = text
			}
		}
		if missing == "" {
			return comments[0]
		}
		if time.Now().After(end) {
			source, _ := s.config.Store.View().Source(s.source)
			s.Fatalf("%q not found in comments %+v; %s", missing, comments, source.Unreviewed)
		}
	}
}

func TestPullRequestGetsCommentAndPreviewUntilClosed(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("gitea", allowPreviews+"pull_requests: {comment: true, preview: true, forge: gitea}\n")
	pull := s.openPull(forge, forgetest.Pull{Number: 7}, map[string]string{"shop/compose.yaml": web("2", withData)})
	first := s.waitForComment(forge, 7, "merged into `main@", "replace shop/web", "**The preview is running.**", "It serves `"+pull.Commit[:7]+"`.\n\n- https://pr-7.shop.example.org")
	s.waitForImage("pr-7-shop", "2")

	s.openPull(forge, pull, map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n")})
	if now := s.waitForComment(forge, 7, "cannot be rolled out", "privileged", "The preview could not start"); now.ID != first.ID {
		t.Error("a new comment was posted instead of editing the first")
	}
	forge.Delete(first.ID)
	s.openPull(forge, pull, map[string]string{"shop/compose.yaml": web("2", withData)})
	if now := s.waitForComment(forge, 7, "replace shop/web"); now.ID == first.ID {
		t.Error("the deleted comment was not replaced")
	}

	pull.Closed = true
	forge.Open(pull)
	s.manager.Announce(s.source)
	s.waitForRemoval("pr-7-shop")
	s.until("the pull request's state is deleted", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return len(source.Reviews) == 0
	})
	if record := s.record("shop"); record.Removing || record.Accepted.Content == "" {
		t.Errorf("production changed: %+v", record)
	}
}

// A fork also cannot make the managers contact an arbitrary registry.
func TestForkIsPlannedWithoutSecrets(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("github", allowPreviews+"pull_requests: {comment: true, preview: true, forge: github}\n")
	pull := s.openPull(forge, forgetest.Pull{Number: 8, Fork: true}, map[string]string{
		"shop/compose.yaml": web("1", "    env_file: app.env\n"), "shop/app.env": s.encrypted("encrypted/app.env"),
	})
	s.waitForComment(forge, 8, "is not decrypted for a pull request from a fork", "gitswarm preview apply --name pr-8 --ref "+pull.Commit)
	elsewhere := strings.Replace(web("1", ""), "REGISTRY/", "localhost:1/", 1)
	s.openPull(forge, pull, map[string]string{"shop/compose.yaml": elsewhere})
	s.waitForComment(forge, 8, "from a registry that no stack uses")
	if stacks := s.config.Store.View().Stacks(); len(stacks) != 1 {
		t.Errorf("got %d stacks, want 1", len(stacks))
	}
}

// The forge stores the comment, but its response is lost and the leader then changes.
func TestLostCommentResponseCreatesNoDuplicate(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("github", "pull_requests: {comment: true, forge: github}\n")
	forge.Lose(1)
	s.openPull(forge, forgetest.Pull{Number: 7}, map[string]string{"shop/compose.yaml": web("2", withData)})
	s.waitForComment(forge, 7, "replace shop/web")
	s.until("the source reports the lost response", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Unreviewed, "pull request 7: ")
	})
	s.lead()
	s.until("the comment is recorded", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return len(source.Reviews) == 1 && source.Reviews[0].Comment != 0 && source.Unreviewed == ""
	})
	s.waitForComment(forge, 7, "replace shop/web")
}

// A failover triggers the update here, because a new leader does not wait for the retry interval.
func TestCommentUpdatesWhenImageAppears(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("gitlab", "pull_requests: {comment: true, forge: gitlab}\n")
	s.openPull(forge, forgetest.Pull{Number: 7}, map[string]string{"shop/compose.yaml": web("3", withData)})
	s.waitForComment(forge, 7, "cannot be rolled out", "waiting: ")
	s.image("3")
	s.lead()
	s.waitForComment(forge, 7, "makes **2 changes** in 1 stack.\n")
}

func TestSlowForgeDoesNotBlockOtherSources(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("github", "pull_requests: {comment: true, forge: github}\n")
	requests := make(chan string, 100)
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/api/") {
			forge.Else.ServeHTTP(w, r)
			return
		}
		requests <- r.URL.Path
		<-r.Context().Done()
	}))
	t.Cleanup(func() { slow.CloseClientConnections(); slow.Close() })
	_, err := s.manager.AddSource(t.Context(), control.NewSource{
		URL: slow.URL + "/team/stacks", Branch: "main", Approved: true, Credential: swarm.Credential{Username: "ana", Password: forgetest.Token},
	}, "ana")
	must(t, err)
	<-requests
	s.openPull(forge, forgetest.Pull{Number: 7}, map[string]string{"shop/compose.yaml": web("2", withData)})
	s.waitForComment(forge, 7, "replace shop/web")
}

func TestMissingTokenScopeIsShownOnSource(t *testing.T) {
	s := newSite(t)
	s.withForge("gitea", "pull_requests: {comment: true, forge: gitea}\n")
	must(t, s.manager.SetSource(t.Context(), s.source, control.SourceChange{Credential: control.CredentialChange{Password: "another"}}, "ana"))
	s.manager.Announce(s.source)
	s.until("the source reports the missing token scopes", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Unreviewed, "the token needs the scopes read:repository and write:issue")
	})
}
