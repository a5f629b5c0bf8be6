package nodeagent

import (
	"context"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	outputLines   = 20
	outputTimeout = 5 * time.Second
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
	var tail []byte
	err := w.agent.config.Runtime.Logs(ctx, w.id, swarm.LogQuery{Tail: outputLines}, func(line swarm.LogLine) error {
		const margin = 64 << 10 // so that a secret is whole when it is redacted
		if tail = append(tail[max(0, len(tail)-margin):], line.Text...); !line.Part {
			tail = append(tail, '\n')
		}
		return nil
	})
	if err != nil {
		w.agent.log.Warn("failed to read output of pre_start step", "task", w.id, "err", err)
	}
	text := redactSecrets(string(tail), spec)
	status.Output = strings.ToValidUTF8(text[max(0, len(text)-swarm.MaxPreStartOutput):], "?")

	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Last.Output = status.Output
	return status
}
