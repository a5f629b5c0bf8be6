package gitsync

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestTheManualHasEveryKeyOfGitswarmYAML checks that the example in docs/reference/gitswarm-yaml.md is
// valid and that its tables list exactly the keys that the parser accepts.
func TestTheManualHasEveryKeyOfGitswarmYAML(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("..", "docs", "reference", "gitswarm-yaml.md"))
	if err != nil {
		t.Fatal(err)
	}
	page := string(data)
	_, example, _ := strings.Cut(page, "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	all, findings := parseListing(ListingFile, []byte(example), swarm.DiscoverAll)
	if len(findings) > 0 || len(all.environments) != 2 || len(all.networks) != 2 {
		t.Errorf("example parsed as %+v; findings: %v", all, findings)
	}

	_, environments, _ := strings.Cut(page, "\n## environments\n")
	environments, networks, _ := strings.Cut(environments, "\n## networks\n")
	networks, commitStatus, _ := strings.Cut(networks, "\n## commit_status\n")
	commitStatus, pullRequests, _ := strings.Cut(commitStatus, "\n## pull_requests\n")
	pullRequests, imageUpdates, _ := strings.Cut(pullRequests, "\n## image_updates\n")
	imageUpdates, previews, _ := strings.Cut(imageUpdates, "\n## previews\n")
	for _, part := range []struct{ text, unknown string }{
		{environments, "environments: {a: {stacks: [{unknown: 1}]}}"},
		{networks, "networks: [{name: x, unknown: 1}]"},
		{commitStatus, "commit_status: {unknown: 1}"},
		{pullRequests, "pull_requests: {unknown: 1}"},
		{imageUpdates, "image_updates: {unknown: 1}"},
		{previews, "previews: {unknown: 1}"},
	} {
		_, findings := parseListing(ListingFile, []byte(part.unknown), swarm.DiscoverAll)
		if len(findings) == 0 {
			t.Fatalf("%s was accepted, want an error", part.unknown)
		}
		_, keys, _ := strings.Cut(findings[0].Text, "valid keys: ")
		var documented []string
		for _, row := range regexp.MustCompile("(?m)^\\| `([a-z0-9_]+)` \\|").FindAllStringSubmatch(part.text, -1) {
			documented = append(documented, row[1])
		}
		for _, key := range strings.Split(keys, ", ") {
			if !strings.Contains(" "+strings.Join(documented, " ")+" ", " "+key+" ") {
				t.Errorf("key %s is not documented", key)
			}
		}
		if known := strings.Count(keys, ",") + 1; len(documented) != known {
			t.Errorf("documented keys = %v, want %s", documented, keys)
		}
	}
}
