package dbdump

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// shellWord matches one word of a shell command, with its quotes and command substitutions.
const shellWord = `((?:'[^']*'|"(?:\$\([^)]*\)|\\.|[^"\\])*"|\$\([^)]*\)|` + "`[^`]*`" + `|\\.|[^\s'"\\;&|<>()])+)`

var (
	passwordOption = lazyregexp.New(`--requirepass(?:\s|\\\n)+` + shellWord)
	configArgument = lazyregexp.New(`(?:redis|valkey)-server(?:\s|\\\n)+` + shellWord)
)

// Env returns the variables that a type's commands need in addition to the container's own. They
// may contain a password. The spec must include its secret part.
//
// Redis overwrites its command line in /proc, so its password and configuration file are taken from
// the service's spec. Each is a shell word, which the script expands in the container. The names of the ACL users that
// the command defines follow, one per line.
func Env(kind swarm.DatabaseType, task swarm.TaskSpec) []string {
	if kind != swarm.Redis {
		return nil
	}
	var password, config string
	args := slices.Concat(task.Entrypoint, task.Command)
	for i, arg := range args {
		switch {
		case i > 0 && args[i-1] == "--requirepass":
			password = quote(arg)
		case i > 0 && strings.HasSuffix(args[0], "sh") && strings.HasPrefix(args[i-1], "-") && strings.HasSuffix(args[i-1], "c"):
			password, config = submatch(passwordOption, arg), submatch(configArgument, arg)
		case strings.HasPrefix(arg, "--requirepass "): // the server splits an option and its value
			password = quote(strings.Trim(strings.TrimPrefix(arg, "--requirepass "), ` "'`))
		case i == 0 && strings.HasSuffix(arg, ".conf"), i > 0 && strings.HasSuffix(args[i-1], "-server"):
			config = quote(arg)
		}
	}
	env := []string{"GITSWARM_REDIS_PASSWORD=" + password, "GITSWARM_REDIS_CONFIG=" + config}
	var users []string
	for _, option := range strings.Split(strings.Join(args, " "), "--user ")[1:] {
		name, _, _ := strings.Cut(strings.TrimLeft(option, ` "'`), " ")
		users = append(users, strings.Trim(name, `"'`))
	}
	if len(users) > 0 {
		env = append(env, "GITSWARM_REDIS_USERS="+strings.Join(users, "\n"))
	}
	return env
}

func submatch(pattern *lazyregexp.Regexp, text string) string {
	if match := pattern.FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
