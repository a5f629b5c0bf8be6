// Package sshconn reaches a daemon's control socket through the system's ssh client, which runs
// `gitswarm dial-stdio` on the server. Keys, host keys, jump hosts and prompts are left to ssh and
// its configuration.
package sshconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/tunnel"
)

const (
	// greeting precedes the tunnel, so that output of the user's shell startup files can be skipped.
	greeting  = "gitswarm-dial-stdio/1\n"
	maxBanner = 64 << 10
)

// plainWord matches text that neither ssh takes for an option nor a shell interprets.
var plainWord = regexp.MustCompile(`^([\w/:.][\w/:.@+%-]*)?$`)

// Address is a parsed ssh://[USER@]HOST[:PORT][/SOCKET].
type Address struct{ user, host, port, socket string }

// Parse parses an ssh:// URL.
func Parse(text string) (Address, error) {
	invalid := errors.New("invalid SSH address: use ssh://[USER@]HOST[:PORT]")
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return Address{}, invalid
	}
	if _, ok := u.User.Password(); ok {
		return Address{}, errors.New("an SSH address cannot contain a password: use a key, or let ssh prompt for it")
	}
	a := Address{u.User.Username(), u.Hostname(), u.Port(), strings.TrimRight(u.Path, "/")}
	if port, err := strconv.ParseUint(a.port, 10, 16); a.port != "" && (err != nil || port == 0) {
		return Address{}, invalid
	}
	if !plainWord.MatchString(a.user) || !plainWord.MatchString(a.host) || !plainWord.MatchString(a.socket) {
		return Address{}, invalid
	}
	return a, nil
}

// login returns the arguments with which ssh logs in.
func (a Address) login() (args []string) {
	if a.port != "" {
		args = []string{"-p", a.port}
	}
	if a.user != "" {
		return append(args, a.user+"@"+a.host)
	}
	return append(args, a.host)
}

// command overrides only those settings of ssh_config that are meant for interactive sessions, and
// the connection timeout.
func (a Address) command() *exec.Cmd {
	args := []string{"-T", "-o", "ConnectTimeout=30", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes"}
	remote := strings.TrimSpace("gitswarm dial-stdio " + a.socket)
	return exec.Command("ssh", append(append(args, a.login()...), remote)...)
}

// A Dialer carries all its connections in one ssh process, so that the user authenticates once. It
// starts another when that one ends. The process exits with this one, which holds its standard input.
type Dialer struct {
	Address Address
	Notices io.Writer // optional; receives ssh's standard error, such as a request to touch a key

	// Command, if set, runs `gitswarm dial-stdio` instead of a login to Address.
	Command func() *exec.Cmd

	mu     sync.Mutex
	tunnel *tunnel.Client
}

// Dial opens a connection to the control socket.
func (d *Dialer) Dial(ctx context.Context) (net.Conn, error) {
	client, err := d.connected(ctx)
	if err != nil {
		return nil, err
	}
	conn, err := client.Dial(ctx)
	if refused, ok := errors.AsType[tunnel.RefusedError](err); ok {
		return nil, &Error{Text: string(refused), Temporary: true}
	}
	return conn, err
}

func (d *Dialer) connected(ctx context.Context) (_ *tunnel.Client, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.tunnel == nil || d.tunnel.Closed() {
		d.tunnel, err = d.start(ctx)
	}
	return d.tunnel, err
}

func (d *Dialer) start(ctx context.Context) (*tunnel.Client, error) {
	cmd, stderr := d.Address.command(), &tail{echo: d.Notices}
	if d.Command != nil {
		cmd = d.Command()
	}
	cmd.Stderr, cmd.WaitDelay = stderr, time.Second // a ControlPersist master may keep the pipe open
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("run ssh: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, &Error{Text: fmt.Sprintf("%v; install the OpenSSH client", err)}
	}
	defer context.AfterFunc(ctx, func() { cmd.Process.Kill() })()

	output := bufio.NewReader(stdout)
	if !skipToGreeting(output) {
		stdin.Close()
		stdout.Close()
		cmd.Wait()
		return nil, d.Address.explain(cmd.ProcessState.ExitCode(), string(stderr.text))
	}
	return tunnel.NewClient(output, process{stdin, cmd}), nil
}

func skipToGreeting(output *bufio.Reader) bool {
	for range maxBanner {
		next, err := output.Peek(len(greeting))
		if err != nil {
			return false
		}
		if string(next) == greeting {
			_, err = output.Discard(len(greeting))
			return err == nil
		}
		_, _ = output.Discard(1) // it is buffered
	}
	return false
}

// process is the standard input of ssh. Closing it ends ssh, even on a dead network.
type process struct {
	io.Writer
	cmd *exec.Cmd
}

func (p process) Close() error {
	p.cmd.Process.Kill()
	return p.cmd.Wait()
}
