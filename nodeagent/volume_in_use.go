package nodeagent

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// inUsePacker archives volumes that containers mount.
type inUsePacker interface {
	PackVolumeInUse(ctx context.Context, id swarm.VolumeID, to io.Writer, read func(int64)) (swarm.Digest, error)
}

var _ inUsePacker = (*runtime.Runtime)(nil)

// packInUse writes an archive of a volume without stopping its containers, for a temporary backup.
func (a *Agent) packInUse(ctx context.Context, volume swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	packer := extend[inUsePacker](a.config.Runtime, nil)
	if packer == nil {
		return "", errUnsupported
	}
	if err := a.checkVolume(volume); err != nil { // other files must not pass for a backup
		return "", err
	}
	return packer.PackVolumeInUse(ctx, volume, to, nil)
}
