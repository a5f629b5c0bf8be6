package nodeagent

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestContainersStartWhileOthersAreStillCreated(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Creating: 10 * time.Second} }
		spec := n.manager.spec(swarm.TaskSpec{Image: "web", Manifest: "sha256:web"})
		var a swarm.Assignment
		for slot := range 40 {
			id := swarm.TaskID(fmt.Sprintf("shop/web.%02d.a", slot))
			a.Tasks = append(a.Tasks, swarm.AssignedTask{ID: id, Spec: spec, Desired: swarm.DesiredRun})
		}
		n.manager.assign(a)
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if got := len(n.runtime.Running()); got != 8 {
			t.Errorf("%d containers are running, want the 8 that have been created", got)
		}
	})
}
