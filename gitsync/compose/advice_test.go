package compose

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestAdviceForAMissingSecretFileIsToEncryptIt(t *testing.T) {
	for keys, want := range map[string]string{
		"volumes: ['./tls.key:/k.txt:ro']":   "; encrypt it with `gitswarm secret encrypt shop/tls.key`",
		"volumes: ['./a.json:/token.json']":  "; encrypt it with `gitswarm secret encrypt shop/a.json`",
		"volumes: ['./api_token:/run/t:ro']": "if the service needs it, encrypt its content",
		"volumes: ['./keyboard.txt:/k.txt']": "; add it (encrypt anything secret first",
		"env_file: db":                       "; encrypt it with `gitswarm secret encrypt shop/db`",
		"secrets: [db]":                      "; encrypt it with `gitswarm secret encrypt 'shop/my db'`",
		"configs: [db]":                      "; encrypt it with `gitswarm secret encrypt shop/id_rsa`",
	} {
		tree := treeOf("services: {web: {image: web, " + keys + "}}\nsecrets: {db: {file: my db}}\nconfigs: {db: {file: id_rsa}}\n")
		loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
		if got := fmt.Sprint(loaded.Findings, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", keys, got, want)
		}
	}
}

func TestUnsetOptionalVariablesAreOneRefusalWhoseCommandWorks(t *testing.T) {
	text := "services:\n"
	for i := range 68 {
		text += fmt.Sprintf("  web%d:\n    image: web\n    environment:\n      A: ${A%[1]d}${B%[1]d}\n", i)
	}
	project := Project{Dir: "shop", Name: "shop", Stored: map[string]StoredVariable{"PASSWORD": {Value: "correct-horse-9"}}}
	_, err := Load(t.Context(), Limits{}, treeOf(text), project)
	refused, ok := errors.AsType[*Error](err)
	if !ok || len(refused.Findings) != 1 || !strings.HasPrefix(refused.Findings[0].Text, "136 variables") {
		t.Fatalf("got %v, want one refusal for 136 variables", err)
	}
	_, assignments, _ := strings.Cut(refused.Findings[0].Text, "`gitswarm var set shop ")
	for assignment := range strings.FieldsSeq(strings.TrimSuffix(assignments, "`")) {
		project.Stored[strings.TrimSuffix(assignment, "=")] = StoredVariable{}
	}
	if _, err := Load(t.Context(), Limits{}, treeOf(text), project); err != nil {
		t.Errorf("after the suggested command: %v", err)
	}
}

func TestARequiredVariableIsNotOfferedAnEmptyValue(t *testing.T) {
	tree := treeOf("services:\n  web:\n    image: web\n    environment:\n      A: $A\n      B: $B\n      C: ${C:?needed}\n      D: ${D:?}\n")
	tree.add("shop/.env", []byte("OTHER=1\n"))
	_, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if got := fmt.Sprint(err); !strings.Contains(got, "shop/.env: A= B=\n") || strings.Count(got, "\n") != 2 {
		t.Errorf("got %s, want one line for A and B, and one each for C and D", got)
	}
}

func TestVariablesWithoutAValueAreOneWarningForAllServices(t *testing.T) {
	tree := treeOf("services: {a: {image: web, environment: [A, B]}, b: {image: web, environment: [B, C]}}\n")
	loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
	if err != nil || len(loaded.Findings) != 1 || !strings.HasPrefix(loaded.Findings[0].Text, "A, B, C have no value") {
		t.Errorf("got %v, %v", loaded.Findings, err)
	}
}

func TestNoKeysTextLinksToTheManual(t *testing.T) {
	for _, row := range Table() {
		if text := withoutLinks(row.Text); strings.Contains(text, ".md") || strings.Contains(text, "](") {
			t.Errorf("a message says %q", text)
		}
	}
}
