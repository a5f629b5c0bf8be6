package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// Permissions come from the tracked branch. Package previews tests the Compose settings that are
// always forbidden.
func TestPullRequestCannotRaiseItsPermissions(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	labelled := "    labels: {team: blue}\n"
	s.push(map[string]string{"gitswarm.yaml": allowPreviews, ruleFile: teamRule, "shop/compose.yaml": web("1", labelled)})
	s.healthy("shop")
	for _, c := range []struct {
		name, want string
		files      map[string]string
	}{
		{"allows itself a production secret", "may not read the external secret db", map[string]string{
			"gitswarm.yaml":     strings.Replace(allowPreviews, "most: 2", "most: 2, secrets: [db]", 1),
			"shop/compose.yaml": web("1", labelled+"    secrets: [db]\nsecrets: {db: {external: true}}\n"),
		}},
		{"deletes a rule", "add the label team (rule at " + ruleFile, map[string]string{ruleFile: "", "shop/compose.yaml": web("1", "")}},
		{"grants itself an exception", "add the label team (rule at " + ruleFile, map[string]string{
			ruleFile:            teamRule + "exceptions: [{rule: team, stack: pr-1-shop, owner: ana, until: 2999-12-31}]\n",
			"shop/compose.yaml": web("1", ""),
		}},
		{"reads outside the repository", "is outside the repository", map[string]string{"shop/compose.yaml": web("1", labelled+"    env_file: ../../repo.env\n")}},
	} {
		s.git(s.repo, "checkout", "-q", "main")
		_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: "pr-1", Ref: s.pullRequest("feature", c.files), Stacks: []swarm.StackName{"shop"}}, "ben")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

// The preview's name and host template here combine to the production host name.
func TestPreviewCannotTakeProductionHost(t *testing.T) {
	s := newSite(t)
	previews, _ := s.withPreviews()
	s.image("1")
	s.push(map[string]string{"gitswarm.yaml": allowPreviews, "shop/compose.yaml": web("1", withData)})
	s.healthy("shop")
	commit := s.pullRequest("feature", map[string]string{"shop/compose.yaml": web("1", strings.Replace(withData, "shop.example.org", "example.org", 1))})
	_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: "shop", Ref: commit}, "ben")
	if want := "shop.example.org in a preview, which belongs to shop/web"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if endpoint, _ := s.config.Store.View().Endpoint("shop-shop/web"); len(endpoint.Routes) > 0 {
		t.Errorf("preview routes = %+v, want none", endpoint.Routes)
	}
}
