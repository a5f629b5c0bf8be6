package gitsync

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestDeployRulesAreParsedOrRefusedWithTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"stacks: [{path: a}]": "<nil>",
		"stacks: [{path: a, name: db}, {path: b, after: db}]":           "&{[] map[b:[db]]}",
		"stacks: [{path: a, name: db},\n     {path: b, after: a}]":      `gitswarm.yaml:4: after: this environment has no stack named "a"`,
		"stacks: [{path: a, after: [b]},\n     {path: b, after: [a]}]":  "gitswarm.yaml:4: after: the stacks form a cycle (a after b after a)",
		"stacks: [{path: a, after: a}]":                                 "cycle (a after a)",
		"windows: [{days: Mon-FRIDAY, from: 9:00, to: 17:30}]":          "{62 540 1050 }",
		"windows: {days: [sat-sun, 'tue, wed'], time_zone: Asia/Tokyo}": "{77 0 1440 Asia/Tokyo}",
		"windows: [{from: '22:00', to: '00:00'}]":                       "{127 1320 0 }",
		"windows: []":                            "gitswarm.yaml:3: windows must have",
		"windows: [{days: []}]":                  "days is empty",
		"windows: [{days: mo}]":                  `invalid day "mo"`,
		"windows: [{from: 9am}]":                 `invalid time "9am"`,
		"windows: [{from: 9:00, to: 09:00}]":     "from and to are equal",
		"windows: [{time_zone: Local}]":          "can differ between nodes",
		"windows: [{time_zone: Europe/Nowhere}]": "unknown time zone",
	} {
		dir, stack := t.TempDir(), &fstest.MapFile{Data: []byte("services: {web: {image: web}}")}
		listing := &fstest.MapFile{Data: []byte("\ufeffenvironments:\r\n  production:\r\n    " + text)}
		if err := os.CopyFS(dir, fstest.MapFS{ListingFile: listing, "a/compose.yaml": stack, "b/compose.yaml": stack}); err != nil {
			t.Fatal(err)
		}
		commit, err := FromDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		found, err := Discover(commit.Tree, Search{Rule: swarm.DiscoverAll})
		got := fmt.Sprint(found.Deploy)
		for _, stack := range found.Stacks {
			if len(stack.Findings) > 0 {
				err = &ListingError{Findings: stack.Findings}
			}
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
