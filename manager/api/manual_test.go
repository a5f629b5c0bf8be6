package api

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/api/access"
)

var update = flag.Bool("update", false, "update the golden files; review the diff afterwards")

// commandsByOperation maps each operation to the CLI commands that call it. Operations without a
// command of their own map to nil.
func commandsByOperation() map[string][]string {
	return map[string][]string{
		"status": {"status"}, "get-stack": nil, "list-stacks": nil, "list-services": nil, "wait": {"status --wait"}, "version": {"version"},
		"list-tasks": {"ps", "node ps"}, "logs": {"logs"}, "stats": {"stats"}, "inspect": {"inspect"}, "history": {"stack history"}, "diff": {"stack history --diff"}, "events": {"events"}, "live": {"ui"},
		"log-in": nil, "log-out": nil,
		"get-change": {"ui"}, "describe-plan": {"approve --dry-run"},
		"list-sources": {"source ls"}, "get-source": {"source inspect"},
		"stack-resources": nil, "stack-usage": {"stats --since"}, "node-usage": {"stats --since"},
		"stack-paths": {"stats --since"},
		"list-nodes":  {"node ls"}, "get-node": {"node inspect"}, "get-peers": nil, "list-volumes": {"volume ls"}, "list-grants": {"policy ls"},
		"add-grant": {"policy grant"}, "revoke-grant": {"policy revoke"},
		"list-networks": {"network ls"}, "get-network": {"network inspect"}, "check-path": {"network check (without a test from inside a replica)"}, "get-cluster": {"cluster inspect"}, "list-registries": {"registry ls"},
		"list-routes": {"route ls"}, "find-route": {"route check"}, "list-certificates": {"cert ls"}, "get-root": {"cert root"}, "set-certificate": {"cert set"}, "remove-certificate": {"cert rm"}, "replace-certificate": nil, "retry-certificates": {"cert retry"},

		"plan": {"plan"}, "plan-outage": {"plan --without"}, "plan-tree": {"plan DIRECTORY"}, "sync-source": {"source sync"}, "apply": {"stack apply"}, "up": {"up"}, "down": {"down"}, "get-local": nil,
		"list-previews": {"preview ls"}, "inspect-preview": {"preview inspect"}, "apply-preview": {"preview apply"}, "extend-preview": {"preview extend"}, "remove-preview": {"preview rm"},
		"share-preview": {"preview share"}, "revoke-preview-links": {"preview share --revoke"}, "open-preview": {"ui"}, "reset-preview": {"preview reset"},

		"approve": {"approve"}, "retry": {"retry"}, "rollback": {"rollback"}, "promote": {"canary promote"}, "expedite": {"stack expedite"}, "redeploy": {"restart --pull"}, "restart": {"restart"}, "scale": {"scale"},
		"stop": {"stop"}, "start": {"start"}, "port-forward": {"port-forward"}, "copy-files": {"cp"},
		"suspend": {"stack suspend"}, "resume": {"stack resume"}, "rebalance": {"stack rebalance"}, "exec": {"exec"}, "run": {"run"}, "start-run": nil, "trace-path": {"network check"},
		"add-source": {"source add"}, "set-source": {"source set"}, "remove-source": {"source rm"}, "purge-source": {"source rm --purge"}, "get-webhook": {"source webhook"},
		"list-volume-backups": {"backup ls"}, "back-up-volume": {"volume backup"}, "remove-volume-backup": {"backup rm"}, "list-volume-restores": nil, "restore-volume": {"volume restore"},
		"plan-volume-restore": {"volume restore"}, "restore-volume-file": {"volume restore"}, "cancel-volume-restore": {"volume restore"}, "download-volume-backup": {"backup download"},
		"list-backup-targets": {"backup target ls"}, "set-backup-target": {"backup target add", "backup target set"},
		"remove-backup-target": {"backup target rm"}, "get-backup-key": {"backup key", "backup target key"}, "open-volume-copy": {"volume open"},
		"back-up-stack": {"volume backup"}, "restore-stack": {"volume restore"},
		"sync-volume": {"volume sync"}, "fail-over-volume": {"volume failover"},
		"list-aside": {"volume ls"}, "list-volume-copies": {"volume inspect"}, "undo-volume": {"volume undo"}, "purge-aside": {"volume prune"},
		"back-up-state": {"cluster backup --offsite"}, "restore-from-bucket": {"cluster restore"}, "list-bucket-states": {"cluster restore --list"}, "get-recovery": {"cluster restore --follow"},
		"cancel-volume-backup": {"volume backup"}, "verify-volume-backup": {"backup verify"},
		"release-volume": {"volume abandon"}, "adopt-volume": {"volume adopt"}, "remove-volume": {"volume rm"}, "create-volume": {"volume create"}, "move-volume": {"volume move"}, "stop-move": {"volume move --cancel"}, "create-network": {"network create"}, "remove-network": {"network rm"},
		"set-availability": {"node drain", "node pause", "node activate"}, "set-role": {"node promote", "node demote"}, "label-node": {"node label"}, "remove-node": {"node rm"},

		"join-token": {"node join-token worker", "node join-token manager"}, "list-tokens": {"user ls"}, "add-token": {"user add"}, "trust-jobs": {"user trust github", "user trust gitlab", "user trust forgejo"}, "trust-people": {"user trust email", "user trust domain", "user trust group"}, "remove-token": {"user rm"},
		"unlock-key": {"cluster unlock-key"}, "rotate-ca": {"cluster rotate-ca"}, "rotate-keys": {"cluster rotate-keys"}, "configure": {"cluster set"}, "upgrade": {"cluster upgrade"},
		"set-registry": {"registry login", "registry set"}, "remove-registry": {"registry logout"},
		"list-secrets": {"secret ls"}, "set-secret": {"secret set"}, "remove-secret": {"secret rm"}, "refresh-secrets": {"secret refresh"}, "list-recipients": {"secret recipient"}, "rotate-recipient": {"secret rotate-key"},
		"list-variables": {"var ls"}, "get-variable": {"var get"}, "change-variables": {"var import", "var set", "var rm", "var expose", "var revert"},
		"list-keyspaces": nil, "list-keys": {"kv ls"}, "get-key": {"kv get"}, "export-keys": {"kv export"}, "put-keys": {"kv set", "kv import"},
		"remove-keys": {"kv rm"}, "list-kv-sessions": {"kv session ls"}, "end-kv-session": {"kv session rm"},
		"backup":     {"cluster backup"},
		"push-image": {"image push"}, "upload-image-blob": {"image push"}, "remove-image": {"image rm"},
		"list-outdated-images": {"image outdated"}, "get-signing-key": {"image signing-key"},
		"list-builds": nil, "terminal": nil,
		"list-images": {"image ls"}, "prune-images": {"image prune"},
		"list-receivers": {"notify ls"}, "set-receiver": {"notify add"}, "remove-receiver": {"notify rm"}, "test-receiver": {"notify test"},

		"machine": nil, "begin": {"init"}, "join": {"join"}, "leave": {"leave"}, "unlock": {"cluster unlock"}, "restore": {"cluster restore"}, "rehearse": {"cluster restore --rehearsal"},
		"authority": nil, "announce": nil, "announce-signed": nil, "document": nil,
	}
}

