package supervisor

import (
	"bytes"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// terminated is the last output of a process that was asked to stop, which is not a crash.
const terminated = "terminated by SIGTERM\n"

func exitOnSIGTERM() {
	received := make(chan os.Signal, 1)
	signal.Notify(received, syscall.SIGTERM)
	go func() {
		<-received
		fmt.Fprint(os.Stderr, terminated)
		os.Exit(128 + int(syscall.SIGTERM))
	}()
}

// reportCrash reports, once, a process that should be serving. A process's stderr is a file that the
// daemon opened, so even one in a sandbox, or without a daemon, leaves its crash output there.
func (k *Keeper) reportCrash(r *remote) {
	if k.config.Crashed == nil || r.crashed || r.path == "" {
		return
	}
	r.crashed = true
	output, _ := os.ReadFile(r.path + ".log") // gone if the watchdog has killed it
	if r.hung.Load() {
		output = []byte(errHung.Error() + "\n")
	}
	if !bytes.HasSuffix(output, []byte(terminated)) {
		k.config.Crashed(output)
	}
}

// reportStack reports a process that may also have exited normally, if it has left a stack trace.
func (k *Keeper) reportStack(path string) {
	if k.config.Crashed == nil || path == "" {
		return
	}
	if output, _ := os.ReadFile(path + ".log"); bytes.Contains(output, []byte("\ngoroutine ")) {
		forget(path)
		k.config.Crashed(output)
	}
}
