// Package access says who asks the control API, and what they may do. It makes and reads
// users' tokens, and compares a caller's role with what each operation asks for. It sends no
// answer.
package access

import "github.com/gitswarm/gitswarm/swarm"

// Terms are what an operation asks of whoever calls it, and of the machine
// that answers.
type Terms struct {
	Role   swarm.UserRole // who may; empty means everybody, without a token
	Bound  bool           // a token of one source may, too: what it sees is of that source alone
	Here   bool           // this machine answers, whatever it is; it is never passed on
	Socket bool           // only on this machine's socket
	Stale  bool           // without a leader it may be answered from what this manager knows
	Brief  bool           // whoever asks gives up after seconds
}

// To is the table of who may do what. An operation that is not in it is
// open to nobody.
func To(operation string) (Terms, bool) {
	switch operation {
	case "document", "authority":
		return Terms{Here: true}, true
	case "version":
		return Terms{Role: swarm.UserViewer, Bound: true, Here: true}, true
	case "machine", "begin", "join", "leave", "unlock", "restore":
		return Terms{Role: swarm.UserAdmin, Here: true, Socket: true}, true

	case "status", "list-stacks", "get-stack", "history", "diff", "inspect", "list-services", "list-tasks",
		"list-sources", "get-source", "events", "live":
		return Terms{Role: swarm.UserViewer, Bound: true, Stale: true}, true
	case "wait", "logs", "stats":
		return Terms{Role: swarm.UserViewer, Bound: true}, true
	case "list-nodes", "get-node", "get-peers", "list-volumes", "list-networks", "get-network", "check-path", "list-grants", "get-cluster", "list-registries", "list-secrets",
		"list-routes", "find-route", "list-certificates", "get-root", "list-receivers":
		return Terms{Role: swarm.UserViewer, Stale: true}, true

	case "list-previews":
		return Terms{Role: swarm.UserViewer, Bound: true, Stale: true}, true

	case "list-recipients": // the first call makes a key, so the leader answers
		return Terms{Role: swarm.UserViewer}, true

	case "plan", "plan-tree", "sync-source", "apply-preview", "extend-preview", "remove-preview":
		return Terms{Role: swarm.UserCI, Bound: true}, true

	case "add-source", "set-source", "remove-source", "approve", "retry", "rollback", "redeploy", "restart", "scale", "suspend",
		"resume", "rebalance", "release-volume", "adopt-volume", "remove-volume", "move-volume", "stop-move", "create-volume", "create-network", "remove-network", "exec", "run", "start-run", "trace-path",
		"set-availability", "set-role", "label-node", "remove-node", "get-webhook", "set-secret", "remove-secret", "refresh-secrets", "retry-certificates":
		return Terms{Role: swarm.UserOperator}, true
	case "list-images":
		return Terms{Role: swarm.UserViewer}, true
	case "prune-images":
		return Terms{Role: swarm.UserOperator}, true
	case "list-volume-backups", "list-volume-restores":
		return Terms{Role: swarm.UserViewer, Stale: true}, true
	case "back-up-volume", "remove-volume-backup", "restore-volume":
		return Terms{Role: swarm.UserOperator}, true
	case "announce", "announce-signed": // its address holds a secret, or it is signed with one
		return Terms{Brief: true}, true

	case "join-token", "unlock-key", "rotate-ca", "rotate-keys", "configure", "upgrade",
		"list-tokens", "add-token", "trust-jobs", "trust-people", "remove-token", "apply", "set-registry", "remove-registry", "rotate-recipient", "set-certificate", "remove-certificate",
		"replace-certificate", "set-receiver", "remove-receiver", "test-receiver":
		return Terms{Role: swarm.UserAdmin}, true
	case "backup": // before a manager goes on alone, what it knows is kept
		return Terms{Role: swarm.UserAdmin, Stale: true}, true
	}
	return Terms{}, false
}
