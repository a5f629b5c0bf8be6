package compose

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

// EnvLint selects warnings about plaintext env files. They are meant for the author of a change, so
// deployments have none.
type EnvLint int

// The kinds of trees whose env files can be linted.
const (
	LintCommit   EnvLint = iota + 1 // warn about passwords
	LintWorkTree                    // also leave out what git ignores, except for .env, which gets a warning
)

func (l *loading) lintEnvFile(name string, variables map[string]string) {
	if l.project.EnvLint == 0 || len(variables) == 0 || wasEncrypted(l.from, name) {
		return
	}
	remedy := encryptAdvice(name)
	if name == inside(l.project.Dir, ".env") {
		remedy = "store its variables with " + l.importCommand(name) + " (use a separate file for each environment)"
	}
	if l.project.EnvLint == LintWorkTree && l.gitIgnores(name) {
		l.warn(place{name, 1}, "", "", "git ignores this file, so the cluster does not get it; %s", remedy)
		return
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(variables)), func(key string) bool {
		value := variables[key]
		return !envfile.Sensitive(key, value) || len(l.storedIn(key, value)) > 0 || containsAny(value, l.secrets)
	})
	if len(names) > 0 {
		l.warn(place{name, 1}, "", "", "appears to hold passwords (%s), which should not be in git as plaintext; %s",
			strings.Join(names[:min(len(names), maxNamedVariables)], ", "), remedy)
	}
}

func (l *loading) gitIgnores(name string) bool {
	dir, base := path.Split(name)
	entries, err := l.from.List(strings.TrimSuffix(dir, "/"))
	return err == nil && slices.ContainsFunc(entries, func(e Entry) bool { return e.Name == base && e.Ignored })
}
