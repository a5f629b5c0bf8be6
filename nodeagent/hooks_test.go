package nodeagent

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// hooked returns a fake container behavior in which every exec takes the given time and exits with
// the given code.
func hooked(code int, takes time.Duration, ran *int) agenttest.Behaviour {
	return agenttest.Behaviour{Exec: func(stream runtime.ExecStream) error {
		*ran++
		time.Sleep(takes)
		_ = stream.Send(swarm.ExecFrame{Stderr: []byte("no such table\n")})
		return stream.Send(swarm.ExecFrame{Exit: &code})
	}}
}

func TestHooksRunAfterStartAndBeforeStop(t *testing.T) {
	bubble(t, func(n *node) {
		ran := 0
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return hooked(0, preparingDelay+2*time.Second, &ran) }
		hook := []swarm.Hook{{Command: []string{"/bin/warm"}}}
		spec := n.manager.spec(swarm.TaskSpec{Image: "hello:1", StopGrace: 10 * time.Second, StopSignal: "SIGINT", PostStart: hook, PreStop: hook})

		n.manager.assign(one(web, spec, swarm.DesiredRun))
		time.Sleep(preparingDelay + time.Second)
		synctest.Wait()
		n.is(web, "prepared")
		time.Sleep(2 * time.Second)
		synctest.Wait()
		n.is(web, "healthy")

		n.runtime.Told()
		n.manager.assign(one(web, spec, swarm.DesiredStop))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		n.told("stop shop/web.1.a SIGINT 10s")
		if ran != 2 {
			t.Errorf("%d hooks ran, want 2", ran)
		}
	})
}

func TestFailedPostStartFailsTask(t *testing.T) {
	bubble(t, func(n *node) {
		ran := 0
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return hooked(3, 0, &ran) }
		spec := n.manager.spec(swarm.TaskSpec{Image: "hello:1", PostStart: []swarm.Hook{{Command: []string{"/bin/migrate"}}, {Command: []string{"/bin/never"}}}})
		n.manager.assign(one(web, spec, swarm.DesiredRun))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		n.is(web, "rejected, post_start: /bin/migrate exited 3: no such table")
		if calls := strings.Join(n.runtime.Told(), "\n"); !strings.Contains(calls, "stop shop/web.1.a") || ran != 1 {
			t.Errorf("%d hooks ran, want 1 followed by a stop; runtime calls:\n%s", ran, calls)
		}
	})
}

func TestHookKilledByContainerExitIsNotAFailure(t *testing.T) {
	bubble(t, func(n *node) {
		ran := 0
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour {
			b := hooked(137, 2*time.Second, &ran)
			b.Exits, b.After = true, time.Second
			return b
		}
		spec := n.manager.spec(swarm.TaskSpec{Image: "hello:1", PostStart: []swarm.Hook{{Command: []string{"/bin/watch"}}}})
		n.manager.assign(one(web, spec, swarm.DesiredRun))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		n.is(web, "complete, exited 0 after 1s")
	})
}
