package gitsync

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// The parser lists a mapping's valid keys when it meets an unknown one.
func TestJSONSchemaHasTheKeysOfTheParser(t *testing.T) {
	data, err := os.ReadFile("../docs/schemas/gitswarm.json")
	var root any
	if err != nil || json.Unmarshal(data, &root) != nil {
		t.Fatalf("cannot read the schema: %v", err)
	}
	var check func(value any, document string)
	check = func(value any, document string) {
		schema, ok := value.(map[string]any)
		if alternatives, _ := schema["anyOf"].([]any); !ok || alternatives != nil {
			for _, alternative := range alternatives {
				check(alternative, document)
			}
			return
		}
		var want string
		_, findings := parseListing(ListingFile, fmt.Appendf(nil, document, "{unknown: 1}"), swarm.DiscoverAll)
		if len(findings) > 0 && schema["items"] == nil {
			_, want, _ = strings.Cut(findings[0].Text, "valid keys: ")
		}
		properties, _ := schema["properties"].(map[string]any)
		if got := strings.Join(slices.Sorted(maps.Keys(properties)), ", "); got != want {
			t.Errorf("%s: internal/schema has the keys %q, the parser %q", document, got, want)
		}
		for name, child := range properties {
			check(child, fmt.Sprintf(document, "{"+name+": %s}"))
		}
		check(schema["items"], fmt.Sprintf(document, "[%s]"))
		check(schema["additionalProperties"], fmt.Sprintf(document, "{a: %s}"))
	}
	check(root, "%s")
}
