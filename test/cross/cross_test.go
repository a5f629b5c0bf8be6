package cross

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestBinariesTypeCheckOnOtherPlatforms(t *testing.T) {
	for _, target := range []struct{ os, arch, module, pattern string }{
		{"linux", "arm64", ".", "./cmd/..."},
		{"linux", "arm64", "builder", "./cmd/gitswarm-builder"},
		{"darwin", "arm64", ".", "./cmd/gitswarm-client"},
		{"windows", "amd64", ".", "./cmd/gitswarm-client"},
	} {
		t.Run(target.os+" "+target.pattern, func(t *testing.T) {
			list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", target.pattern)
			list.Dir, list.Stderr = filepath.Join("..", "..", target.module), t.Output()
			list.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+target.os, "GOARCH="+target.arch)
			output, err := list.Output()
			if err != nil {
				t.Fatal(err)
			}
			files, checked := token.NewFileSet(), map[string]*types.Package{"unsafe": types.Unsafe}
			for packages := json.NewDecoder(bytes.NewReader(output)); packages.More(); { // dependencies come first
				p := listedPackage{checked: checked}
				if err := packages.Decode(&p); err != nil {
					t.Fatal(err)
				}
				if err := p.check(files, target.arch); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string

	checked map[string]*types.Package
}

func (p listedPackage) Import(path string) (*types.Package, error) {
	if vendored, ok := p.ImportMap[path]; ok {
		path = vendored
	}
	return p.checked[path], nil
}

// check adds the package to p.checked. Of the standard library, it reads only declarations.
func (p listedPackage) check(files *token.FileSet, arch string) (err error) {
	if p.checked[p.ImportPath] != nil {
		return nil
	}
	parsed := make([]*ast.File, len(p.GoFiles))
	for i, name := range p.GoFiles {
		if parsed[i], err = parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution); err != nil {
			return err
		}
	}
	config := types.Config{Importer: p, Sizes: types.SizesFor("gc", arch), IgnoreFuncBodies: !strings.Contains(p.ImportPath, ".")}
	p.checked[p.ImportPath], err = config.Check(p.ImportPath, files, parsed, nil)
	return err
}
