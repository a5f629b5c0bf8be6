package manager

import (
	"bytes"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Some changes do not affect a running container and must not replace it. These are changes to the
// stop signal, to the grace period, and to the names of configs, secrets and files within the
// stack. After such a change, the service keeps the task spec of its existing containers, and the
// new stop settings are recorded separately.

// keepSpec reuses the service's task spec from an earlier revision if that spec produces identical
// containers. It reports whether it found such a spec.
func keepSpec(service *swarm.Service, before []*swarm.Stack) (bool, error) {
	keepRestartPolicy(service, before)
	wanted, err := containerOf(service.Task)
	if err != nil {
		return false, err
	}
	for _, stack := range before {
		prev, found := stack.Service(service.Name)
		if !found || prev.Spec == "" {
			continue
		}
		container, err := containerOf(prev.Task)
		if err != nil {
			return false, err
		}
		namesVolumes := stack.MayWriteRepository() && !service.Task.SameRepositoryPaths(&prev.Task)
		if namesVolumes || !bytes.Equal(container, wanted) {
			continue
		}
		if stopping := swarm.StoppingOf(service.Task); stopping != swarm.StoppingOf(prev.Task) {
			service.Stopping = stopping
		}
		files := service.Task.Files
		prev.Task = prev.Task.WithRepositoryVolumes(service.Task.RepositoryVolumes())
		service.Task, service.Spec = prev.Task.WithImplicitVolumes(service.Task.ImplicitVolumes()), prev.Spec
		if externalRenamed(files, prev.Task.Files) {
			service.Task.Files = files
		}
		return true, nil
	}
	return false, nil
}

// keepRestartPolicy prevents an existing service from becoming a one-shot service because it has no
// restart policy. Only new services get that default, so stacks accepted by an earlier build do not
// change.
func keepRestartPolicy(service *swarm.Service, before []*swarm.Stack) {
	for _, stack := range before {
		if prev, found := stack.Service(service.Name); found {
			service.Restart.Implicit = service.Restart.Implicit && prev.Restart.Implicit
			return
		}
	}
}

// externalRenamed reports whether a file has the same content as before but comes from a different
// external secret or config. The new name must be recorded so that the stack is updated when that
// secret is rotated.
func externalRenamed(files, prev []swarm.File) bool {
	for i, file := range files {
		if file.Name != prev[i].Name && (strings.HasPrefix(file.Name, swarm.ExternalContent) || strings.HasPrefix(prev[i].Name, swarm.ExternalContent)) {
			return true
		}
	}
	return false
}

// containerOf encodes spec without the fields that do not affect a running container.
func containerOf(spec swarm.TaskSpec) ([]byte, error) {
	spec = spec.WithoutImplicitVolumes().WithRepositoryVolumes(nil)
	spec.StopSignal, spec.StopGrace = "", 0
	spec.Files = slices.Clone(spec.Files)
	for i := range spec.Files {
		spec.Files[i].Name = ""
	}
	return codec.Encode(spec)
}
