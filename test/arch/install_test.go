package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// `go install PACKAGE@VERSION` refuses a module that has a replace or exclude directive.
func TestModulesCanBeInstalled(t *testing.T) {
	directive := regexp.MustCompile(`(?m)^\s*(replace|exclude)\b.*`)
	for _, name := range []string{"../../go.mod", "../../builder/go.mod"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if line := directive.Find(text); line != nil {
			t.Errorf("%s breaks go install: %s", name, line)
		}
	}
}

// Without a replace directive, the builder's module could only require an earlier commit of the main
// module. It has a generated copy of the protocol instead.
func TestBuilderHasTheCurrentProtocol(t *testing.T) {
	const regenerate = "go test ./test/arch -run TestBuilderHas -update"
	sources, _ := filepath.Glob("../../internal/buildproto/*.go") // the pattern is valid
	if len(sources) == 0 {
		t.Fatal("internal/buildproto has no files")
	}
	for _, source := range sources {
		if strings.HasSuffix(source, "_test.go") {
			continue
		}
		text, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		want := "// Code generated from /internal/buildproto by `" + regenerate + "`. DO NOT EDIT.\n\n" + string(text)
		name := filepath.Join("../../builder/internal/buildproto", filepath.Base(source))
		if *update {
			if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := os.ReadFile(name); string(got) != want {
			t.Errorf("%s is out of date; run %s", name, regenerate)
		}
	}
}
