package nodeagent

import (
	"cmp"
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
// the rollout history together with the result, and outlives the container. A task of a restore that
// has crashed gets the last line in its message, which becomes the restore's error.
func (w *worker) withOutput(ctx context.Context, status swarm.TaskStatus) swarm.TaskStatus {
	w.mu.Lock()
	isStep := w.task.Run && w.id.IsPreStart()
	restores := w.spec != nil && w.spec.Once != nil && w.spec.Once.Restore != nil
	crashed := status.State == swarm.TaskFailed && !w.seen.Unhealthy()
	w.mu.Unlock()
	if wanted := isStep || restores && crashed; !wanted || status.Exit == nil {
		return status
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outputTimeout)
	defer cancel()
	tail := outputTail{partial: map[bool]string{}}
	err := w.agent.config.Runtime.Logs(ctx, w.id, swarm.LogQuery{Tail: outputLines}, tail.add)
	if err != nil {
		w.agent.log.Warn("failed to read output of task", "task", w.id, "err", err)
	}
	output := shortenOutput(w.redactOutput(ctx, tail.text))
	if isStep {
		status.Output = output
	} else if first, last := swarm.FirstAndLastLine(output); first != "" {
		status.Message += ": " + cmp.Or(last, first)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Last.Output, w.seen.Last.Message = status.Output, status.Message
	return status
}

// outputTail collects the lines of a log.
type outputTail struct {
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
	t.text += line + "\n"
	return nil
}

// shortenOutput returns the end of a log. It shortens long lines, so that one of them cannot displace
// an error message.
func shortenOutput(log string) (text string) {
	for line := range strings.Lines(log) {
		if line = strings.TrimSuffix(line, "\n"); len(line) > outputLineBytes {
			line = line[:outputLineBytes] + "…"
		}
		for text += line + "\n"; len(text) > swarm.MaxPreStartOutput; {
			_, text, _ = strings.Cut(text, "\n")
		}
	}
	return strings.ToValidUTF8(text, "?")
}
