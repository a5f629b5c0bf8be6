package volumebackup

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

var errCanceled = errors.New("canceled")

// cancelBackup stops the volume's running backup, if any, and returns it. It does not wait: the
// record ends a moment later, with "canceled " and the reason as its problem.
func (t *term) cancelBackup(volume swarm.VolumeID, reason string) (swarm.Backup, bool) {
	backup, running := Running(t.Store.View().BackupsOf(volume))
	if cancel, ok := t.cancels.Load(volume); ok && running {
		cancel.(context.CancelCauseFunc)(fmt.Errorf("%w %s", errCanceled, reason))
	}
	return backup, running
}
