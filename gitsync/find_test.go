package gitsync

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/internal/testutil/golden"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestFindsStacks runs the stories of testdata/find. In each, the comment says
// the intent and has a line "find PATH ENVIRONMENT"; the file "found" is what
// comes out.
func TestFindsStacks(t *testing.T) {
	golden.Run(t, "testdata/find", "found", os.Getenv("UPDATE") != "", func(t *testing.T, story *txtar.Archive) string {
		r := newRepository(t)
		files := map[string]string{}
		for _, file := range story.Files {
			files[file.Name] = string(file.Data) + " "
		}
		r.push("story", files)
		path, environment := question(string(story.Comment))
		got := answer(FindStacks(r.tree(), path, environment))
		if networks, err := FindNetworks(r.tree(), path); err == nil {
			for _, n := range networks {
				got += fmt.Sprintf("%s:%d: network %+v\n", n.File, n.Line, n.Network)
			}
		}
		return got
	})
}

func question(comment string) (path, environment string) {
	for line := range strings.SplitSeq(comment, "\n") {
		if rest, ok := strings.CutPrefix(line, "find "); ok {
			path, environment, _ = strings.Cut(rest, " ")
			if path == "." {
				path = ""
			}
			return path, environment
		}
	}
	return "", ""
}

func answer(found []Found, findings []swarm.Finding, err error) string {
	var b strings.Builder
	for _, f := range found {
		fmt.Fprintf(&b, "%s dir=%q files=%q", f.Name, f.Dir, f.Files)
		if len(f.EnvFiles) > 0 {
			fmt.Fprintf(&b, " env_files=%q", f.EnvFiles)
		}
		if len(f.Variables) > 0 {
			fmt.Fprintf(&b, " variables=%q", f.Variables)
		}
		if len(f.Profiles) > 0 {
			fmt.Fprintf(&b, " profiles=%q", f.Profiles)
		}
		fmt.Fprintf(&b, " refusals=%d\n", len(f.Findings))
	}
	var listing *ListingError
	if errors.As(err, &listing) {
		findings = listing.Findings
		b.WriteString("refused as a whole:\n")
	} else if err != nil {
		fmt.Fprintf(&b, "error: %v\n", err)
	}
	for _, f := range findings {
		fmt.Fprintf(&b, "%s:%d: [%s] %s\n", f.File, f.Line, f.Rule, f.Text)
	}
	return maskRevision(b.String())
}

func TestAListingErrorSaysWhereAndNotWhatItsCallerSays(t *testing.T) {
	err := &ListingError{Findings: []swarm.Finding{{File: "gitswarm.yaml", Line: 3, Text: "path is required"}, {}}}
	if got, want := err.Error(), "gitswarm.yaml:3: path is required (and 1 more)"; got != want {
		t.Errorf("it says %q, want %q", got, want)
	}
}

func maskRevision(text string) string {
	if i := strings.Index(text, "main@"); i >= 0 {
		return text[:i] + "main@REVISION" + maskRevision(text[i+len("main@1234567"):])
	}
	return text
}

func TestFindsStacksThroughLinks(t *testing.T) {
	r := newRepository(t)
	r.write(map[string]string{"base/compose.yaml": "services: {}\n"})
	for link, target := range map[string]string{"copy": "base", "away": "/etc"} {
		if err := os.Symlink(target, filepath.Join(r.work, link)); err != nil {
			t.Fatal(err)
		}
	}
	r.push("links", nil)
	found, findings, err := FindStacks(r.tree(), "", "")
	if err != nil || len(findings) != 0 || len(found) != 2 || found[1].Name != "copy" {
		t.Errorf("%+v, %+v, %v", found, findings, err)
	}
}

func TestNeverCallsAnUnreadableTreeEmpty(t *testing.T) {
	r := newRepository(t)
	r.push("one", map[string]string{"web/compose.yaml": "services: {}\n"})
	tree := r.tree()
	if err := os.RemoveAll(filepath.Join(r.bare, "objects")); err != nil {
		t.Fatal(err)
	}
	if found, _, err := FindStacks(tree, "", ""); err == nil {
		t.Errorf("found %+v", found)
	}
}

func FuzzGitswarmYAML(f *testing.F) {
	for _, seed := range []string{
		"environments: {production: {stacks: [{path: shop}]}}",
		"environments:\n  a:\n    stacks:\n      - {path: x, name: y, files: [c.yaml], env_files: [e], variables: {A: 1}}\n",
		"networks:\n  - {name: proxy, subnet: 10.9.0.0/16, ip_range: 10.9.1.0/24, gateway: 10.9.0.1, internal: true, mtu: 1400, labels: {a: b}}\n",
		"x: &a [*a]", "environments: &e\n  a: *e\n", "a: b: c", "[]", "", "---\n---\n", "\x00", "? {a: b}\n: c", "<<: {a: b}",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		all, findings := parseListing("gitswarm.yaml", data, 0)
		if (len(findings) == 0) != (all != nil) {
			t.Fatalf("%v with %d findings", all, len(findings))
		}
		for _, finding := range findings {
			if finding.Line < 1 || finding.File == "" || finding.Text == "" || finding.Class != swarm.Refused {
				t.Fatalf("%+v", finding)
			}
		}
		if all == nil {
			return
		}
		for _, network := range all.networks {
			if swarm.CheckNetworkName(network.Name) != nil || network.Check() != nil || network.Line < 1 {
				t.Fatalf("%+v", network)
			}
		}
		for _, environment := range all.environments {
			for _, stack := range environment.stacks {
				if stack.path == "" || stack.line < 1 {
					t.Fatalf("%+v", stack)
				}
			}
		}
		_ = readName(data)
	})
}
