package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/repovolume"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// repositoryVolumesOf returns the mounts of paths of the repository for Task.Implicit, written or not.
func (p *Placer) repositoryVolumesOf(stackView reconciler.View, service swarm.Service, task swarm.Task) []swarm.Mount {
	if task.ForRestore() || !slices.ContainsFunc(service.Task.Files, swarm.File.IsRepositoryPath) {
		return nil
	}
	for _, stack := range stacksOf(stackView) {
		if own, found := stack.Service(service.Name); found && own.Spec == service.Spec && stack.MayWriteRepository() {
			return repovolume.OfStored(p.store.View(), stack).ForTask(&service)
		}
	}
	return nil
}

// isRecordedOnWrite reports whether the store records a service's volume only when its node reports a write.
func isRecordedOnWrite(stack swarm.StackName, service swarm.Service, id swarm.VolumeID) bool {
	isPath := func(m swarm.Mount) bool { return m.Provides(stack, id) }
	return isImplicit(stack, service, id) || slices.ContainsFunc(service.Task.RepositoryVolumes(), isPath)
}
