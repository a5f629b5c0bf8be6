package gitsync

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

var update = flag.Bool("update", false, "add the keys of gitswarm.yaml to api/gitswarm-yaml.txt (run once per release)")

// TestReleasedKeysOfGitswarmYAMLStay checks that no released key is removed, so that existing
// repositories keep working. It reads the current keys from the JSON Schema, which
// TestJSONSchemaHasTheKeysOfTheParser compares with the parser.
func TestReleasedKeysOfGitswarmYAMLStay(t *testing.T) {
	data, err := os.ReadFile("../docs/schemas/gitswarm.json")
	if err != nil {
		t.Fatal(err)
	}
	var root any
	if err := json.Unmarshal(data, &root); err != nil {
		t.Fatal(err)
	}
	lines := schemaKeys("", root)
	slices.Sort(lines)
	released.Check(t, "gitswarm-yaml.txt", slices.Compact(lines), nil, *update)
}

// schemaKeys returns the paths of all keys below the one that a JSON Schema describes.
func schemaKeys(path string, value any) (keys []string) {
	schema, ok := value.(map[string]any)
	if !ok {
		return nil
	}
	properties, _ := schema["properties"].(map[string]any)
	for name, child := range properties {
		key := strings.TrimPrefix(path+"."+name, ".")
		keys = append(append(keys, key), schemaKeys(key, child)...)
	}
	alternatives, _ := schema["anyOf"].([]any)
	for _, alternative := range alternatives {
		keys = append(keys, schemaKeys(path, alternative)...)
	}
	return slices.Concat(keys, schemaKeys(path+"[]", schema["items"]), schemaKeys(path+".NAME", schema["additionalProperties"]))
}
