package volumebackup

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRestoreDoesNotDelayFailoverFromItsLostNode(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.block("load")
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.setNode("n1", swarm.NodeDown)
		c.advance(3 * restorePollInterval)
		c.wantPhase(swarm.RestoreFailed, "unreachable")
	})
}
