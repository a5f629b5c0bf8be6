package runtime

import (
	"fmt"
	"os"
	"slices"
	"strings"

	specs "github.com/opencontainers/runtime-spec/specs-go"
)

// defaultHome is what runc, and so Docker, gives a user without an account. crun leaves HOME unset
// then. Both set it for a user with an account.
const defaultHome = "HOME=/"

// defaultHomeAnnotation marks an OCI spec whose HOME is defaultHome, which an exec does not inherit.
const defaultHomeAnnotation = "gitswarm.default-home"

func hasHome(env []string) bool {
	return slices.ContainsFunc(env, func(entry string) bool { return strings.HasPrefix(entry, "HOME=") })
}

func (a accounts) has(uid uint32) bool {
	_, login, _ := a.account(fmt.Sprint(uid)) // an invalid ID has none
	return login != ""
}

// setDefaultHome gives the first process a HOME if it would have none. A mounted /etc/passwd is left
// to the OCI runtime.
func (b *blueprint) setDefaultHome(s *specs.Spec) {
	mounted := slices.ContainsFunc(b.mounts, func(m specs.Mount) bool { return m.Destination == "/etc/passwd" || m.Destination == "/etc" })
	if b.noAccount && !mounted && !hasHome(s.Process.Env) {
		s.Process.Env = append(s.Process.Env, defaultHome)
		s.Annotations = map[string]string{defaultHomeAnnotation: "true"}
	}
}

// withDefaultHome returns the environment of a further process. It reads the container's current
// /etc/passwd, because an entrypoint may have added the account.
func (l *life) withDefaultHome(p *specs.Process) []string {
	if hasHome(p.Env) {
		return p.Env
	}
	var current accounts
	if root, err := os.Open(fmt.Sprintf("/proc/%d/root", l.task.Pid())); err == nil {
		current.passwd, _ = readBounded(root, "etc/passwd") // the OCI runtime finds no account in it either
		root.Close()
	}
	if current.has(p.User.UID) {
		return p.Env
	}
	return append(p.Env, defaultHome)
}
