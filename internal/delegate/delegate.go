// Package delegate has gitswarm-client carry out the commands that only ask a
// daemon. It is the same command line without the daemon's parts, whose packages
// take most of the time in which gitswarm starts. To import this package is enough.
//
// It relies on no file: where no gitswarm-client of the same build lies beside it,
// gitswarm does everything by itself.
package delegate

import "syscall"

// client is the build ID of the gitswarm-client that was built with this program.
// scripts/build has the linker write it; go build alone leaves it empty.
var client string

// init runs before the packages that it is there to save: of those whose imports are
// ready, Go initialises the one with the least path first. So this one imports next to
// nothing, not even os. Were the order another one, commands would only start later.
func init() {
	if client == "" {
		return
	}
	args := arguments()
	if len(args) < 2 || !Asks(args[1]) {
		return
	}
	if path := beside(); hasOwnOwner(path) && isBuild(path, client) {
		_ = syscall.Exec(path, args, syscall.Environ()) // or else this program does it
	}
}

// arguments are those of this process, or none where they are longer than a page.
func arguments() []string {
	var args []string
	line := firstPage("/proc/self/cmdline")
	if len(line) == page {
		return nil
	}
	begin := 0
	for i, char := range line {
		if char == 0 {
			args = append(args, string(line[begin:i]))
			begin = i + 1
		}
	}
	return args
}

// beside is the path of the gitswarm-client in the folder of this program.
func beside() string {
	path := make([]byte, page)
	end, _ := syscall.Readlink("/proc/self/exe", path)
	for end > 0 && path[end-1] != '/' {
		end--
	}
	return string(path[:max(end, 0)]) + "gitswarm-client"
}

// hasOwnOwner reports whether a program belongs to whom this one belongs to, and nobody
// else can write to it. Somebody else may have put it there for root to run.
func hasOwnOwner(path string) bool {
	const othersWrite = syscall.S_IWGRP | syscall.S_IWOTH
	var own, file syscall.Stat_t
	return syscall.Stat("/proc/self/exe", &own) == nil && syscall.Stat(path, &file) == nil &&
		own.Uid == file.Uid && file.Mode&othersWrite == 0
}

// isBuild reports whether a program has a build ID: it is in the notes that the
// linker puts on the first page.
func isBuild(path, id string) bool {
	notes := firstPage(path)
	for i := range len(notes) - len(id) {
		if string(notes[i:i+len(id)]) == id {
			return true
		}
	}
	return false
}

const page = 4096

// firstPage reads that much of a file, and nothing if it cannot.
func firstPage(path string) []byte {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer syscall.Close(fd)
	data := make([]byte, page)
	n, _ := syscall.Read(fd, data)
	return data[:max(n, 0)]
}

// Asks reports whether gitswarm-client has a command.
func Asks(command string) bool {
	switch command {
	case "approve", "backup", "ca", "cluster", "context", "events", "exec", "history", "image", "init", "inspect", "join", "logs",
		"cert", "machine", "network", "node", "notify", "preview", "ps", "rebalance", "redeploy", "registry", "restart", "restore", "resume", "retry", "rollback", "route", "run", "scale", "secret",
		"source", "stats", "status", "suspend", "token", "ui", "unlock", "unlock-key", "upgrade", "version", "volume":
		return true
	}
	return false
}
