// Package shim is what a container's own processes are made of: the shim that
// stands between containerd and the OCI runtime and keeps the container when
// the daemon is gone, with the container's log in it, the init process that a
// task may ask for, and the parent of each command that is executed in a
// container. One binary is all three; what it is started as tells which. The package knows no cluster and decides nothing.
package shim

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	// Name is the file name under which the binary is a shim.
	Name = "containerd-shim-runc-v2"

	// InitName is the file name under which the binary is an init process.
	InitName = "gitswarm-init"

	// WaitName is the first argument of an init process that starts nothing until a client
	// attaches. Commands can be executed beside it meanwhile. What follows is not read.
	WaitName = "gitswarm-wait"
)

// Main returns at once unless this process was started as a shim, as an init
// process or as the parent of a command; then it does that work and never
// returns. It must be the first thing that main does.
func Main() {
	if slices.Equal(os.Args, CommandArguments()) {
		os.Exit(runCommand())
	}
	switch filepath.Base(os.Args[0]) {
	case Name:
		if err := serve(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "shim:", err)
			os.Exit(1)
		}
		os.Exit(0)
	case InitName:
		os.Exit(runInit(os.Args[1:]))
	}
}

// Script is the program that containerd calls in a container's folder when the
// connection to its shim has ended. A shim that ended by itself has deleted the
// container; of one that was killed the OCI runtime's part is deleted here, with
// all processes in it. It is no part of the binary because a shell starts in a
// tenth of the time, and it is called for each container.
const Script = `#!/bin/sh
case "$*" in
-info) exit ;; # it has no features to tell of
*" delete") ;;
*) exit 64 ;;
esac
{ read -r runner && read -r root; } 2>/dev/null <` + remainsFile + ` || exit 0
exec "$runner" --root "$root" delete --force "${PWD##*/}" >&2
`
