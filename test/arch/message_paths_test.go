package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repositoryPath matches the files and directories of this repository that the packages do not install.
var repositoryPath = regexp.MustCompile(
	`(^|[^\w/.-]|\.\./)(docs|examples|scripts|packaging|guides|concepts|tutorials|internals)/\w|\b(DESIGN|RESTORE|CONTRIBUTING|CODEMAP|RELEASING|SECURITY)\.md|\w/[\w-]+\.md\b`)

// manualLink is a link from the generated reference to another page of the manual. Messages and schemas omit it.
var manualLink = regexp.MustCompile(`\]\(\.\./(guides|concepts|reference)/[\w-]+\.md(#[\w-]+)?\)`)

func TestNoMessageNamesAFileThatIsNotInstalled(t *testing.T) {
	notInstalled := []string{"examples/", "internal/testutil/", "packaging/", "scripts/"}
	inspectProduct(t, ".", func(file string, node ast.Node) {
		literal, ok := node.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING || slices.ContainsFunc(notInstalled, func(dir string) bool { return strings.HasPrefix(file, dir) }) {
			return
		}
		text := literal.Value
		if strings.HasPrefix(file, "gitsync/compose/keys/") {
			text = manualLink.ReplaceAllString(text, "")
		}
		if found := repositoryPath.FindString(text); found != "" {
			t.Errorf("%s: %s refers to a file that users do not have; say what they need, or name a command", file, literal.Value)
		}
	})
}
