package manager

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// rollBackPassword rolls back, and approves that PASSWORD gets an earlier value.
func (s *site) rollBackPassword(to swarm.Revision) {
	s.Helper()
	_, err := s.manager.Rollback(s.Context(), "shop", to, "ana")
	s.approveRevivedPassword(err)
}

func (s *site) approveRevivedPassword(err error) {
	s.Helper()
	s.refuses(err, "variable PASSWORD would get back a value that has been replaced")
	if strings.Contains(err.Error(), "first") {
		s.Errorf("the request for approval shows a value: %v", err)
	}
	_, err = s.manager.Approve(s.Context(), regexp.MustCompile(`p-[0-9a-f]+`).FindString(err.Error()), "ana")
	must(s.T, err)
}

func (s *site) storesVariable(name, want string) {
	s.Helper()
	if got, _ := s.manager.Variable(s.Context(), "shop", name, false); got != want {
		s.Fatalf("the stored %s is %q, want %q", name, got, want)
	}
}

func TestRefusedVariablesAreTakenBack(t *testing.T) {
	s := siteWithVariables(t)
	s.pushWeb("1", "    environment: {PASSWORD: '${PASSWORD:?}'}\n    user: ${OWNER_KEY:-root}\n")
	s.healthy("shop")
	s.variablesEnd(control.VariablesRequest{Remove: []string{"PASSWORD"}}, changelog.Failed)
	s.storesVariable("PASSWORD", "first")
	s.variablesEnd(control.VariablesRequest{Revert: true}, changelog.Succeeded)

	s.variablesEnd(control.VariablesRequest{Set: map[string]string{"OWNER_KEY": "nobody"}}, changelog.Failed)
	s.storesVariable("OWNER_KEY", "")
	s.variablesEnd(control.VariablesRequest{Expose: []string{"OWNER_KEY"}}, changelog.Succeeded)
	s.storesVariable("OWNER_KEY", "nobody")
}

func TestRollbackToAChangeTakesBackOnlyTheSettingsThatItUses(t *testing.T) {
	const keys = "    environment: [PASSWORD, MODE]\n"
	s := siteWithVariables(t)
	s.setVariable("MODE", "live")
	s.pushWeb("1", keys)
	good := s.healthy("shop").Rollout.ID
	s.pushWeb("2", keys+"    command: ['${LATER:-none}']\n")
	s.healthy("shop")
	s.variablesEnd(control.VariablesRequest{Set: map[string]string{"PASSWORD": "second", "MODE": "sandbox", "LATER": "needed"}}, changelog.Succeeded)

	_, err := s.manager.RollbackToRollout(t.Context(), "shop", good, "ana")
	must(t, err)
	s.runsImageWithPassword("1", "second")
	s.variablesRendered()
	for name, want := range map[string]string{"PASSWORD": "second", "MODE": "live", "LATER": "needed"} {
		s.storesVariable(name, want)
	}
	if r := s.record("shop"); r.Rollout.ID != good+3 || r.Problem == nil {
		t.Errorf("got rollout %d and the problem %+v; want one rollout, and the newest commit to stay rolled back", r.Rollout.ID, r.Problem)
	}
}
