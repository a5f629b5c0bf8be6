// Package secretspec splits a task spec into a public part and a secret part that only managers and
// the task's node may read. Managers split the spec and agents join it again. The package does no
// encryption: the secret part is stored and distributed like any other secret.
package secretspec

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Redacted is the placeholder for a redacted value.
const Redacted = "(encrypted)"

// Split returns a redacted copy of the spec, and the encoded secret part. The secret part holds the
// entrypoint, the command, the values of environment variables and labels, the commands of health
// checks and hooks, and mount passwords.
func Split(spec swarm.TaskSpec) (public swarm.TaskSpec, secret []byte, err error) {
	part := swarm.TaskSpec{
		Entrypoint: spec.Entrypoint, Command: spec.Command, Env: spec.Env, Labels: spec.Labels, Health: spec.Health,
		PostStart: spec.PostStart, PreStop: spec.PreStop, Templates: spec.Templates, Redact: spec.Redact,
	}
	spec.Redact = nil
	spec.PostStart, spec.PreStop = redactHooks(spec.PostStart), redactHooks(spec.PreStop)
	spec.Mounts = slices.Clone(spec.Mounts)
	for i := range spec.Mounts {
		part.Mounts = append(part.Mounts, swarm.Mount{Passwords: spec.Mounts[i].Passwords})
		spec.Mounts[i].Passwords = nil
	}
	spec.Entrypoint, spec.Command = redactArgs(spec.Entrypoint), redactArgs(spec.Command)
	spec.Env, spec.Labels = redactValues(spec.Env), redactValues(spec.Labels)
	if spec.Health != nil {
		health := *spec.Health
		health.Test = redactArgs(health.Test)
		spec.Health = &health
	}
	secret, err = codec.Encode(part)
	if err != nil {
		return spec, nil, fmt.Errorf("split spec: %w", err)
	}
	return spec, secret, nil
}

// AddRef makes the spec refer to its stored secret part. The reference is a file entry without a
// target path, so the secret part is stored, distributed and garbage collected like other secrets.
func AddRef(spec *swarm.TaskSpec, content swarm.Digest) {
	part := swarm.File{Kind: swarm.FileSecret, Name: "spec", Content: content}
	spec.Files = append([]swarm.File{part}, spec.Files...)
}

// IsRef reports whether file is the reference to a spec's secret part rather than a real file.
func IsRef(file swarm.File) bool { return file.Target == "" }

// Ref returns the digest of the secret part of spec, if it has one.
func Ref(spec *swarm.TaskSpec) (swarm.Digest, bool) {
	i := slices.IndexFunc(spec.Files, IsRef)
	if i < 0 {
		return "", false
	}
	return spec.Files[i].Content, true
}

// Join merges the secret part back into spec. Managers expand templates in the public part only, so
// the caller must still expand those in the secret part.
func Join(spec *swarm.TaskSpec, secret []byte) error {
	var part swarm.TaskSpec
	if err := codec.Decode(secret, &part); err != nil {
		return fmt.Errorf("decode secret part of spec: %w", err)
	}
	spec.Entrypoint, spec.Command, spec.Env, spec.Labels, spec.Health = part.Entrypoint, part.Command, part.Env, part.Labels, part.Health
	spec.PostStart, spec.PreStop = part.PostStart, part.PreStop
	for i := range min(len(spec.Mounts), len(part.Mounts)) {
		spec.Mounts[i].Passwords = part.Mounts[i].Passwords
	}
	spec.Templates, spec.Redact = part.Templates, part.Redact
	return nil
}

func redactArgs(args []string) []string {
	if len(args) == 0 {
		return args
	}
	return []string{Redacted}
}

func redactHooks(hooks []swarm.Hook) []swarm.Hook {
	redacted := slices.Clone(hooks)
	for i := range redacted {
		redacted[i].Command, redacted[i].Env = redactArgs(redacted[i].Command), redactValues(redacted[i].Env)
	}
	return redacted
}

func redactValues(values map[string]string) map[string]string {
	if len(values) == 0 {
		return values
	}
	redacted := make(map[string]string, len(values))
	for name := range values {
		redacted[name] = Redacted
	}
	return redacted
}
