package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// textReaders lists, by reason, the code that may search messages. An entry is a prefix of "FILE:FUNCTION".
var textReaders = map[string][]string{
	"the errors of other programs and libraries have no codes": {
		"daemon/doctor/checks.go:mendCrun", "gitsync/compose/", "gitsync/lfs_ssh.go", "gitsync/ssh.go",
		"internal/cli/machine/ssh.go", "internal/cli/version_skew.go", "internal/util/envfile/",
		"manager/certificates/failure.go", "manager/forge/request.go", "manager/registry/explain.go", "nodeagent/runtime/",
		"policy/compile.go", "policy/rulefile/parse.go", "swarm/template_exec.go", "manager/internal/dbdump/mask.go",
	},
	"releases have stored or sent nothing but the text": {
		"internal/approval/legacy.go", "internal/crash/report.go:List", "internal/migrate/cutover/cause.go:legacyCause",
		"manager/api/environments.go:legacyEventNames", "swarm/rollout.go:IsManual", "internal/pulllimit/",
		"internal/closedroute/",
	},
	"the text is data: a log line, a comment, a crash to deduplicate, a file in /proc or a command": {
		"internal/cli/stack/logs_older.go", "manager/forge/comments.go",
		"manager/admission/crashes.go", "internal/supervisor/memory.go", "nodeagent/network/repair.go:concerned",
	},
	"it only shortens a message for display": {
		"internal/cli/stack/statustext.go:brief", "manager/previews/validate.go:Ungranted",
		"manager/status/replica.go:Complaint", "manager/status/stack_problems.go:waitProblem",
	},
}

var (
	searchFunc  = regexp.MustCompile(`^(strings|bytes)\.(Contains|HasPrefix|HasSuffix|Cut\w*|Index|LastIndex)$|\.(Find|Match)\w*String\w*$`)
	messageExpr = regexp.MustCompile(`\.(Text|Why|Detail|Reason|Message|Problem|Summary|Error)($|[^.\w])|\b(why|reason|message|msg|warning)\b`)
	literalExpr = regexp.MustCompile(`^"(\\.|[^"])*"$`)
	phrase      = regexp.MustCompile(`[a-z]{2} [a-z]{2}`)
	word        = regexp.MustCompile(`\pL{2}`)
)

// searchesMessage reports whether an expression looks for words in something that is named like a message,
// or for a phrase anywhere. Splitting at punctuation does not depend on wording, nor does comparing two messages.
func searchesMessage(node ast.Node) bool {
	isWording := func(e ast.Expr) bool {
		return literalExpr.MatchString(types.ExprString(e)) && word.MatchString(types.ExprString(e))
	}
	isMessage := func(e ast.Expr) bool { return messageExpr.MatchString(types.ExprString(e)) }
	switch node := node.(type) {
	case *ast.BinaryExpr:
		return (node.Op == token.EQL || node.Op == token.NEQ) && isWording(node.Y) && isMessage(node.X)
	case *ast.SwitchStmt:
		for _, clause := range node.Body.List {
			if values := clause.(*ast.CaseClause).List; node.Tag != nil && len(values) > 0 && isWording(values[0]) {
				return isMessage(node.Tag)
			}
		}
	case *ast.CallExpr:
		if _, method := node.Fun.(*ast.SelectorExpr); method && len(node.Args) > 0 && searchFunc.MatchString(types.ExprString(node.Fun)) {
			sought := types.ExprString(node.Args[len(node.Args)-1])
			punctuation := literalExpr.MatchString(sought) && !word.MatchString(sought)
			return isMessage(node.Args[0]) && !punctuation || phrase.MatchString(sought)
		}
	}
	return false
}

func TestNoDecisionDependsOnMessageText(t *testing.T) {
	used := make(map[string]bool)
	for _, entries := range textReaders {
		for _, entry := range entries {
			used[entry] = false
		}
	}
	var function *ast.FuncDecl
	inspectProduct(t, ".", func(file string, node ast.Node) {
		switch node := node.(type) {
		case *ast.File:
			function = nil
		case *ast.FuncDecl:
			function = node
		}
		if strings.HasPrefix(file, "internal/testutil/") || !searchesMessage(node) {
			return
		}
		place := file + ":"
		if function != nil && node.Pos() < function.End() {
			place += function.Name.Name
		}
		for entry := range used {
			if strings.HasPrefix(place, entry) {
				used[entry] = true
				return
			}
		}
		t.Errorf("%s depends on the text of a message: use a code or a type", place)
	})
	for entry, matched := range used {
		if !matched {
			t.Errorf("%s searches no message: remove it from textReaders", entry)
		}
	}
}
