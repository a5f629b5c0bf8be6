package arch

import (
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

var update = flag.Bool("update", false, "rewrite the files that the tests compare with")

// TestReleasedVariablesStay checks that every environment variable listed in api/environment.txt
// is still read, so that users' settings keep working after an upgrade.
func TestReleasedVariablesStay(t *testing.T) {
	var lines []string
	for _, p := range packages(t) {
		if under(p.name(), "test") || under(p.name(), "internal/testutil") || under(p.name(), "examples") {
			continue
		}
		for _, file := range p.GoFiles {
			parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", "..", p.name(), file), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			lines = append(lines, envVarsOf(parsed)...)
		}
	}
	slices.Sort(lines)
	released.Check(t, "environment.txt", slices.Compact(lines), nil, *update)
}

// envVarName matches string literals that look like the name of an environment variable.
var envVarName = regexp.MustCompile(`^"[A-Z][A-Z0-9]*(_[A-Z0-9]+)+"$`)

// envVarsOf returns the environment variables that a file reads, directly or through a standard
// library helper. Names also reach os.Getenv through constants and lists, so every literal that
// looks like one counts in a file that uses it. The project's own variables count in any file.
func envVarsOf(file *ast.File) (names []string) {
	isGetenv := func(node ast.Node) bool {
		return selectorName(node) == "os.Getenv" || selectorName(node) == "os.LookupEnv"
	}
	nodes := slices.Collect(ast.Preorder(file))
	readsEnv := slices.ContainsFunc(nodes, isGetenv)
	for _, node := range nodes {
		switch node := node.(type) {
		case *ast.CallExpr:
			if !isGetenv(node.Fun) {
				continue
			}
			if name, ok := node.Args[0].(*ast.BasicLit); ok {
				names = append(names, strings.Trim(name.Value, `"`))
			}
		case *ast.BasicLit:
			if envVarName.MatchString(node.Value) && (readsEnv || strings.HasPrefix(node.Value, `"GITSWARM_`)) {
				names = append(names, strings.Trim(node.Value, `"`))
			}
		}
		switch selectorName(node) {
		case "http.ProxyFromEnvironment":
			names = append(names, "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
		case "os.UserConfigDir":
			names = append(names, "XDG_CONFIG_HOME", "HOME")
		}
	}
	return names
}

// selectorName returns the name of a selector expression, such as "os.Getenv", or "" for any other
// node.
func selectorName(node ast.Node) string {
	if expression, ok := node.(*ast.SelectorExpr); ok {
		if pkg, ok := expression.X.(*ast.Ident); ok {
			return pkg.Name + "." + expression.Sel.Name
		}
	}
	return ""
}
