package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// A login describes how to reach a host.
type login struct {
	destination string // USER@HOST or ssh://USER@HOST:PORT
	identity    string // private key file; optional
	hostKey     string // expected fingerprint, or noHostKey
	jump        string // jump host; optional
	local       bool   // the host is this one, so no SSH is needed
	adding      bool   // the command has the flag --host-key
}

// validDestination excludes what ssh would take for an option, or pass to the shell of a ProxyCommand.
var validDestination = regexp.MustCompile(`^[\w:\[][\w@.:/%+\[\]\\-]*$`)

// A remote runs commands on a host through the system's ssh client. Unlike an SSH library, the
// client honors ~/.ssh/config, including jump hosts, ports, agents and hardware keys. It also
// maintains known_hosts, prompts for unknown host keys and rejects changed ones.
type remote struct {
	login
	options []string
	tempDir string // holds the control socket and the recorded host key
	stderr  io.Writer
}

// knownHostsScript is the KnownHostsCommand that ssh calls with the host's key. It records the key
// type and fingerprint in the file $0, and prints a known_hosts line if the fingerprint equals $1.
// It keeps that line in $0.line.
const knownHostsScript = `[ "$3" = NONE ] || { echo "$3 $1" >"$0"; [ "$2" != "$1" ] || echo "$4 $3 $5" | tee "$0.line"; }`

// noHostKey is the value of --host-key when the flag is not set.
const noHostKey = "unknown"

// connect opens a multiplexed SSH connection that all later commands share, so that the user is
// prompted for a passphrase only once.
func connect(ctx context.Context, target login, stderr io.Writer) (*remote, error) {
	if target.local {
		return &remote{login: target, stderr: stderr}, nil
	}
	if !validDestination.MatchString(target.destination) {
		return nil, fmt.Errorf("invalid destination %q: use USER@HOST", target.destination)
	}
	tempDir, err := os.MkdirTemp("", "gitswarm-ssh-")
	if err != nil {
		return nil, err
	}
	r := &remote{login: target, tempDir: tempDir, stderr: stderr}
	r.options = []string{
		"-T", "-o", "RemoteCommand=none", "-o", "ClearAllForwardings=yes", // settings for interactive sessions
		"-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3",
	}
	if runtime.GOOS != "windows" { // which has neither multiplexing nor /bin/sh
		r.options = append(r.options,
			"-o", "ControlMaster=auto", "-o", "ControlPath="+filepath.Join(tempDir, "s"), "-o", "ControlPersist=600",
			"-o", "IgnoreUnknown=KnownHostsCommand", // not supported before OpenSSH 8.5
			"-o", fmt.Sprintf(`KnownHostsCommand=/bin/sh -c '%s' %s %%f "%s" %%t %%H %%K`, knownHostsScript, r.keyFile(), r.hostKey))
	}
	if r.hostKey != noHostKey { // trust only the given key
		r.options = append(r.options, "-o", "StrictHostKeyChecking=yes", "-o", "UserKnownHostsFile=/dev/null", "-o", "GlobalKnownHostsFile=/dev/null")
	}
	if r.jump != "" {
		r.options = append(r.options, "-J", r.jump)
	}
	if r.identity != "" {
		r.options = append(r.options, "-i", r.identity, "-o", "IdentitiesOnly=yes")
	}
	if _, err := r.run(ctx, nil, "true"); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *remote) keyFile() string { return filepath.Join(r.tempDir, "key") }

// rememberHostKey adds the key that --host-key verified to known_hosts, as ssh does after its prompt.
func (r *remote) rememberHostKey(ctx context.Context) error {
	const script = `[ -s "$0" ] || exit 0
mkdir -p -m 700 ~/.ssh && { grep -qsxFf "$0" ~/.ssh/known_hosts || { echo; cat "$0"; } >>~/.ssh/known_hosts; }`
	return exec.CommandContext(ctx, "/bin/sh", "-c", script, r.keyFile()+".line").Run()
}

// close closes the connection and removes the temporary directory.
func (r *remote) close() {
	if r.local {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = exec.CommandContext(ctx, "ssh", append(r.options, "-O", "exit", "--", r.destination)...).Run() // the connection may never have opened
	_ = os.RemoveAll(r.tempDir)                                                                        // best effort
}

// errConnection indicates that the SSH connection failed, as opposed to the remote command.
var errConnection = errors.New("cannot connect")

func (r *remote) command(ctx context.Context, script string) *exec.Cmd {
	if r.local {
		return exec.CommandContext(ctx, "/bin/sh", "-c", script)
	}
	return exec.CommandContext(ctx, "ssh", append(r.options, "--", r.destination, "sh -c "+quote(script))...)
}

// outputMarker precedes the output of a script, so that what the user's shell startup files print is skipped.
const outputMarker = "gitswarm-output\n"

// run runs a self-contained shell script on the host and returns its stdout. Pass secrets on
// standard input, because other users of the host can see the script.
func (r *remote) run(ctx context.Context, input io.Reader, script string) (string, error) {
	const sshFailure = 255 // exit code for errors in ssh itself
	cmd := r.command(ctx, "echo "+outputMarker+script)
	cmd.WaitDelay = 5 * time.Second // the control master or a jump host may keep the pipes open
	var out, sshStderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = input, &out, io.MultiWriter(&sshStderr, r.stderr)
	err := cmd.Run()
	_, output, _ := strings.Cut(out.String(), outputMarker)
	var exitErr *exec.ExitError
	switch {
	case errors.As(err, &exitErr) && exitErr.ExitCode() == sshFailure:
		return "", r.connectionError(sshStderr.String())
	case errors.Is(err, exec.ErrNotFound):
		return "", errors.New("ssh not found; install it with `apt-get install openssh-client`")
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return output, fmt.Errorf("%s: %w", r.destination, err)
	}
	return output, nil
}

// connectionError turns ssh's error output into an error that suggests a fix. The user has already
// seen the output itself.
func (r *remote) connectionError(sshStderr string) error {
	key, _ := os.ReadFile(r.keyFile()) // missing if the host was never reached
	kind, fingerprint, _ := strings.Cut(strings.TrimSpace(string(key)), " ")
	switch {
	case strings.Contains(sshStderr, "IDENTIFICATION HAS CHANGED"):
		return fmt.Errorf("the host key of %s has changed to %s %s; if the host was reinstalled, remove the old key as shown above and try again",
			r.destination, kind, fingerprint)
	case strings.Contains(sshStderr, "Host key verification failed") && !r.adding:
		return fmt.Errorf("%s has an unknown host key, %s %s; confirm it with `ssh %[1]s true`, then try again", r.destination, kind, fingerprint)
	case strings.Contains(sshStderr, "Host key verification failed"):
		return fmt.Errorf("%s has an unknown host key, %s %s; verify it with `ssh-keygen -lf /etc/ssh/ssh_host_%s_key.pub` on the host, then try again with --host-key %s",
			r.destination, kind, fingerprint, keyFileType(kind), fingerprint)
	case strings.Contains(sshStderr, "Permission denied"):
		return fmt.Errorf("SSH authentication failed for %s; install your key there (ssh-copy-id), add it to your agent (ssh-add) or pass --identity FILE", r.destination)
	}
	return fmt.Errorf("%w to %s, or the connection was lost; run the command again to resume", errConnection, r.destination)
}

var keyTypePattern = regexp.MustCompile(`ed25519|ecdsa|rsa`)

// keyFileType returns the key type as it appears in sshd's host key file names.
func keyFileType(kind string) string { return keyTypePattern.FindString(kind) }

func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
