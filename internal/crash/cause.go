package crash

import (
	"regexp"
	"strings"
)

// The Go runtime indents the further lines of a panic value, so no part of one matches these patterns.
// They are compiled on use, because every command and child process would pay for it at startup.
const (
	headline = `(?m)^(panic|fatal error|SIG[A-Z]+|` + errorLabel + `): (.*)$`
	stack    = `(?m)^goroutine \d+ .*:\n((?:.+\n)+)`
	frame    = `(?m)^(\S+)\(.*\)$`
)

// errorLabel marks an error with which a process chose to exit.
const errorLabel = "exit error"

// ErrorOutput returns the output that records an exit because of err.
func ErrorOutput(err error) []byte { return []byte(errorLabel + ": " + err.Error() + "\n") }

// cause says in a few words what output shows, or returns "" if it shows no crash. It quotes only
// constants of the program, never its data.
func cause(output string) string {
	found := regexp.MustCompile(headline).FindStringSubmatch(output)
	if found == nil && regexp.MustCompile(stack).MatchString(output) { // the runtime prints a fatal error's message only to stderr
		return "crashed" + location(output) + " (a fatal error of the Go runtime)"
	}
	if found == nil {
		return ""
	}
	switch kind := found[1]; kind {
	case errorLabel:
		return "exited with an error"
	case "panic":
		return "panicked" + location(output)
	case "fatal error":
		return "crashed" + location(output) + " (" + found[2] + ")"
	default:
		return "was ended by " + kind
	}
}

// location names the first function on the failing goroutine's stack that is not part of the runtime.
func location(output string) string {
	failing := regexp.MustCompile(stack).FindString(output)
	for _, found := range regexp.MustCompile(frame).FindAllStringSubmatch(failing, -1) {
		name := found[1]
		if name != "panic" && !strings.HasPrefix(name, "runtime.") && !strings.HasPrefix(name, "internal/") {
			return " in " + name[strings.LastIndexByte(name, '/')+1:]
		}
	}
	return ""
}
