package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// A filter is the argument of -run or -skip, or of the looped function in scripts/soak.
	testFilter  = regexp.MustCompile(`(?: -run| -skip| looped \S+) '?([^'\s]+)`)
	testPackage = regexp.MustCompile(` (\./[\w/]+)`)
	testFunc    = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	e2eFilter   = regexp.MustCompile(`(?m)^(\w+_E2E) := (.+)$`)
)

// TestFiltersInScriptsMatchTests guards against renamed tests: go test succeeds when a filter
// matches nothing, so a stage would pass without running them.
func TestFiltersInScriptsMatchTests(t *testing.T) {
	for _, name := range []string{"Makefile", "scripts/packages", "scripts/soak"} {
		text := readFile(t, filepath.Join("..", "..", name))
		for _, found := range e2eFilter.FindAllStringSubmatch(text, -1) {
			text = strings.ReplaceAll(text, "$("+found[1]+")", found[2])
		}
		for line := range strings.Lines(text) {
			filter := testFilter.FindStringSubmatch(line)
			if filter == nil || filter[1] == "^$$" || filter[1] == "$(RUN)" { // benchmarks run no tests; the user sets RUN
				continue
			}
			for _, dir := range testPackage.FindAllStringSubmatch(line, -1) {
				tests := testNames(t, dir[1])
				topLevel, _, _ := strings.Cut(filter[1], "/") // the rest selects subtests
				for pattern := range strings.SplitSeq(topLevel, "|") {
					if !slices.ContainsFunc(tests, regexp.MustCompile(pattern).MatchString) {
						t.Errorf("%s: %s matches no test in %s", name, pattern, dir[1])
					}
				}
			}
		}
	}
}

// testNames returns the tests in a directory, regardless of build tags.
func testNames(t *testing.T, dir string) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		for _, found := range testFunc.FindAllStringSubmatch(readFile(t, file), -1) {
			names = append(names, found[1])
		}
	}
	return names
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
