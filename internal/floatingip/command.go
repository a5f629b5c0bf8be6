package floatingip

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	commandTimeout  = 30 * time.Second
	commandAttempts = 3 // before another node gets its turn
	maxOutput       = 300
)

// retryCommand runs the provider's command until it succeeds. It calls failed for every failure from
// the commandAttempts-th on.
func retryCommand(ctx context.Context, run func() error, failed func(error)) error {
	retry := backoff.Backoff{Base: time.Second, Limit: time.Minute}
	for attempt := 1; ; attempt++ {
		err := run()
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if attempt >= commandAttempts {
			failed(err)
		}
		if err := sleep.For(ctx, retry.Next()); err != nil {
			return err
		}
	}
}

// runCommand asks the provider to route address to this node. Canceling ctx also kills the command's
// children, so that none of them takes the address from the next holder.
func runCommand(ctx context.Context, command []string, address string) error {
	if len(command) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var output tail
	cmd := exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{address})...)
	if self, err := user.Current(); err == nil {
		cmd.Env = append(os.Environ(), "HOME="+self.HomeDir) // providers' tools keep their credentials there
	}
	cmd.Stderr, cmd.WaitDelay = &output, 100*time.Millisecond
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	switch err := cmd.Run(); {
	case cmd.ProcessState != nil && cmd.ProcessState.Success():
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("floating_ip_command did not finish within %s", commandTimeout)
	case output.lastLine() == "":
		return fmt.Errorf("floating_ip_command failed: %w", err)
	default:
		return fmt.Errorf("floating_ip_command failed: %w: %q", err, output.lastLine())
	}
}

// tail keeps the last maxOutput bytes written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxOutput):]
	return len(p), nil
}

func (t *tail) lastLine() string {
	text := strings.TrimSpace(string(*t))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
