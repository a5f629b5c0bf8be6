package nodeagent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreparingIsReportedOnlyIfItTakesLong(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Creating: 2 * preparingDelay} }
		n.manager.assign(one(web, n.manager.spec(swarm.TaskSpec{}), swarm.DesiredPrepare))
		time.Sleep(preparingDelay / 4)
		synctest.Wait()
		n.is(web, "unsaid")

		time.Sleep(preparingDelay)
		synctest.Wait()
		n.is(web, "preparing")

		time.Sleep(preparingDelay)
		synctest.Wait()
		n.is(web, "prepared")
	})
}

func TestPreparedIsReportedBeforeAStartOnlyIfThatTakesLong(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Copy: 2 * preparingDelay} }
		n.manager.assign(one(web, n.manager.spec(swarm.TaskSpec{}), swarm.DesiredRun))
		time.Sleep(preparingDelay / 4)
		synctest.Wait()
		n.is(web, "unsaid")

		time.Sleep(preparingDelay)
		synctest.Wait()
		n.is(web, "prepared")

		time.Sleep(preparingDelay)
		synctest.Wait()
		n.is(web, "healthy")
	})
}
