package manager

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestEnvironmentIsNotInferredForACommitThatAnEarlierReleaseRefused(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	source := func() swarm.Source { found, _ := s.config.Store.View().Source(s.source); return found }

	s.git(s.repo, "checkout", "-qb", "next")
	s.push(map[string]string{"gitswarm.yaml": "environments: {live: {stacks: [{path: shop}]}, test: {stacks: [{path: shop, name: x}]}}"})
	id, err := exec.Command("git", "-C", s.repo, "rev-parse", "HEAD").Output()
	must(t, err)
	status := source().Status
	status.Refused = []swarm.Revision{swarm.NewRevision("main", strings.TrimSpace(string(id)))}
	_, err = s.config.Store.Propose(t.Context(), store.Command{SawSource: &store.SawSource{Source: s.source, Status: status}})
	must(t, err)
	s.git(s.repo, "checkout", "-qB", "main")
	if s.synced(); source().Status.Head != status.Head {
		t.Error("the refused commit was deployed")
	}

	s.push(map[string]string{"README": "a new commit"})
	if s.synced(); source().EnvironmentName() != "live" || source().Status.Problem != "" {
		t.Errorf("after a new commit: %+v", source().Status)
	}
}

func TestEnvironmentSharesACredentialOnlyWithinItsRepository(t *testing.T) {
	s := newSite(t)
	first, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Credential: swarm.Credential{Password: "token"}}, "")
	must(t, err)
	second, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Environment: "staging", CredentialFrom: first}, "")
	must(t, err)
	if source, _ := s.config.Store.View().Source(second); source.Credential == "" {
		t.Error("staging has no credential")
	}
	if _, err := s.manager.AddSource(t.Context(), control.NewSource{URL: t.TempDir(), CredentialFrom: first}, ""); err == nil {
		t.Error("another repository got the credential")
	}
}
