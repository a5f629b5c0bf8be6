package builds

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLostImageIsRebuiltOnceItIsNeededAndNoBackupHasIt(t *testing.T) {
	inCluster(t, []string{"amd64"}, func(c *cluster) {
		id := c.push("shop", "1")
		c.finish("shop@n1", nil)
		c.finish("copy", nil)
		build, _ := c.Store.View().Build(id)
		must(c.t, c.propose(store.Command{PutImage: &swarm.ClusterImage{Manifest: build.Image.Manifest}}))
		time.Sleep(2 * lostAfter)
		c.expect("shop accepted")

		c.restoring.Store(true)
		record, _ := c.Store.View().Stack("shop")
		waiting := swarm.Rollout{ID: 1, To: record.Accepted, Phase: swarm.PhaseWaiting}
		must(c.t, c.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Rollout: &waiting}}}))
		time.Sleep(2 * lostAfter)
		c.expect("shop accepted")

		c.restoring.Store(false)
		time.Sleep(2 * sweepInterval)
		c.expect("shop accepted", "shop@n1")
	})
}
