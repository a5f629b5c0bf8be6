package nodeagent

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/swarm"
)

// mergeSecretPart completes spec with its secret part, which holds the values that come from
// encrypted files, and then expands its templates. The secret part is held only in memory, so it is
// fetched from a manager again after the agent restarts.
func (w *worker) mergeSecretPart(ctx context.Context, spec *swarm.TaskSpec) error {
	content, has := secretspec.Ref(spec)
	if !has {
		return nil
	}
	secret, err := w.agent.blob(ctx, content, false)
	if err != nil {
		return fmt.Errorf("fetch the encrypted values of the service spec: %w", err)
	}
	if err := secretspec.Join(spec, secret); err != nil {
		return err
	}
	if spec.Templates {
		*spec = spec.For(w.templateValues(spec))
	}
	return nil
}

// minRedactLen is the minimum length of a value that is redacted wherever it appears. Shorter
// values are rarely secrets and are often ordinary words, so they are redacted only when quoted.
const minRedactLen = 8

// redactSecrets removes the task's secret values from a message. Applications and OCI runtimes
// often echo their arguments in errors.
func redactSecrets(message string, spec *swarm.TaskSpec) string {
	if message == "" || spec == nil {
		return message
	}
	if _, has := secretspec.Ref(spec); !has {
		return message
	}
	values := slices.Concat(spec.Entrypoint, spec.Command, slices.Collect(maps.Values(spec.Env)), slices.Collect(maps.Values(spec.Labels)))
	values = append(values, spec.Redact...)
	if spec.Health != nil {
		values = append(values, spec.Health.Test...)
	}
	for _, hook := range slices.Concat(spec.PostStart, spec.PreStop) {
		values = slices.Concat(values, hook.Command, slices.Collect(maps.Values(hook.Env)))
	}
	for _, mount := range spec.Mounts {
		values = append(values, mount.Passwords...)
	}
	// Programs trim a value's final newline, and print or truncate a multi-line value line by line.
	for _, value := range values {
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); line != value && len(line) >= minRedactLen {
				values = append(values, line)
			}
		}
	}
	slices.SortFunc(values, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	var pairs []string
	for _, value := range values {
		if len(value) >= minRedactLen || slices.Contains(spec.Redact, value) {
			pairs = append(pairs, value, secretspec.Redacted, strings.Trim(strconv.Quote(value), `"`), secretspec.Redacted)
		} else if value != "" {
			pairs = append(pairs, `"`+value+`"`, secretspec.Redacted, "`"+value+"`", secretspec.Redacted)
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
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
