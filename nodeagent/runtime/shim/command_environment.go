package shim

import (
	"os"
	"slices"
	"strings"
)

// runtimeVariables are read by the Go runtime when the parent of a command starts. They are meant for the
// application: GOGC=off would let the parent grow, and an invalid GOMEMLIMIT would end it.
var runtimeVariables = []string{"GODEBUG", "GOGC", "GOMEMLIMIT", "GOTRACEBACK"}

const hiddenPrefix = "GITSWARM_HIDDEN_"

// CommandEnvironment returns the environment for the parent of a command that must get env.
func CommandEnvironment(env []string) []string {
	env = slices.Clone(env)
	for i, entry := range env {
		if name, _, _ := strings.Cut(entry, "="); slices.Contains(runtimeVariables, name) {
			env[i] = hiddenPrefix + entry
		}
	}
	return env
}

// restoreEnvironment undoes CommandEnvironment in the parent, whose commands inherit its environment.
func restoreEnvironment() {
	for _, name := range runtimeVariables {
		if value, hidden := os.LookupEnv(hiddenPrefix + name); hidden {
			_, _ = os.Unsetenv(hiddenPrefix+name), os.Setenv(name, value) // they fail only for an invalid name
		}
	}
}
