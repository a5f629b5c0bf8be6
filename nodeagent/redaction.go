package nodeagent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/redact"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// Viewers read status, events and alerts, so a container's output and commands are redacted before
// they leave the node for those. Managers redact the logs that viewers read, and interactive commands need a higher role.

// secretsTimeout limits the wait for the secrets of an adopted task, which only managers still have.
const secretsTimeout = 5 * time.Second

// outputWithheld replaces output that cannot be redacted.
const outputWithheld = "(output withheld: the node could not fetch the service's secrets to redact it)"

// redactor returns the task's redactor. After a restart of the agent, it fetches the secrets of a
// container that was started before.
func (w *worker) redactor(ctx context.Context) (*redact.Redactor, error) {
	w.mu.Lock()
	known, digest := w.secrets, w.task.Spec
	w.mu.Unlock()
	if known != nil {
		return known, nil
	}
	timeout := secretsTimeout
	if !w.agent.link.connected() { // a health check must not wait; what is on disk needs no time
		timeout = 0
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	spec, err := w.readSpec(ctx, digest)
	if err != nil {
		return nil, err
	}
	contents, err := w.contents(ctx, slices.DeleteFunc(slices.Clone(spec.Files), func(f swarm.File) bool { return !redact.IsSecretFile(f) }))
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.secrets = w.secrets.With(redact.ValuesOf(&spec, contents))
	return w.secrets, nil
}

// redactOutput removes the task's secrets from the output of one of its programs.
func (w *worker) redactOutput(ctx context.Context, output string) string {
	if output == "" {
		return ""
	}
	redactor, err := w.redactor(ctx)
	if err != nil {
		return outputWithheld
	}
	return redactor.String(output)
}

// execRedacted runs a command as swarm.ExecRequest.Redact describes. It also redacts the error.
func (a *Agent) execRedacted(ctx context.Context, request swarm.ExecRequest, stream runtime.ExecStream) error {
	a.mu.Lock()
	w := a.workers[request.Task]
	a.mu.Unlock()
	if w == nil {
		return a.config.Runtime.Exec(ctx, request, stream) // fails, because every container has a worker
	}
	redacting := &redactingStream{ExecStream: stream, keepStdout: request.Whole}
	redacting.redactor = func() (*redact.Redactor, error) { return w.commandRedactor(ctx, request.Args) }
	err := a.config.Runtime.Exec(ctx, request, redacting)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	redactor, unknown := redacting.redactor()
	if unknown != nil {
		return errors.New(outputWithheld)
	}
	if text := redactor.String(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// commandRedactor also knows the arguments of a command that is not part of the task's spec, such as
// a backup command. They can have values from an encrypted file only if the spec has a secret part.
func (w *worker) commandRedactor(ctx context.Context, args []string) (*redact.Redactor, error) {
	redactor, err := w.redactor(ctx)
	w.mu.Lock()
	spec := w.spec
	w.mu.Unlock()
	if err != nil || spec == nil || len(args) == 0 {
		return redactor, err
	}
	if _, sealed := secretspec.Ref(spec); !sealed {
		return redactor, nil
	}
	if len(args) > 3 && args[0] == "sh" && args[1] == "-c" { // a shell, a script, and the name that the script runs under
		args = slices.Delete(slices.Clone(args), 3, 4)
	}
	if !strings.ContainsAny(args[0], "= ") { // the name of a program
		args = args[1:]
	}
	var values redact.Values
	values.AddPrivate(args...)
	return redactor.With(values), nil
}

// redactingStream holds back a process's output until it exits.
type redactingStream struct {
	runtime.ExecStream
	keepStdout bool
	redactor   func() (*redact.Redactor, error)

	mu             sync.Mutex
	stdout, stderr redact.Tail
}

// Send implements runtime.ExecStream.
func (s *redactingStream) Send(frame swarm.ExecFrame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stderr.Add(frame.Stderr)
	if !s.keepStdout {
		s.stdout.Add(frame.Stdout)
	} else if len(frame.Stdout) > 0 {
		if err := s.ExecStream.Send(swarm.ExecFrame{Stdout: frame.Stdout}); err != nil {
			return err
		}
	}
	if frame.Exit == nil {
		return nil
	}
	last := swarm.ExecFrame{Stderr: []byte(outputWithheld), Exit: frame.Exit}
	if redactor, err := s.redactor(); err == nil {
		last.Stdout, last.Stderr = []byte(s.stdout.Redacted(redactor)), []byte(s.stderr.Redacted(redactor))
	}
	return s.ExecStream.Send(last)
}
