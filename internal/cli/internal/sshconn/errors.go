package sshconn

import (
	"cmp"
	"fmt"
	"io"
	"strings"
)

const (
	exitNotFound = 127 // from the remote shell
	exitSSH      = 255 // ssh itself failed
	maxStderr    = 8 << 10
)

// Error says why the daemon could not be reached, and what to do.
type Error struct {
	Text      string
	Temporary bool // retrying may help, and will not get the user banned for failed logins
}

func (e *Error) Error() string { return e.Text }

// explain interprets a failed session. ssh has one exit code for all its failures, so only its
// messages tell them apart.
func (a Address) explain(code int, stderr string) *Error {
	login := "`ssh " + strings.Join(a.login(), " ") + "`"
	lines := strings.Split(strings.TrimSpace(stderr), "\n")
	last := cmp.Or(strings.TrimPrefix(lines[len(lines)-1], "gitswarm: "), fmt.Sprintf("ssh exited with code %d", code))
	says := func(text string) bool { return strings.Contains(stderr, text) }
	switch {
	case code == exitNotFound:
		return &Error{Text: "gitswarm is not installed on " + a.host + ", or not in the PATH of SSH sessions; install the package there"}
	case code != exitSSH && says(`"dial-stdio"`):
		return &Error{Text: "gitswarm on " + a.host + " is too old for ssh:// addresses; upgrade it"}
	case code != exitSSH:
		return &Error{Text: last}
	case says("IDENTIFICATION HAS CHANGED"):
		return &Error{Text: "the host key has changed, so the server was reinstalled or the connection is being intercepted; run " + login + " for details"}
	case says("Host key verification failed"):
		return &Error{Text: "the host key is not known; run " + login + " once to verify and save it"}
	case says("Permission denied"), says("Too many authentication failures"):
		return &Error{Text: "SSH authentication failed; load your key with `ssh-add` or set IdentityFile in ~/.ssh/config, then check that " + login + " works"}
	}
	return &Error{Text: last + "; check that " + login + " works", Temporary: true}
}

// tail keeps the end of ssh's standard error.
type tail struct {
	text []byte
	echo io.Writer
}

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text[max(0, len(t.text)-maxStderr):], p...)
	if t.echo != nil {
		return t.echo.Write(p)
	}
	return len(p), nil
}
