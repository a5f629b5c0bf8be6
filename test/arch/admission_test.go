package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestOnlyAdmissionChangesWhatRuns checks that every command which changes the desired state of a
// stack is handed straight to admission. A command that is kept in a variable could go anywhere.
func TestOnlyAdmissionChangesWhatRuns(t *testing.T) {
	changes := func(e ast.Expr) bool {
		name, ok := e.(*ast.Ident)
		return ok && (name.Name == "AcceptStacks" || name.Name == "Operate")
	}
	entrances := []string{"Admit", "admit", "admitAs", "proposalOf", "write"}
	admitted, files := 0, token.NewFileSet()
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && slices.Contains([]string{"../../test", "../../internal/testutil", "../../bin", "../../.git"}, path) {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/testdata/") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
			switch node := node.(type) {
			case *ast.AssignStmt:
				if field, ok := node.Lhs[0].(*ast.SelectorExpr); !ok || !changes(field.Sel) {
					return true
				}
			case *ast.KeyValueExpr:
				if !changes(node.Key) {
					return true
				}
				if call, ok := parents[len(parents)-2].(*ast.CallExpr); ok {
					if method, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains(entrances, method.Sel.Name) {
						admitted++
						return true
					}
				}
			default:
				return true
			}
			t.Errorf("%s changes the desired state past policy, the data guard and approval: pass the command to Store.Admit", files.Position(node.Pos()))
			return true
		})
		return nil
	})
	if err != nil || admitted == 0 {
		t.Fatalf("found %d commands: %v", admitted, err)
	}
}
