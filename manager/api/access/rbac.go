// Package access implements authentication and role-based access control (RBAC) for the control
// API. It generates and verifies user tokens, and checks a caller's role and source scope against
// the requirements of each operation. It does not write HTTP responses.
package access

import "github.com/gitswarm/gitswarm/swarm"

// Requirements specify who may call an operation (RBAC) and which node may serve it.
type Requirements struct {
	Role   swarm.UserRole // minimum role; empty means no authentication is required
	Bound  bool           // tokens limited to a source or environment are allowed; the handler enforces the limit
	Here   bool           // served by the receiving node, even if it is not a manager; never forwarded
	Socket bool           // available only on the local control socket
	Stale  bool           // may be served from this manager's local state when there is no leader
	Brief  bool           // clients time out within seconds, so wait only briefly for a leader
}

// RequirementsFor returns the requirements of an operation, and false if the operation is unknown.
// This function is the RBAC permission table. An operation that is not listed here is denied to all
// callers.
func RequirementsFor(operation string) (Requirements, bool) {
	switch operation {
	case "document", "authority":
		return Requirements{Here: true}, true
	case "log-out":
		return Requirements{Role: swarm.UserViewer, Bound: true}, true
	case "version", "log-in":
		return Requirements{Role: swarm.UserViewer, Bound: true, Here: true}, true
	case "machine", "begin", "join", "leave", "unlock", "restore", "rehearse", "restore-from-bucket", "list-bucket-states":
		return Requirements{Role: swarm.UserAdmin, Here: true, Socket: true}, true
	case "get-local", "up", "down":
		return Requirements{Role: swarm.UserAdmin, Socket: true}, true

	case "status", "list-stacks", "get-stack", "history", "diff", "inspect", "list-services", "list-tasks",
		"list-sources", "get-source", "get-change", "events", "live":
		return Requirements{Role: swarm.UserViewer, Bound: true, Stale: true}, true
	case "stack-resources":
		return Requirements{Role: swarm.UserViewer, Bound: true, Stale: true}, true
	case "wait", "logs", "stats", "stack-usage", "stack-paths", "node-usage", "plan-outage", "describe-plan":
		return Requirements{Role: swarm.UserViewer, Bound: true}, true
	case "list-nodes", "get-node", "get-peers", "list-volumes", "list-networks", "get-network", "check-path", "list-grants", "get-cluster", "list-registries", "list-secrets",
		"list-routes", "find-route", "list-certificates", "get-root", "list-receivers":
		return Requirements{Role: swarm.UserViewer, Stale: true}, true

	case "list-previews", "list-builds":
		return Requirements{Role: swarm.UserViewer, Bound: true, Stale: true}, true

	case "open-preview":
		return Requirements{Role: swarm.UserViewer, Bound: true}, true
	case "share-preview", "revoke-preview-links", "reset-preview":
		return Requirements{Role: swarm.UserCI, Bound: true}, true

	case "list-variables":
		return Requirements{Role: swarm.UserViewer, Bound: true, Stale: true}, true
	case "get-variable":
		return Requirements{Role: swarm.UserAdmin}, true
	case "change-variables":
		return Requirements{Role: swarm.UserOperator, Bound: true}, true

	case "list-keyspaces", "list-keys", "list-kv-sessions":
		return Requirements{Role: swarm.UserViewer, Bound: true, Stale: true}, true
	case "get-key", "export-keys", "put-keys", "remove-keys", "end-kv-session": // an operator could also do this with exec
		return Requirements{Role: swarm.UserOperator, Bound: true}, true

	case "list-recipients": // the first call generates a key, so it must run on the leader
		return Requirements{Role: swarm.UserViewer}, true

	case "plan", "plan-tree", "sync-source", "apply-preview", "inspect-preview", "extend-preview", "remove-preview", "push-image", "upload-image-blob":
		return Requirements{Role: swarm.UserCI, Bound: true}, true

	case "approve", "retry", "rollback", "promote", "expedite", "redeploy", "restart", "scale", "suspend", "resume", "exec", "run", "start-run":
		return Requirements{Role: swarm.UserOperator, Bound: true}, true
	case "add-source", "set-source", "remove-source",
		"rebalance", "release-volume", "adopt-volume", "remove-volume", "move-volume", "stop-move", "create-volume", "create-network", "remove-network", "trace-path",
		"set-availability", "set-role", "label-node", "remove-node", "get-webhook", "set-secret", "remove-secret", "refresh-secrets", "retry-certificates":
		return Requirements{Role: swarm.UserOperator}, true
	case "list-images", "list-outdated-images", "get-signing-key", "get-recovery":
		return Requirements{Role: swarm.UserViewer}, true
	case "terminal", "stop", "start", "port-forward", "copy-files":
		return Requirements{Role: swarm.UserOperator, Bound: true}, true
	case "prune-images", "remove-image":
		return Requirements{Role: swarm.UserOperator}, true
	case "list-volume-backups", "list-volume-restores", "list-aside", "list-volume-copies", "list-backup-targets":
		return Requirements{Role: swarm.UserViewer, Stale: true}, true
	case "back-up-stack", "restore-stack",
		"back-up-volume", "cancel-volume-backup", "remove-volume-backup", "download-volume-backup", "verify-volume-backup",
		"restore-volume", "restore-volume-file", "plan-volume-restore", "cancel-volume-restore", "sync-volume", "fail-over-volume", "undo-volume", "purge-aside":
		return Requirements{Role: swarm.UserOperator}, true
	case "open-volume-copy": // reads a backup, as a download does, and runs a process, as exec does
		return Requirements{Role: swarm.UserOperator}, true
	case "set-backup-target", "remove-backup-target", "get-backup-key", "back-up-state":
		return Requirements{Role: swarm.UserAdmin}, true
	case "announce", "announce-signed": // authenticated by the webhook secret, in the URL or as a signature
		return Requirements{Brief: true}, true

	case "join-token", "unlock-key", "rotate-ca", "rotate-keys", "configure", "upgrade",
		"list-tokens", "add-token", "trust-jobs", "trust-people", "remove-token", "apply", "set-registry", "remove-registry", "rotate-recipient", "set-certificate", "remove-certificate",
		"replace-certificate", "set-receiver", "remove-receiver", "test-receiver":
		return Requirements{Role: swarm.UserAdmin}, true
	case "purge-source": // it revokes tokens and deletes keys
		return Requirements{Role: swarm.UserAdmin}, true
	case "add-grant", "revoke-grant":
		return Requirements{Role: swarm.UserAdmin}, true
	case "backup": // must work without quorum, so that an admin can save the state before forcing a new cluster
		return Requirements{Role: swarm.UserAdmin, Stale: true}, true
	}
	return Requirements{}, false
}
