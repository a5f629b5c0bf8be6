package manager

import (
	"context"
	"path"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/repovolume"
	"github.com/gitswarm/gitswarm/swarm"
)

// addRepositoryVolumes adds to a candidate the volumes of the paths of the repository that have been written to.
func (r *renderer) addRepositoryVolumes(_ context.Context, p *proposal, c *candidate) {
	if !c.stack.MayWriteRepository() || !r.store.Speaks(swarm.DefaultsLevel) {
		return
	}
	sameFiles := c.inputs.Digest == c.record.Inputs.Digest && c.found.Dir == c.record.Path
	if keepsDigest := sameFiles && c.before != nil && c.before.Dir == ""; !keepsDigest {
		c.stack.Dir = path.Clean(c.found.Dir)
	}
	names := ownership.Names(p.view.VolumeNames())
	exists := func(name string) bool {
		return slices.ContainsFunc([]swarm.StackName{c.found.Name, c.former}, func(stack swarm.StackName) bool {
			return stack != "" && repovolume.HasData(p.view, names.Resolve(swarm.NewVolumeID(stack, name)))
		})
	}
	decrypted := func(f swarm.File) bool { return c.loaded.Encrypted[string(f.Content)] }
	*c.stack = *repovolume.Of(p.view, c.stack, c.found.Dir, exists, decrypted).Added()
}

// WithRepositoryVolumes returns a stored revision with the volumes of its written paths of the repository.
func (m *Manager) WithRepositoryVolumes(stack *swarm.Stack) *swarm.Stack {
	return m.state.WithRepositoryVolumes(stack)
}
