package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/generate"
)

func loadGenerated(t *testing.T, project Project, files map[string]string) (Loaded, error) {
	tree := treeOf("")
	for name, text := range files {
		tree.add("shop/"+name, []byte(text))
	}
	project.Name, project.Dir = "shop", "shop"
	return Load(t.Context(), Limits{}, tree, project)
}

func TestGeneratedVariablesActAsStoredOnes(t *testing.T) {
	loaded, err := loadGenerated(t, Project{
		Generated: map[string]string{"KEPT": "kept-value-1", "SET": "generated-2", "FIXED": "generated-3", "UNDECLARED": "generated-4"},
		Stored:    map[string]StoredVariable{"SET": {Value: "by-the-user"}}, Variables: map[string]string{"FIXED": "in-git"},
	}, map[string]string{
		".env": "KEPT=development\nURL=db://${NEW}\n",
		"compose.yaml": `include: [part.yaml]
services:
  web: {image: web, environment: [KEPT, SET, FIXED, URL, "UNDECLARED=${UNDECLARED:-none}"]}
  debug: {image: web, profiles: [debug], environment: [UNUSED]}
x-gitswarm:
  generate: {KEPT: {length: 16, alphabet: hex}, SET: , FIXED: {}, UNUSED: {}, UNDECLARED: {}}
`,
		"part.yaml":             "x-gitswarm: {generate: {NEW: {shared: true}}}\n",
		"compose.override.yaml": "x-gitswarm:\n  generate:\n    KEPT: {length: 20}\n    UNDECLARED: !reset null\n",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"KEPT": "kept-value-1", "SET": "by-the-user", "FIXED": "in-git", "UNDECLARED": "none", "URL": "db://" + generate.Placeholder("NEW")}
	if got := loaded.Stack.Services[0].Task.Env; !maps.Equal(got, want) {
		t.Errorf("environment = %v", got)
	}
	const declared = "[{FIXED 32 alphanumeric false false} {KEPT 20 hex false true} {NEW 32 alphanumeric true true} " +
		"{SET 32 alphanumeric false false} {UNUSED 32 alphanumeric false false}]"
	if got := fmt.Sprint(loaded.Generated()); got != declared {
		t.Errorf("declarations = %s", got)
	}
	redact, _ := loaded.StoredIn("web")
	if !slices.Contains(redact, "kept-value-1") || !loaded.SecretEnv("web", "KEPT") || strings.Contains(loaded.Hide("got kept-value-1"), "kept-value") {
		t.Errorf("the value is not secret; nodes redact %q", redact)
	}
}

func TestGeneratedVariablesAreNeverRevealed(t *testing.T) {
	for key, want := range map[string]string{
		"user: $S":                         "compose.yaml:2: services.web.user: this key would reveal the generated variable S; pass secrets",
		`environment: {A: "${U:?a${S}b}"}`: dependsOnStored,
	} {
		_, err := loadGenerated(t, Project{Generated: map[string]string{"S": "abcdefgh"}, Unreviewed: true},
			map[string]string{"compose.yaml": "x-gitswarm: {generate: {S: {}}} # a guess is not redacted: abcdefgh\nservices: {web: {image: web, " + key + "}}\n"})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "abcdefgh") {
			t.Errorf("%s: got %v", key, err)
		}
	}
}
