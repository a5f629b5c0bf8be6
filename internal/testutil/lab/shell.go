package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Wrappers that simulate a host where gitswarm is installed as a service. The gitswarm wrapper
// passes the directories that would come from the configuration file. The systemctl wrapper writes
// its verb to a request file and waits until the lab has handled it.
const (
	gitswarmScript = `#!/bin/sh
case "$1 $2" in
leave* | "daemon clear") exec %[1]s "$@" %[2]s;;
esac
exec %[1]s "$@"
`
	systemctlScript = `#!/bin/bash
[ "${*: -1}" = gitswarm ] || { echo "systemctl: no unit $*" >&2; exit 5; }
echo "$1" > %[1]s.new && mv %[1]s.new %[1]s
while [ -e %[1]s ]; do sleep 0.02; done
[ ! -s %[1]s.error ] || { cat %[1]s.error >&2; exit 1; }
`
)

// Shell runs a shell line in dir on the host and returns its output and exit code. The line may use
// gitswarm and systemctl.
func (h *Host) Shell(ctx context.Context, dir, line string, input io.Reader) (output string, exit int) {
	requestFile, err := h.writeTools()
	if err != nil {
		return err.Error(), -1
	}
	serveCtx, done := context.WithCancel(ctx)
	served := make(chan struct{})
	go func() {
		defer close(served)
		h.serveSystemctl(serveCtx, requestFile)
	}()
	defer func() { done(); <-served }()
	return outcome(ctx, func(ctx context.Context) *exec.Cmd {
		inside := h.box.command("bash", "-o", "pipefail", "-c", "cd "+dir+" && "+line)
		cmd := ending(exec.CommandContext(ctx, inside.Path, inside.Args[1:]...))
		cmd.Env, cmd.Stdin = append(inside.Env, "NO_COLOR=1", "HOME="+dir, "PATH="+h.tools()+":"+os.Getenv("PATH")), input
		return cmd
	})
}

func (h *Host) tools() string { return filepath.Join(h.Dir, "tools") }

// writeTools writes both wrappers and returns the path of systemctl's request file.
func (h *Host) writeTools() (requestFile string, err error) {
	requestFile = filepath.Join(h.Dir, "systemctl")
	if err := os.MkdirAll(h.tools(), 0o755); err != nil {
		return "", err
	}
	for name, text := range map[string]string{
		"gitswarm":  fmt.Sprintf(gitswarmScript, h.cluster.Bin, strings.Join(h.Folders(), " ")),
		"systemctl": fmt.Sprintf(systemctlScript, requestFile),
	} {
		if err := installScript(filepath.Join(h.tools(), name), text); err != nil {
			return "", err
		}
	}
	return requestFile, nil
}

// installScript leaves a script alone if it is up to date, because an earlier line may be starting it
// in the background: it would find the file empty or busy.
func installScript(path, text string) error {
	syscall.ForkLock.Lock() // also keeps children from inheriting the open file, which makes it busy
	defer syscall.ForkLock.Unlock()
	if old, _ := os.ReadFile(path); string(old) == text {
		return nil
	}
	return os.WriteFile(path, []byte(text), 0o755)
}

// serveSystemctl handles systemctl requests until ctx is done.
func (h *Host) serveSystemctl(ctx context.Context, requestFile string) {
	for ctx.Err() == nil {
		if verb, err := os.ReadFile(requestFile); err == nil {
			errText := ""
			if err := h.control(ctx, strings.TrimSpace(string(verb))); err != nil {
				errText = err.Error() + "\n"
			}
			_ = os.WriteFile(requestFile+".error", []byte(errText), 0o600) // best effort
			_ = os.Remove(requestFile)
		}
		_ = sleep.For(ctx, 10*time.Millisecond)
	}
}

func (h *Host) control(ctx context.Context, verb string) error {
	if verb == "status" {
		if !h.On() {
			return fmt.Errorf("the daemon of %s is not running", h.Name)
		}
		return nil
	}
	starts := verb == "start" || verb == "enable" // assumes --now
	if !starts && h.On() {
		h.Stop()
	}
	if (starts || verb == "restart") && !h.On() {
		return h.StartDaemon(ctx)
	}
	return nil
}
