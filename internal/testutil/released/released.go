// Package released checks backward compatibility against the lists in api/. Each line of those
// lists is a released name that users or other programs rely on. The package never removes a line.
// It is for tests only.
package released

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Required is the suffix of an "OWNER takes NAME TYPE" line for a required parameter. A required
// parameter may become optional, but not the reverse.
const Required = ", required"

// Check compares the current API with the released one in api/FILE. It fails the test for each
// released line that is missing, and for each parameter that has become required. If update is set,
// it adds new lines to the file.
//
// If a normalize function is given, it is applied to the lines before they are compared.
func Check(t testing.TB, file string, current []string, normalize func(line string) string, update bool) {
	t.Helper()
	if normalize == nil {
		normalize = func(line string) string { return line }
	}
	name := filepath.Join(root(t), "api", file)
	data, err := os.ReadFile(name)
	if err != nil && !(update && errors.Is(err, fs.ErrNotExist)) {
		t.Fatal(err)
	}
	listed := strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' })

	optional := func(line string) string { return strings.TrimSuffix(normalize(line), Required) }
	for _, line := range without(listed, current, optional) {
		t.Errorf("api/%s: released entry %q is missing: restore it, or delete the line and give the upgrade step in CHANGELOG.md", file, line)
	}
	for _, line := range newlyRequired(listed, without(current, listed, normalize), normalize) {
		t.Errorf("api/%s: %q was not required when it was released: make it optional, because existing callers do not set it", file, line)
	}
	added := without(current, listed, optional)
	if !update || len(added) == 0 {
		return
	}
	all := slices.Concat(listed, added)
	slices.Sort(all)
	if err := os.WriteFile(name, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// without returns the lines that are not in others, compared after normalization.
func without(lines, others []string, normalize func(string) string) (rest []string) {
	known := make(map[string]bool)
	for _, line := range others {
		known[normalize(line)] = true
	}
	for _, line := range lines {
		if !known[normalize(line)] {
			rest = append(rest, line)
		}
	}
	return rest
}

// newlyRequired returns the added lines that break compatibility. These are required parameters
// added to a command, route or object that has already been released.
func newlyRequired(listed, added []string, normalize func(string) string) (lines []string) {
	normalized := make([]string, len(listed))
	for i, line := range listed {
		normalized[i] = normalize(line)
	}
	for _, line := range added {
		owner, field, _ := strings.Cut(normalize(line), " takes ")
		name, _, _ := strings.Cut(field, " ")
		part := owner
		if end := strings.LastIndex(name, "."); end >= 0 {
			part += " takes " + name[:end+1]
		}
		released := slices.ContainsFunc(normalized, func(other string) bool {
			return other == part || part != owner && strings.HasPrefix(other, part)
		})
		if released && strings.HasSuffix(line, Required) {
			lines = append(lines, line)
		}
	}
	return lines
}

// root returns the nearest directory with a go.mod at or above the package under test.
func root(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			t.Fatal("go.mod not found in any parent directory")
		}
		dir = filepath.Dir(dir)
	}
}
