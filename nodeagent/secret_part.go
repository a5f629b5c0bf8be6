package nodeagent

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/swarm"
)

// mergeSecretPart completes spec with its secret part, which holds the values that come from
// encrypted files. The secret part is held only in memory, so it is fetched from a manager again
// after the agent restarts.
func (w *worker) mergeSecretPart(ctx context.Context, spec *swarm.TaskSpec) error {
	content, has := secretspec.Ref(spec)
	if !has {
		return nil
	}
	secret, err := w.agent.blob(ctx, content, false)
	if err != nil {
		return fmt.Errorf("fetch the encrypted values of the service spec: %w", err)
	}
	return secretspec.Join(spec, secret)
}

// templateValues returns the values available to the task's templates. The managers expand
// templates with the same values.
func (w *worker) templateValues(spec *swarm.TaskSpec) swarm.TemplateValues {
	node := w.agent.config.Describe()
	w.mu.Lock()
	defer w.mu.Unlock()
	return swarm.TemplateValues{
		Task: w.id, Slot: w.task.Slot, Node: w.agent.config.Node,
		Hostname: node.Hostname, OS: node.OS, Arch: node.Arch, Labels: spec.ServiceLabels,
	}
}
