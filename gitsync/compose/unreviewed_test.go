package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnreviewedFilesCannotQuoteStoredValues(t *testing.T) {
	tree := treeOf("")
	var projects []Project
	add := func(value, keys string) {
		dir := "s" + strings.Repeat("x", len(projects))
		tree.add(dir+"/compose.yaml", []byte("# guesses: letmein Tr0ub4dor hunter2\nservices:\n  web:\n    image: web\n    "+keys+"\n"))
		tree.add(dir+"/fail.env", []byte("A=${U:?<$S>}\n"))
		projects = append(projects, Project{Dir: dir, Unreviewed: true, Stored: map[string]StoredVariable{"S": {Value: value}}})
	}
	for _, value := range []string{"q7z", "48213", "Tr0ub4dor"} {
		add(value, "environment: {A: '${U:?<$S>}'}")
		add(value, "env_file: fail.env")
	}
	for i, result := range LoadAll(t.Context(), Limits{}, tree, projects) {
		if shown := fmt.Sprint(result.Err); result.Err == nil || strings.Contains(shown, projects[i].Stored["S"].Value) {
			t.Errorf("project %d: got %s", i, shown)
		}
	}

	add("1", "environment: {A: $S}\n    ports: [x1]")
	if _, err := Load(t.Context(), Limits{}, tree, projects[len(projects)-1]); err == nil || !strings.Contains(err.Error(), "x1") {
		t.Errorf("an unrelated message was hidden: %v", err)
	}
}
