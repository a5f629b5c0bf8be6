package redact

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// IsSecretFile reports whether a file's content comes from a secret, an encrypted file or a stored
// variable. Only public content is named by a plain hash.
func IsSecretFile(file swarm.File) bool {
	sealed := file.Kind == swarm.FileSecret || !strings.HasPrefix(string(file.Content), "sha256:")
	return sealed && file.Kind != swarm.FileDirectory && !secretspec.IsRef(file)
}

// ValuesOf returns what must not be shown of a complete spec and the contents of its files.
func ValuesOf(spec *swarm.TaskSpec, contents map[swarm.Digest][]byte) (values Values) {
	for _, file := range spec.Files {
		if !IsSecretFile(file) {
			continue
		}
		content := string(contents[file.Content])
		if values.AddPrivate(content); file.Kind == swarm.FileSecret {
			values.Secret = append(values.Secret, content)
		}
	}
	if _, sealed := secretspec.Ref(spec); !sealed {
		return values
	}
	values.Secret = append(values.Secret, spec.Redact...)
	for _, mount := range spec.Mounts {
		values.Secret = append(values.Secret, mount.Passwords...)
	}
	values.AddPrivate(slices.Concat(spec.Entrypoint, spec.Command, slices.Collect(maps.Values(spec.Labels)))...)
	if spec.Health != nil {
		values.AddPrivate(spec.Health.Test...)
	}
	values.addEnv(spec.Env)
	for _, hook := range slices.Concat(spec.PostStart, spec.PreStop) {
		values.AddPrivate(hook.Command...)
		values.addEnv(hook.Env)
	}
	return values
}

func (values *Values) addEnv(env map[string]string) {
	for name, value := range env {
		// Of a URL, only the password is a credential. The redactor extracts it.
		if values.Private = append(values.Private, value); envfile.Sensitive(name, value) && !strings.Contains(value, "://") {
			values.Secret = append(values.Secret, value)
		}
	}
}

// setting matches NAME=value, --name=value and "name": "value".
var setting = regexp.MustCompile(`([\w.-]+)"?[ \t]*[=:][ \t]*(?:"([^"\n]+)"|'([^'\n]+)'|([^\s"';&|]+))`)

// AddPrivate adds arguments or the contents of files, and the credentials that they assign. The spec
// does not say which of their parts come from an encrypted file.
func (values *Values) AddPrivate(texts ...string) {
	values.Private = append(values.Private, texts...)
	for _, text := range texts {
		for _, m := range setting.FindAllStringSubmatch(text, -1) {
			if value := m[2] + m[3] + m[4]; value[0] != '$' && envfile.Sensitive(m[1], value) {
				values.Secret = append(values.Secret, value)
			}
		}
	}
}
