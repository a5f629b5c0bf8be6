package lab

import (
	"os"
	"slices"
	"strings"
)

// environWithoutProxy returns the environment for a lab's hosts, which cannot reach the user's proxy.
func environWithoutProxy() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return strings.HasSuffix(strings.ToLower(name), "_proxy")
	})
}
