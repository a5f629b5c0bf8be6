package translate

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/swarm"
)

// external is the name prefix of secrets and configs that do not belong to a stack.
const external = "external:"

// fileName returns Docker's name for a secret or config. The name has the form STACK_NAME, except
// that an external secret or config has no stack prefix.
func (s Original) fileName(file swarm.File) string {
	if name, ok := strings.CutPrefix(file.Name, external); ok {
		return name
	}
	if file.Kind == swarm.FileRepo || file.Kind == swarm.FileDirectory {
		return file.Name
	}
	return string(s.Record.Name) + "_" + file.Name
}

func formatID(id uint32) string { return strconv.FormatUint(uint64(id), 10) }

// files returns the metadata of the secrets and configs that services use.
func (s Original) files(services []swarm.Service) (secrets []docker.Secret, configs []docker.Config) {
	names := map[swarm.FileKind]map[string]bool{swarm.FileSecret: {}, swarm.FileConfig: {}, swarm.FileRepo: {}, swarm.FileDirectory: {}}
	own := make(map[string]bool)
	for _, service := range services {
		for _, file := range service.Task.Files {
			if file.Target != "" {
				names[file.Kind][s.fileName(file)] = true
				own[s.fileName(file)] = !strings.HasPrefix(file.Name, external)
			}
		}
	}
	annotations := func(name string) docker.Annotations {
		labels := map[string]string{}
		if own[name] {
			labels = s.withStackLabel(nil)
		}
		return docker.Annotations{Name: name, Labels: labels}
	}
	for _, name := range slices.Sorted(maps.Keys(names[swarm.FileSecret])) {
		secrets = append(secrets, docker.Secret{ID: newID("secret", name), Meta: s.meta(), Spec: docker.SecretSpec{Annotations: annotations(name)}})
	}
	for _, name := range slices.Sorted(maps.Keys(names[swarm.FileConfig])) {
		configs = append(configs, docker.Config{ID: newID("config", name), Meta: s.meta(), Spec: docker.ConfigSpec{Annotations: annotations(name)}})
	}
	return secrets, configs
}

// ExternalSecret translates a secret that an operator set, whether or not any stack uses it.
func ExternalSecret(name string, updated time.Time) docker.Secret {
	return docker.Secret{ID: newID("secret", name), Meta: metaAt(updated), Spec: docker.SecretSpec{Annotations: unlabelled(name)}}
}

// ExternalConfig translates a config that an operator set, whether or not any stack uses it.
func ExternalConfig(name string, updated time.Time) docker.Config {
	return docker.Config{ID: newID("config", name), Meta: metaAt(updated), Spec: docker.ConfigSpec{Annotations: unlabelled(name)}}
}

func unlabelled(name string) docker.Annotations {
	return docker.Annotations{Name: name, Labels: map[string]string{}}
}

func metaAt(at time.Time) docker.Meta {
	return docker.Meta{Version: docker.Version{Index: uint64(max(1, at.Unix()))}, CreatedAt: at.UTC(), UpdatedAt: at.UTC()}
}
