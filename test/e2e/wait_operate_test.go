package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A release is the new content of a stack in a commit.
type release struct {
	*stackModel
	parts []serviceModel
}

// push commits the releases and starts a concurrent wait for each.
func (m *mixed) push(releases ...release) {
	m.t.Helper()
	files := map[string]string{}
	for _, r := range releases {
		r.changeMu.Lock()
		defer r.changeMu.Unlock()
		files[r.name+"/compose.yaml"] = composeOf(r.parts)
	}
	commit := m.world.push(files)
	m.rollouts++
	for _, r := range releases {
		r.recordCommit(commit, r.parts)
		changes, allowed := r.recordChange(), r.allowed
		m.t.Logf("%d: %s %s %v must end as one of %q", m.rollouts, commit[:7], r.name, r.parts, allowed)
		m.running.Go(func() { m.awaitCommit(r.stackModel, changes, commit, allowed) })
	}
	m.run(0, "source", "sync", m.source)
	for _, r := range releases {
		r.last = time.Now()
	}
	if m.chance.IntN(3) == 0 {
		m.running.Go(func() { m.awaitAllStacks(commit) })
	}
}

// awaitCommit waits for a commit, which a later one may supersede.
func (m *mixed) awaitCommit(s *stackModel, changes int, commit string, allowed []string) {
	outcome, output := m.wait("status", s.name, "--revision", commit)
	known := m.compare(s, changes, output, func() string {
		switch {
		case s.commit == commit:
			return m.checkOutcome(s, outcome)
		case outcome != "superseded" && !slices.Contains(allowed, outcome):
			return fmt.Sprintf("%s must be superseded, or end as one of %q", commit, allowed)
		}
		return ""
	})
	if plan := regexp.MustCompile(`gitswarm approve (p-\w+)`).FindStringSubmatch(output); known && plan != nil {
		m.operate(s, operation{args: []string{"approve", plan[1]}, services: serviceNames, done: func() { s.allowed = []string{"removed", "unknown"} }})
	}
	if !known {
		m.status(s)
	}
}

// awaitAllStacks waits for all stacks that a commit changed, as a CI pipeline would.
func (m *mixed) awaitAllStacks(commit string) {
	var changes []int
	for _, s := range m.stacks {
		s.changeMu.RLock()
		changes = append(changes, s.changes)
		s.changeMu.RUnlock()
	}
	outcome, output := m.wait("status", "--revision", commit)
	possible := outcome == "healthy"
	for i, s := range m.stacks {
		if outcome == "healthy" {
			m.running.Go(func() {
				m.compare(s, changes[i], output, func() string {
					if s.commit != commit {
						return ""
					}
					if len(s.newest) == 0 {
						return m.differs(s, s.expected("removed"))
					}
					return m.checkOutcome(s, outcome)
				})
			})
			continue
		}
		s.changeMu.RLock()
		possible = possible || slices.Contains(s.allowed, outcome) || s.changes != changes[i]
		s.changeMu.RUnlock()
	}
	if !possible {
		m.t.Errorf("no stack had this outcome: %s", output)
	}
}

// status waits for the newest commit of s, and repeats until the result can be compared.
func (m *mixed) status(s *stackModel) {
	for known := false; !known && !m.t.Failed(); {
		s.changeMu.RLock()
		changes := s.changes
		s.changeMu.RUnlock()
		outcome, output := m.wait("status", s.name)
		known = m.compare(s, changes, output, func() string { return m.checkOutcome(s, outcome) })
	}
}

// checkOutcome compares the stack with the reported outcome of its newest commit.
func (m *mixed) checkOutcome(s *stackModel, outcome string) (mismatch string) {
	return cmp.Or(s.recordOutcome(outcome), m.differs(s, s.expected(outcome)))
}

// An operation is an operator command on a stack.
type operation struct {
	args     []string
	services []string // services that the command waits for
	replaces bool     // the command replaces their containers
	done     func()   // updates the model
}

