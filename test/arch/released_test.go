package arch

import (
	"errors"
	"flag"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

var update = flag.Bool("update", false, "add the current exported API to api/go.txt; use once per release")

// TestReleasedNamesStay checks that programs that import the module's packages still compile
// with later releases. api/go.txt lists the released API, with types, fields and methods.
// Interfaces may gain methods, and structs may gain fields.
func TestReleasedNamesStay(t *testing.T) {
	lines, aliases := exported(t)
	released.Check(t, "go.txt", lines, func(line string) string { return resolve(line, aliases) }, *update)
}

// qualified matches a qualified name in api/go.txt, such as swarm.Task or nodeagent/network.Config.
var qualified = regexp.MustCompile(`\w[\w/.-]*\.\w+`)

// relocated has the internal types that appear in released signatures under a former name. Other
// modules cannot name such types, so moving them breaks nothing.
var relocated = strings.NewReplacer(
	"manager/internal/control.RestorePlan", "internal/control.PlannedRestore",
	"manager/internal/control.", "internal/control.",
	"internal/timers.", "internal/util/timers.",
)

// resolve replaces type aliases in line with their targets, so that a moved type compares equal.
func resolve(line string, aliases map[string]string) string {
	head, signature, _ := strings.Cut(line, " ") // the declared name is not resolved
	signature = relocated.Replace(signature)
	for range 3 { // an alias may refer to another alias
		signature = qualified.ReplaceAllStringFunc(signature, func(name string) string {
			if target, ok := aliases[name]; ok {
				return target
			}
			return name
		})
	}
	return head + " " + signature
}

// exported returns the module's public API and the target of each of its type aliases.
func exported(t *testing.T) (lines []string, aliases map[string]string) {
	t.Helper()
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{if .Export}}{{.ImportPath}}={{.Export}}{{end}}")
	for _, p := range packages(t) {
		if name := p.name(); !under(name, "test") && !under(name, "internal/testutil") && p.Name != "main" {
			list.Args = append(list.Args, p.ImportPath)
		}
	}
	out, err := list.Output()
	if err != nil {
		t.Fatalf("compile packages: %v", err)
	}
	files := make(map[string]string)
	for _, line := range strings.Fields(string(out)) {
		path, file, _ := strings.Cut(line, "=")
		files[path] = file
	}
	imp := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		if files[path] == "" {
			return nil, errors.New("package was not compiled")
		}
		return os.Open(files[path])
	})

	aliases = make(map[string]string)
	for path := range files {
		name, ours := strings.CutPrefix(path, module)
		if !ours || under(name, "cmd") || under(name, "test") || under(name, "examples") {
			continue
		}
		compiled, err := imp.Import(path)
		if err != nil {
			t.Fatalf("read package %s: %v", path, err)
		}
		addAliases(aliases, compiled.Scope())
		if !slices.Contains(strings.Split(name, "/"), "internal") {
			lines = append(lines, apiLines(name, compiled.Scope())...)
		}
	}
	slices.Sort(lines)
	return lines, aliases
}

func addAliases(aliases map[string]string, scope *types.Scope) {
	for _, name := range scope.Names() {
		if object, ok := scope.Lookup(name).(*types.TypeName); ok && object.IsAlias() {
			aliases[typeString(object.Type())] = typeString(types.Unalias(object.Type()))
		}
	}
}
