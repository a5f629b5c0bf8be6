package manager

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
)

func TestPlanAndRejectionRedactTransformedSecret(t *testing.T) {
	s := newSite(t)
	keys, err := s.withSecrets().Recipients(t.Context(), "")
	must(t, err)
	s.image("1")
	variables := encryptFor(t, keys[0].Recipient, "PASSWORD=Tr0ub/Horse7Staple\n")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "shop/.env": variables})
	s.healthy("shop")
	check := func(what string, reported any) {
		text, err := json.Marshal(reported)
		must(t, err)
		if regexp.MustCompile(`(?i)tr0ub|horse7|it begins with`).Match(text) {
			t.Errorf("%s leaks the secret: %s", what, text)
		}
	}

	const guess = "rules: [{name: guess, when: 'service.user.startsWith(\"Tr\")', message: it begins with Tr}]\n"
	for _, key := range []string{
		`user: "${PASSWORD}"`, `cap_add: ["${PASSWORD}"]`, `volumes: ["./${PASSWORD}:/data"]`, `volumes: ["/etc/${PASSWORD}:/data"]`,
		`deploy: {placement: {constraints: ["node.labels.a==${PASSWORD}"]}}`,
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"shop/.env": variables, ".gitswarm/policies/guess.yaml": guess,
			"shop/compose.yaml": "services: {web: {image: " + s.registry + "/web:1, " + key + "}}\n",
		} {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Source: s.source, Dir: dir})
		must(t, err)
		check(key, result)
	}

	s.push(map[string]string{"shop/compose.yaml": web("1", "    cap_add: [\"${PASSWORD}\"]\n")})
	s.until("the commit is rejected", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "capability")
	})
	check("rejected capability", s.record("shop").Problem)
}
