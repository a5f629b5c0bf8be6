package secrets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command reads secrets from an external store by running a program that prints them, for example
// `vault kv get -field=value secret/{name}`.
type Command []string

// ParseCommand splits a command line into words. One of the arguments must contain {name}.
func ParseCommand(text string) (Command, error) {
	words, err := shellwords.Split(text)
	if err != nil {
		return nil, fmt.Errorf("secret command %w", err)
	}
	if len(words) > 0 && !slices.ContainsFunc(words[1:], func(word string) bool { return strings.Contains(word, "{name}") }) {
		return nil, errors.New("secret command must contain {name}, for example: vault kv get -field=value secret/{name}")
	}
	return words, nil
}

const (
	commandTimeout = 20 * time.Second // per invocation
	maxStderrBytes = 200              // included in error messages
)

// Read runs the command for a secret or config and returns its output. One trailing newline is
// stripped, since most programs add one.
func (c Command) Read(ctx context.Context, kind swarm.FileKind, name string) ([]byte, error) {
	ctx, stop := context.WithTimeout(ctx, commandTimeout)
	defer stop()
	replacer := strings.NewReplacer("{name}", name, "{kind}", string(kind))
	var args []string
	for _, word := range c[1:] {
		args = append(args, replacer.Replace(word))
	}
	command := exec.CommandContext(ctx, c[0], args...)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	command.WaitDelay = time.Second
	limit := limits()[kind]
	stdout, stderr := &limitedBuffer{limit: limit}, &limitedBuffer{limit: maxStderrBytes}
	command.Stdout, command.Stderr = stdout, stderr
	err := command.Run()
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%s timed out after %s: %w", c[0], commandTimeout, ctx.Err())
	case err != nil:
		return nil, fmt.Errorf("%s: %w: %s", c[0], err, strings.Join(strings.Fields(string(stderr.buf)), " "))
	case stdout.truncated:
		return nil, fmt.Errorf("%s printed more than the limit of %d bytes for a %s", c[0], limit, kind)
	case len(bytes.TrimSpace(stdout.buf)) == 0: // `jq -r` prints an empty line for an empty field
		return nil, fmt.Errorf("%s printed nothing", c[0])
	}
	return bytes.TrimSuffix(stdout.buf, []byte("\n")), nil
}

// limitedBuffer keeps the first limit bytes written to it and discards the rest.
type limitedBuffer struct {
	limit     int
	buf       []byte
	truncated bool // more than limit bytes were written
}

func (b *limitedBuffer) Write(data []byte) (int, error) {
	n := min(b.limit-len(b.buf), len(data))
	b.truncated = b.truncated || n < len(data)
	b.buf = append(b.buf, data[:n]...)
	return len(data), nil
}