// TestTheManualSaysWhoMayDoWhat checks the tables in docs/guides/access-control.md against package
// access. The -update flag regenerates the tables and leaves the text before them unchanged.
func TestTheManualSaysWhoMayDoWhat(t *testing.T) {
	name := filepath.Join("..", "..", "docs", "guides", "access-control.md")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	const mark = "## Roles and permissions\n"
	before, after, found := strings.Cut(string(data), mark)
	if !found {
		t.Fatalf("%s has no line %q", name, mark)
	}
	server, _ := newSmall(t, nil)
	for _, operation := range server.operations {
		if _, ok := commandsByOperation()[operation]; !ok {
			t.Errorf("operation %s is missing from commandsByOperation", operation)
		}
	}
	want := roleTable() + routeTable(server.operations)
	if after == want {
		return
	}
	if !*update {
		t.Fatalf("%s differs from package access; run go test ./manager/api -run TestTheManual -update", name)
	}
	if err := os.WriteFile(name, []byte(before+mark+want), 0o644); err != nil {
		t.Fatal(err)
	}
}

// roleTable renders a Markdown table of the commands that each role adds.
func roleTable() string {
	const localOnly = "local socket only"
	scoped, clusterWide := map[string][]string{}, map[string][]string{}
	for operation, commands := range commandsByOperation() {
		terms, _ := access.RequirementsFor(operation)
		role, list := string(terms.Role), clusterWide
		switch {
		case terms.Socket:
			role = localOnly
		case terms.Bound:
			list = scoped
		}
		list[role] = append(list[role], commands...)
	}
	var b strings.Builder
	b.WriteString("\nRoles are cumulative: each role also has the permissions of the rows above it. For a viewer, `network check` does not run a test inside a replica.\n\n| role | with any token | with a cluster-wide token |\n|---|---|---|\n")
	for _, role := range append(access.Ranks(), localOnly) {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", role, quoted(scoped[string(role)]), quoted(clusterWide[string(role)]))
	}
	return b.String()
}

func quoted(commands []string) string {
	if len(commands) == 0 {
		return ""
	}
	slices.Sort(commands)
	return "`" + strings.Join(slices.Compact(commands), "`, `") + "`"
}

// routeTable renders a Markdown table of the API routes and the minimum role for each.
func routeTable(operations map[string]string) string {
	var lines []string
	for pattern, operation := range operations {
		terms, _ := access.RequirementsFor(operation)
		method, path, _ := strings.Cut(pattern, " ")
		role := string(terms.Role)
		switch {
		case terms.Role == "":
			role = "no token needed"
		case terms.Socket:
			role = "local socket only"
		case terms.Bound:
			role += ", including scoped tokens"
		}
		lines = append(lines, fmt.Sprintf("| `%s` | %s | %s |\n", path, method, role))
	}
	slices.Sort(lines)
	return "\n## API routes\n\n`/openapi.json` describes the parameters and responses.\n\n| route | method | minimum role |\n|---|---|---|\n" + strings.Join(lines, "")
}
