package nodeagent

import (
	"context"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	outputLines     = 20
	outputLineBytes = 400
	outputTimeout   = 5 * time.Second
)

// withOutput adds the end of a finished pre_start task's log to its status. The output then reaches
// the rollout history together with the result, and outlives the container.
func (w *worker) withOutput(ctx context.Context, status swarm.TaskStatus) swarm.TaskStatus {
	w.mu.Lock()
	isStep, spec := w.task.Run && w.id.IsPreStart(), w.spec
	w.mu.Unlock()
	if !isStep || status.Exit == nil || spec == nil { // without the spec, secrets cannot be redacted
		return status
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outputTimeout)
	defer cancel()
	tail := outputTail{spec: spec, partial: map[bool]string{}}
	err := w.agent.config.Runtime.Logs(ctx, w.id, swarm.LogQuery{Tail: outputLines}, tail.add)
	if err != nil {
		w.agent.log.Warn("failed to read output of pre_start step", "task", w.id, "err", err)
	}
	status.Output = strings.ToValidUTF8(tail.text, "?")

	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Last.Output = status.Output
	return status
}

// outputTail collects the end of a log. It shortens long lines, so that one of them cannot displace
// an error message.
type outputTail struct {
	spec    *swarm.TaskSpec
	partial map[bool]string // the unfinished line of each stream, by LogLine.Stderr
	text    string
}

func (t *outputTail) add(part swarm.LogLine) error {
	const margin = 64 << 10 // so that a secret is whole when it is redacted
	line := t.partial[part.Stderr] + string(part.Text)
	if part.Part {
		t.partial[part.Stderr] = line[:min(len(line), margin)]
		return nil
	}
	delete(t.partial, part.Stderr)
	if line = redactSecrets(line, t.spec); len(line) > outputLineBytes {
		line = line[:outputLineBytes] + "…"
	}
	for t.text += line + "\n"; len(t.text) > swarm.MaxPreStartOutput; {
		_, t.text, _ = strings.Cut(t.text, "\n")
	}
	return nil
}
