// Package fastpath replaces the process with gitswarm-client when that binary can run the command.
// Initializing the daemon's libraries takes several times as long as a whole client command, and Go
// initializes every linked package before main. This package is imported for its init function.
//
// Go initializes a package once its imports are initialized, in the order of import paths. This
// one therefore imports only os and syscall. Even strings would let 70 other packages go first.
//
// It never runs a client from another build. Without the matching one, gitswarm runs the command
// itself.
package fastpath

import (
	"os"
	"syscall"
)

// clientBuildID is the Go build ID of the gitswarm-client that was built with this binary.
// scripts/build sets it through the linker. It is empty after a plain `go build`.
var clientBuildID string

func init() {
	if clientBuildID == "" || len(os.Args) < 2 || !Handles(os.Args[1]) {
		return
	}
	self, err := os.Executable()
	if err != nil {
		return
	}
	if client, ok := matchingClient(self, clientBuildID); ok {
		_ = syscall.Exec(client, os.Args, os.Environ()) // on failure, this binary runs the command
	}
}

// Handles reports whether a top-level command is left to gitswarm-client. It must not include one
// that the client forwards to gitswarm, even in part: the two would execute each other forever.
func Handles(command string) bool {
	switch command {
	case "apply", "approve", "backup", "backup-target", "ca", "canary", "cert", "cluster", "context", "cp", "dial-stdio",
		"env", "events", "exec", "expedite", "history", "image", "init", "inspect", "join", "kv", "logs", "machine",
		"network", "node", "notify", "plan", "port-forward", "preview", "ps", "rebalance", "redeploy", "registry",
		"restart", "restore", "resume", "retry", "rollback", "route", "run", "scale", "secret", "source", "stack", "start",
		"stats", "status", "stop", "suspend", "token", "ui", "unlock", "unlock-key", "upgrade", "user", "var",
		"version", "volume":
		return true
	}
	return false
}

// matchingClient returns the path of the gitswarm-client next to self, and whether it has the given
// build ID. Anyone can copy an ID into a file in a shared directory such as /tmp, so the client
// must also have self's owner and must not be writable by more users than self.
func matchingClient(self, buildID string) (path string, ok bool) {
	dir := self
	for dir != "" && dir[len(dir)-1] != '/' {
		dir = dir[:len(dir)-1]
	}
	path = dir + "gitswarm-client"
	var own, other syscall.Stat_t
	if syscall.Stat(self, &own) != nil || syscall.Lstat(path, &other) != nil {
		return path, false
	}
	if other.Mode&syscall.S_IFMT != syscall.S_IFREG || other.Uid != own.Uid || other.Mode&^own.Mode&0o022 != 0 ||
		other.Mode&0o020 != 0 && other.Gid != own.Gid {
		return path, false
	}
	file, err := os.Open(path)
	if err != nil {
		return path, false
	}
	defer file.Close()

	// The linker puts the ID's ELF note into the first page. debug/elf would be initialized too late.
	head := make([]byte, 4096)
	n, _ := file.Read(head) // after an error, the ID is not found
	for end := len(buildID); end <= n; end++ {
		if string(head[end-len(buildID):end]) == buildID {
			return path, true
		}
	}
	return path, false
}
