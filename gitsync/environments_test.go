package gitsync

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestEnvironmentIsInferredOnlyIfItIsCertain(t *testing.T) {
	const running, other = "{stacks: [{path: shop}]}", "{stacks: [{path: shop, name: other}]}"
	for _, test := range []struct{ environments, previous, want string }{
		{"production: " + running + ", staging: " + other, "", "production <nil>"},
		{"production: " + other + ", staging: " + running, "", "staging <nil>"},
		{"production: " + running + ", staging: " + running, "staging", "staging <nil>"},
		{"production: " + running + ", staging: " + running, "", "production and staging each list"},
		{"production: " + other + ", staging: " + other, "", "no environment lists all running stacks [shop]"},
		{"renamed: " + running, "production", "renamed <nil>"},
		{"staging: " + other, "production", "no environment lists"},
		{"only: " + other, "", "only <nil>"},
	} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{
			ListingFile:         {Data: []byte("environments: {" + test.environments + "}")},
			"shop/compose.yaml": {Data: []byte("services: {web: {image: web}}")},
		}); err != nil {
			t.Fatal(err)
		}
		commit, err := FromDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		found, err := Discover(commit.Tree, Search{Infer: true, Previous: test.previous, Known: map[swarm.StackName]string{"shop": "shop"}})
		if got := fmt.Sprintln(found.Environment, err); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
