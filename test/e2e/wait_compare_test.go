package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/swarm"
)

// waitTimeout is the --timeout of commands that wait.
const waitTimeout = "5m"

// exitCodes maps each outcome of a wait to its exit code.
var exitCodes = map[string]int{"healthy": 0, "removed": 0, "rolled-back": 2, "paused": 2, "failed": 2, "down": 2, "superseded": 5, "approval": 6, "unknown": 1}

// wait runs a command with --wait and returns its outcome and output.
func (m *mixed) wait(args ...string) (outcome, output string) {
	text, code := m.Run(m.t.Context(), append(args, "--wait", "--timeout", waitTimeout)...)
	output = strings.Join(args, " ") + "\n" + text
	return m.parseOutcome(output, code), output
}

// parseOutcome returns the first word of the last line of output, and checks that the exit code
// matches it.
func (m *mixed) parseOutcome(output string, code int) string {
	all := strings.Split(strings.TrimSpace(output), "\n")
	outcome, _, _ := strings.Cut(all[len(all)-1], " ")
	if want, known := exitCodes[outcome]; !known || code != want {
		m.t.Errorf("a wait ended with exit code %d: %s", code, output)
	}
	return outcome
}

// compare checks for one second that the stack matches the outcome of a wait. The changes argument
// is the stack's change count when the wait started. If another change raced with the end of the
// wait, the expected state is ambiguous. In that case compare checks nothing and returns false.
func (m *mixed) compare(s *stackModel, changes int, output string, differs func() string) (known bool) {
	ended := time.Now()
	s.changeMu.RLock()
	defer s.changeMu.RUnlock()
	if s.changes != changes && s.last.After(ended.Add(-time.Second)) {
		return false
	}
	m.compared.Add(1)
	for first := true; (first || time.Since(ended) < time.Second) && m.t.Context().Err() == nil; first = false {
		if mismatch := differs(); mismatch != "" {
			m.t.Errorf("%s: %s, %s after this wait ended: %s", s.name, mismatch, time.Since(ended), output)
			break
		}
		pause(m.t, 200*time.Millisecond)
	}
	return true
}

// differs describes how the stack differs from want, or returns "" if it matches.
func (m *mixed) differs(s *stackModel, want map[string]bounds) (mismatch string) {
	seen, err := m.observe(s)
	if err != nil {
		return err.Error()
	}
	for name, b := range want {
		listed, running, done := seen.listed[name], seen.running[name], seen.done[name]
		same := maps.Equal(listed, running) || b.minReplicas < b.maxReplicas // a range means that the rollout may still be in progress
		if !b.fit(listed) || !b.fit(running) || !same || b.done != "" && !slices.Contains(done, b.done) {
			return fmt.Sprintf("%s: want %+v; ps lists %v, /proc has %v, completed %v", name, b, listed, running, done)
		}
	}

	web, ok := want["web"]
	if !ok || web.minReplicas == 0 && web.maxReplicas > 0 {
		return ""
	}
	body, err := lab.Get(m.t.Context(), m.Client(), fmt.Sprintf("http://127.0.0.1:%d/", s.port))
	hasVersion := func(version string) bool { return strings.HasPrefix(body, "hello from "+version+" ") }
	if (err == nil) != (web.maxReplicas > 0) || err == nil && !slices.ContainsFunc(web.versions, hasVersion) {
		return fmt.Sprintf("web: want %+v; published port returned %q, %v", web, body, err)
	}
	return ""
}

// fit reports whether the number and versions of containers are within b.
func (b bounds) fit(containers map[string]string) bool {
	for _, version := range containers {
		if !slices.Contains(b.versions, version) {
			return false
		}
	}
	return len(containers) >= b.minReplicas && len(containers) <= b.maxReplicas
}

// A snapshot is the observed state of a stack, by service. The listed and running fields map the
// hostname of each healthy container to its version. The first comes from `gitswarm ps` and the
// second from /proc. The done field holds the versions that completed successfully.
type snapshot struct {
	listed, running map[string]map[string]string
	done            map[string][]string
}

func (m *mixed) observe(s *stackModel) (seen snapshot, err error) {
	seen = snapshot{map[string]map[string]string{}, map[string]map[string]string{}, map[string][]string{}}
	for _, name := range serviceNames {
		seen.listed[name], seen.running[name] = map[string]string{}, map[string]string{}
	}
	text, code := m.Run(m.t.Context(), "ps", "-a", "-o", "json") // filtering by stack would fail for a removed one
	var tasks []task
	if err := json.Unmarshal([]byte(text), &tasks); err != nil || code != 0 {
		return seen, fmt.Errorf("gitswarm ps: exit %d, %w\n%s", code, err, text)
	}
	for _, t := range tasks {
		stack, service, _ := strings.Cut(t.Service, "/")
		version := t.Image[strings.LastIndex(t.Image, ":")+1:]
		switch {
		case stack != s.name:
		case t.State == "healthy":
			seen.listed[service][swarm.TaskID(t.ID).Hostname()] = version
		case t.State == "complete":
			seen.done[service] = append(seen.done[service], version)
		}
	}
	found, err := lab.Processes("/app", m.Dir)
	for _, p := range found {
		if stack, service := serviceOf(p); stack == s.name && p.First {
			if version := versionOf(p); version != "" {
				seen.running[service][p.Hostname] = version
			}
		}
	}
	return seen, err
}

// serviceOf parses a container hostname such as "shop-web-1-7x2k9qpl".
func serviceOf(p lab.Process) (stack, service string) {
	names := strings.SplitN(p.Hostname+"--", "-", 3)
	return names[0], names[1]
}

// versionOf returns the APP_VERSION of a process, or "" if it has exited. It retries while the
// environment is empty, as it is during exec.
func versionOf(p lab.Process) string {
	id, _, _ := strings.Cut(p.ID, ":")
	for {
		environment, err := os.ReadFile("/proc/" + id + "/environ")
		if _, gone := os.Readlink("/proc/" + id + "/exe"); err != nil || gone != nil {
			return ""
		}
		for variable := range strings.SplitSeq(string(environment), "\x00") {
			if version, ok := strings.CutPrefix(variable, "APP_VERSION="); ok {
				return version
			}
		}
		if len(environment) > 0 {
			return "none"
		}
	}
}