// operate runs an operation with --wait and checks the result.
func (m *mixed) operate(s *stackModel, r operation) {
	s.changeMu.Lock()
	old, err := m.observe(s)
	if err != nil || s.mayBePartial() {
		s.changeMu.Unlock()
		m.status(s)
		return
	}
	output := &notifyingWriter{started: make(chan struct{})}
	cmd := m.command(m.t.Context(), append(r.args, "--wait", "--timeout", waitTimeout)...)
	cmd.Stdout, cmd.Stderr = output, output
	exited := make(chan struct{})
	go func() {
		_ = cmd.Run() // the exit code and output are checked below
		close(exited)
	}()
	select {
	case <-output.started: // the first output means that the cluster accepted the command
	case <-exited:
	}
	if r.done != nil {
		r.done()
	}
	changes := s.recordChange()
	s.addBusy(1)
	s.changeMu.Unlock()

	<-exited
	s.addBusy(-1)
	text := strings.Join(r.args, " ") + "\n" + output.String()
	outcome := m.parseOutcome(text, cmd.ProcessState.ExitCode())
	known := m.compare(s, changes, text, func() string {
		if outcome != "healthy" { // the outcome of a commit in progress, or of the stack's removal
			return m.checkOutcome(s, outcome)
		}
		want := s.expected(s.known())
		maps.DeleteFunc(want, func(name string, _ bounds) bool { return !slices.Contains(r.services, name) })
		return cmp.Or(m.checkReplaced(s, r, old), m.differs(s, want))
	})
	if !known || exitCodes[outcome] != 0 {
		m.status(s)
	}
}

// checkReplaced describes a container that the operation should have replaced but did not. It
// returns "" if there is none.
func (m *mixed) checkReplaced(s *stackModel, r operation, old snapshot) string {
	if !r.replaces {
		return ""
	}
	now, err := m.observe(s)
	for _, service := range r.services {
		for host := range now.running[service] {
			if old.running[service][host] != "" {
				return host + " was not replaced"
			}
		}
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// A notifyingWriter collects command output and closes started on the first write.
type notifyingWriter struct {
	lines
	once    sync.Once
	started chan struct{}
}

func (a *notifyingWriter) Write(data []byte) (int, error) {
	defer a.once.Do(func() { close(a.started) })
	return a.lines.Write(data)
}

// apply deploys parts with `gitswarm stack apply`, without a commit.
func (m *mixed) apply(s *stackModel, parts []serviceModel) {
	m.t.Helper()
	file := filepath.Join(m.repo.Work, s.name, "compose.yaml")
	must(m.t, os.WriteFile(file, []byte(strings.ReplaceAll(composeOf(parts), "REGISTRY", m.Registry)), 0o600))
	m.operate(s, operation{args: []string{"apply", file, "--reason", "git is down"}, services: serviceNames, done: func() {
		s.recordCommit("", parts)
		s.recordOutcome("healthy") // the only allowed outcome
	}})
}

// kill sends SIGKILL to a container, and runs `status --wait` once the cluster has detected the
// exit. If the stack was rolled back, kill first waits for the replacement container. `status
// --wait` reports a rollback immediately, even if containers have exited since.
func (m *mixed) kill(s *stackModel, which int) {
	defer m.status(s)
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	if s.mayBePartial() || !s.prevKnown && s.known() == "" { // the rollback target is ambiguous
		return
	}
	found, err := lab.Processes("/app", m.Dir)
	found = slices.DeleteFunc(found, func(p lab.Process) bool {
		stack, service := serviceOf(p)
		return stack != s.name || !p.First || !slices.ContainsFunc(s.newest, func(p serviceModel) bool {
			return p.name == service && !p.isJob() && p.onFail != "continue" // these are restarted only once
		})
	})
	if err != nil || len(found) == 0 {
		return
	}
	victim := found[which%len(found)]
	id, _, _ := strings.Cut(victim.ID, ":")
	pid, _ := strconv.Atoi(id)
	_ = syscall.Kill(pid, syscall.SIGKILL)   // a rollout may have stopped it
	if s.known() == "" || s.addBusy(0) > 0 { // a restart pauses if its new container exits
		s.allowed = append(slices.Clone(s.allowed), "rolled-back", "paused", "failed", "down")
		s.resetOutcome()
	}
	_, service := serviceOf(victim)
	if err := lab.Poll(m.t.Context(), 2*time.Minute, "the exit of "+victim.Hostname+" is detected", func() bool {
		seen, err := m.observe(s)
		return err == nil && seen.listed[service][victim.Hostname] == "" && (s.known() != "rolled-back" || s.isRestored(service, seen))
	}); err != nil {
		m.t.Error(err)
	}
	s.recordChange()
}

// all waits for every stack while no other operation is running.
func (m *mixed) all() {
	m.t.Helper()
	if m.t.Failed() {
		m.t.FailNow()
	}
	code := 0
	for _, s := range m.stacks {
		if outcome := s.known(); outcome != "unknown" { // a removed stack is not a failure
			code = max(code, exitCodes[outcome])
		}
	}
	output := m.run(code, "status", "--wait", "--timeout", waitTimeout)
	for _, s := range m.stacks {
		m.running.Go(func() { m.compare(s, s.changes, output, func() string { return m.differs(s, s.expected(s.known())) }) })
	}
	m.running.Wait()
	if m.t.Failed() {
		m.t.FailNow()
	}
}
