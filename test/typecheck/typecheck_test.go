//go:build typecheck

package typecheck

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api"
)

const (
	project = "../../manager/page/tsconfig.json"
	tools   = "../../bin/typecheck"
)

func TestScriptsMatchTheAPI(t *testing.T) {
	write(t, filepath.Join(tools, "api.d.ts"), openAPI(t).declarations())
	if output, err := tsc(project); err != nil {
		t.Fatalf("tsc: %v\n%s", err, output)
	}
}

func TestARenameInTheAPIFailsTheTypeCheck(t *testing.T) {
	const history = "/v1/stacks/{stack}/history"
	for name, test := range map[string]struct {
		rename       func(*document)
		script, word string // of the expected error
	}{
		"field of a response": {
			func(d *document) { renameKey(d.Components.Schemas["HistoryEntry"].Properties, "approvedBy") },
			"history.js", "approvedBy",
		},
		"field of the live state": {
			func(d *document) { renameKey(d.Components.Schemas["Problem"].Properties, "action") },
			"problems.js", "action",
		},
		"field of a request": {
			func(d *document) { renameKey(d.Components.Schemas["RedeployBody"].Properties, "pull") },
			"actions.js", "pull",
		},
		"query parameter": {
			func(d *document) {
				for _, p := range d.Paths[history]["get"].Parameters {
					p.Name = "other_" + p.Name
				}
			},
			"history.js", "before",
		},
		"route": {func(d *document) { renameKey(d.Paths, history) }, "history.js", "no such route"},
	} {
		t.Run(name, func(t *testing.T) {
			doc, dir := openAPI(t), t.TempDir()
			test.rename(doc)
			base, err := filepath.Abs(project)
			if err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Join(dir, "api.d.ts"), doc.declarations())
			write(t, filepath.Join(dir, "tsconfig.json"), fmt.Sprintf(`{"extends": %q, "files": ["api.d.ts"]}`, base))

			output, err := tsc(dir)
			for line := range strings.Lines(output) {
				if err != nil && strings.Contains(line, "/"+test.script+"(") && strings.Contains(line, test.word) {
					t.Log(strings.TrimSpace(line))
					return
				}
			}
			t.Errorf("tsc reported no error about %q in %s: %v\n%s", test.word, test.script, err, output)
		})
	}
}

func renameKey[V any](values map[string]V, key string) {
	values[key+"Renamed"] = values[key]
	delete(values, key)
}

func openAPI(t *testing.T) *document {
	t.Helper()
	data, err := api.New(api.Config{}).Document()
	if err != nil {
		t.Fatal(err)
	}
	var doc document
	if err := json.Unmarshal(data, &doc); err != nil {
		t.Fatal(err)
	}
	return &doc
}

func tsc(project string) (string, error) {
	output, err := exec.Command(filepath.Join(tools, "node_modules/.bin/tsc"), "--checkJs", "--project", project).CombinedOutput()
	return string(output), err
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}
