package dockerapi

import (
	"encoding/json"
	"slices"
	"strings"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// file is the metadata of a secret or config.
type file struct {
	id          string
	annotations docker.Annotations
	json        []byte
}

func secretFile(s docker.Secret) file { return file{s.ID, s.Spec.Annotations, encode(s)} }
func configFile(c docker.Config) file { return file{c.ID, c.Spec.Annotations, encode(c)} }

// filesOf groups a stack's secrets and configs by kind.
func filesOf(secrets []docker.Secret, configs []docker.Config) map[swarm.FileKind][]file {
	files := map[swarm.FileKind][]file{}
	for _, secret := range secrets {
		files[swarm.FileSecret] = append(files[swarm.FileSecret], secretFile(secret))
	}
	for _, config := range configs {
		files[swarm.FileConfig] = append(files[swarm.FileConfig], configFile(config))
	}
	return files
}

// allFiles returns all secrets or all configs, sorted by name. It includes those that an operator
// has set and those that stacks use. An external secret or config appears once, even if several
// stacks use it.
func allFiles(kind swarm.FileKind, external []store.ExternalSecret, stacks []*cachedStack) []file {
	var list []file
	for _, secret := range external {
		switch {
		case secret.Kind != kind:
		case kind == swarm.FileSecret:
			list = append(list, secretFile(translate.ExternalSecret(secret.Name, secret.Changed)))
		default:
			list = append(list, configFile(translate.ExternalConfig(secret.Name, secret.Changed)))
		}
	}
	for _, stack := range stacks {
		list = append(list, stack.files[kind]...)
	}
	slices.SortStableFunc(list, func(a, b file) int { return strings.Compare(a.annotations.Name, b.annotations.Name) })
	return slices.CompactFunc(list, func(a, b file) bool { return a.id == b.id })
}

func (s *Server) listFiles(kind swarm.FileKind) handlerFunc {
	return func(r *request) (any, error) {
		f := r.filters
		if err := f.validateKeys("id", "name", "names", "label"); err != nil {
			return nil, err
		}
		list := rawList{}
		for _, item := range allFiles(kind, r.view().Secrets(), s.stacks(r)) {
			if f.prefix("id", item.id) && f.prefix("name", item.annotations.Name) && f.exact("names", item.annotations.Name) && f.labels("label", item.annotations.Labels) {
				list = append(list, item.json)
			}
		}
		return list, nil
	}
}

func (s *Server) inspectFile(kind swarm.FileKind) handlerFunc {
	return func(r *request) (any, error) {
		found, err := find(string(kind), r.PathValue("id"), allFiles(kind, r.view().Secrets(), s.stacks(r)),
			func(f file) string { return f.id }, func(f file) string { return f.annotations.Name })
		return json.RawMessage(found.json), err
	}
}
