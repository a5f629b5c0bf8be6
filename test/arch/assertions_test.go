package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// probes lists the methods that code may look for anywhere, because they belong to a connection, an error
// or a value from another library, and wire no feature.
var probes = []string{"CloseWrite", "NetConn", "ConnectionState", "CloseIdleConnections", "GRPCStatus", "MarshalText", "Unwrap"}

// variants lists the interfaces that tell several implementations of the product apart.
var variants = []string{
	"internal/cli/environment.listValue", "internal/supervisor.Stayer", "gitsync/compose/files.Opener", "gitsync/compose/files.sortedTree",
}

// TestOnlyAdaptersAssertInterfaces keeps features from being wired by type assertions: if a method is
// renamed, the assertion fails at run time, and the feature silently stops.
func TestOnlyAdaptersAssertInterfaces(t *testing.T) {
	positions := token.NewFileSet()
	files := map[string][]*ast.File{}
	interfaces := map[string]*ast.InterfaceType{} // by import path, a dot and the name
	for _, p := range packages(t) {
		if under(p.name(), "test") || under(p.name(), "internal/testutil") {
			continue
		}
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join("..", "..", p.name(), name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if spec, ok := node.(*ast.TypeSpec); ok {
					if declared, ok := spec.Type.(*ast.InterfaceType); ok {
						interfaces[p.ImportPath+"."+spec.Name.Name] = declared
					}
				}
			}
			files[p.ImportPath] = append(files[p.ImportPath], file)
		}
	}
	adapted := 0
	for pkg, list := range files {
		for _, file := range list {
			for _, asserted := range assertedTypes(file) {
				declared, literal := asserted.(*ast.InterfaceType)
				if name := qualifiedName(pkg, file, asserted); !literal && !slices.Contains(variants, strings.TrimPrefix(name, module)) {
					declared = interfaces[name]
				}
				switch at := positions.Position(asserted.Pos()); {
				case declared == nil || isProbe(declared):
				case filepath.Base(at.Filename) == "adapter.go":
					adapted++
				default:
					t.Errorf("%s asserts an interface: add its methods to the dependency's type, or to adapter.go if that type is released", at)
				}
			}
		}
	}
	if adapted == 0 {
		t.Error("found no assertion in any adapter")
	}
}

// assertedTypes returns the types in a file's type assertions and type switches.
func assertedTypes(file *ast.File) (types []ast.Expr) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.TypeAssertExpr:
			if node.Type != nil {
				types = append(types, node.Type)
			}
		case *ast.TypeSwitchStmt:
			for _, clause := range node.Body.List {
				types = append(types, clause.(*ast.CaseClause).List...)
			}
		}
	}
	return types
}

func qualifiedName(pkg string, file *ast.File, typ ast.Expr) string {
	switch typ := typ.(type) {
	case *ast.Ident:
		return pkg + "." + typ.Name
	case *ast.SelectorExpr:
		for _, imp := range file.Imports {
			imported := strings.Trim(imp.Path.Value, `"`)
			name := path.Base(imported)
			if imp.Name != nil {
				name = imp.Name.Name
			}
			if name == typ.X.(*ast.Ident).Name {
				return imported + "." + typ.Sel.Name
			}
		}
	}
	return ""
}

// isProbe ignores an embedded interface next to a probed method, such as net.Conn.
func isProbe(declared *ast.InterfaceType) (probed bool) {
	for _, method := range declared.Methods.List {
		if len(method.Names) > 0 && !slices.Contains(probes, method.Names[0].Name) {
			return false
		}
		probed = probed || len(method.Names) > 0
	}
	return probed
}
