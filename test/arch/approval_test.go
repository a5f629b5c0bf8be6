package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// inspectProduct visits the syntax of the product's files whose paths match a pattern.
func inspectProduct(t *testing.T, pattern string, visit func(file string, node ast.Node)) {
	t.Helper()
	selected, visited := regexp.MustCompile(pattern), 0
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(filepath.ToSlash(path), "../../")
		if err == nil && entry.IsDir() && slices.Contains([]string{"test", "testdata", "bin", ".git"}, entry.Name()) {
			return filepath.SkipDir
		}
		isSource := strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go")
		if err != nil || !isSource || !selected.MatchString(name) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if visited++; err == nil {
			for node := range ast.Preorder(file) {
				visit(name, node)
			}
		}
		return err
	})
	if err != nil || visited == 0 {
		t.Fatalf("read %d files: %v", visited, err)
	}
}

func TestPlanIDsHaveOneDerivation(t *testing.T) {
	var found []string
	inspectProduct(t, ".", func(file string, node ast.Node) {
		if text, ok := node.(*ast.BasicLit); ok && strings.HasPrefix(text.Value[1:], "p-") {
			found = append(found, file+" has the prefix")
		}
		if name, ok := node.(*ast.SelectorExpr); ok && name.Sel.Name == "ID" && types.ExprString(name.X) == "approval" {
			found = append(found, file+" derives an ID")
		}
	})
	want := []string{"internal/approval/approval.go has the prefix", "manager/admit_approval.go derives an ID"}
	if !slices.Equal(found, want) {
		t.Errorf("got %q, want %q: make plans with offer", found, want)
	}
}

// internal/approval/legacy.go is left out: it decodes the approvals that earlier releases stored only as text.
func TestAdmissionDoesNotSearchMessages(t *testing.T) {
	const admission = `^(manager/(admit|appl|approve|commit|discover|inputs|plan|removals|renamed_stack|variables)\w*\.go|` +
		`manager/internal/guard/|internal/approval/approval|internal/control/switch|policy/(storage|deletion)|` +
		`internal/cli/(stack/(approve|apply|plan)|cluster/init)\.go)`
	search := regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|LastIndex|Replace|Split|Fields|Trim[PS])|\.(Find|Match)\w*String`)
	message := regexp.MustCompile(`(?i)\b(text|why|detail|reason|message)\b|\.Error\(\)`)
	inspectProduct(t, admission, func(file string, node ast.Node) {
		if call, ok := node.(*ast.CallExpr); ok && search.MatchString(types.ExprString(call.Fun)) {
			if code := types.ExprString(call); message.MatchString(code) {
				t.Errorf("%s: %s depends on a message: use a swarm.Risk or a code", file, code)
			}
		}
	})
}
