package archtest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"testing"
)

// mostLines is how many lines a package may have, without tests: beyond that it does
// more than one job. What is listed has a limit of its own.
const mostLines = 7000

var largePackages = map[string]int{
	"nodeagent/network": 9360,
}

// mostMethods is how many methods a type may have.
const mostMethods = 60

func TestPackagesAndTypesHaveOneJob(t *testing.T) {
	for _, p := range packages(t) {
		lines, methods := 0, make(map[string]int)
		for _, file := range p.GoFiles {
			path := filepath.Join("..", "..", p.name(), file)
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			lines += bytes.Count(text, []byte("\n"))
			parsed, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			countMethods(parsed, methods)
		}

		if most := max(mostLines, largePackages[p.name()]); lines > most {
			t.Errorf("%s has %d lines without tests, at most %d are allowed: move a topic of its own to another package", p.name(), lines, most)
		}
		for name, n := range methods {
			if n > mostMethods {
				t.Errorf("%s.%s has %d methods, at most %d are allowed: give each of its jobs a type", p.name(), name, n, mostMethods)
			}
		}
	}
}

// countMethods adds up the methods that a file declares, by type.
func countMethods(file *ast.File, methods map[string]int) {
	for _, declared := range file.Decls {
		function, is := declared.(*ast.FuncDecl)
		if !is || function.Recv == nil {
			continue
		}
		receiver := function.Recv.List[0].Type
		if pointer, is := receiver.(*ast.StarExpr); is {
			receiver = pointer.X
		}
		if generic, is := receiver.(*ast.IndexExpr); is {
			receiver = generic.X
		}
		if name, is := receiver.(*ast.Ident); is {
			methods[name.Name]++
		}
	}
}
