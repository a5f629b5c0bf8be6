package nodeagent

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTaskWhoseImageIsPresentDoesNotWaitForOtherPulls(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Images = func(image string) agenttest.Behaviour {
			return agenttest.Behaviour{Pull: time.Hour, Present: image == "present"}
		}
		var a swarm.Assignment
		add := func(image string) swarm.TaskID {
			id := swarm.TaskID("shop/" + image + ".1.a")
			spec := n.manager.spec(swarm.TaskSpec{Image: image, Manifest: swarm.Digest("sha256:" + image)})
			a.Tasks = append(a.Tasks, swarm.AssignedTask{ID: id, Spec: spec, Desired: swarm.DesiredRun})
			n.manager.assign(a)
			time.Sleep(time.Second)
			synctest.Wait()
			return id
		}
		for i := range 10 {
			add(fmt.Sprint("slow", i))
		}
		want := []swarm.TaskID{add("present")}
		if got := n.runtime.Running(); !slices.Equal(got, want) {
			t.Errorf("running: %v, want %v", got, want)
		}
	})
}
