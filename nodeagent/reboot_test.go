package nodeagent

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// serveWeb assigns web as the only backend of its service.
func serveWeb(n *node, spec swarm.TaskSpec) swarm.Assignment {
	assignment := one(web, n.manager.spec(spec), swarm.DesiredRun)
	assignment.Services = []swarm.AssignedService{{ID: "shop/web", Backends: []swarm.Backend{{Task: web}}}}
	n.manager.assign(assignment)
	advance(time.Second)
	return assignment
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func powerCycle(n *node) {
	n.stop()
	for _, id := range n.runtime.Running() {
		n.runtime.End(id, runtime.Exit{Lost: true})
	}
	n.reboot = true
	n.start()
	n.reboot = false
}

func TestHelloAfterARebootNamesTheInterruptedTasks(t *testing.T) {
	bubble(t, func(n *node) {
		serveWeb(n, swarm.TaskSpec{})
		powerCycle(n)
		advance(time.Second)
		if got := n.manager.latest().hello.Interrupted; len(got) != 1 || got[0].Task != web || !got[0].Status.Unready {
			t.Errorf("got %+v, want %s as unready", got, web)
		}
	})
}

func TestRebootRestoresBackendsWithoutManager(t *testing.T) {
	bubble(t, func(n *node) {
		serveWeb(n, swarm.TaskSpec{})
		n.manager.pipe.Cut(errors.New("no route"))
		powerCycle(n)
		advance(aloneAfter + time.Second)
		if got := n.network.Backends("shop/web"); !slices.Equal(got, []swarm.TaskID{web}) {
			t.Errorf("backends are %v, want %s", got, web)
		}
	})
}

func TestTaskRestartsAfterSlowBoot(t *testing.T) {
	bubble(t, func(n *node) {
		serveWeb(n, swarm.TaskSpec{})
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Creating: 2 * time.Minute} }
		powerCycle(n)
		advance(3 * time.Minute)
		if got := n.runtime.Running(); !slices.Equal(got, []swarm.TaskID{web}) {
			t.Errorf("running tasks = %v, want %s", got, web)
		}
	})
}

func TestSlowContainerDoesNotBlockAgentShutdown(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Creating: time.Hour} }
		serveWeb(n, swarm.TaskSpec{})
		began := time.Now()
		n.stop()
		if took := time.Since(began); took != atomTimeout {
			t.Errorf("the agent stopped after %s, want %s", took, atomTimeout)
		}
		n.runtime.Behave = nil
		n.start()
	})
}

func TestRebootedTaskIsUnreadyUntilHealthy(t *testing.T) {
	bubble(t, func(n *node) {
		var exit atomic.Int32
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour {
			return agenttest.Behaviour{Probe: func(int) (int, string) { return int(exit.Load()), "recovering" }}
		}
		check := &swarm.Healthcheck{Test: []string{"check"}, Interval: time.Second, StartPeriod: time.Hour}
		serveWeb(n, swarm.TaskSpec{Health: check})
		expect := func(when string, ready bool) {
			t.Helper()
			advance(2 * aloneAfter)
			n.agent.outbox.mu.Lock()
			status := n.agent.outbox.all[web]
			n.agent.outbox.mu.Unlock()
			if backends := n.network.Backends("shop/web"); status.Unready == ready || (len(backends) == 1) != ready {
				t.Errorf("%s: status %+v, backends %v, want ready = %v", when, status, backends, ready)
			}
		}

		exit.Store(1)
		powerCycle(n)
		expect("after the reboot", false)
		n.stop()
		n.start()
		expect("after a restart of the daemon", false)
		exit.Store(0)
		expect("after the check passed", true)
	})
}

func TestDaemonRestartAfterRebootRevivesTasks(t *testing.T) {
	bubble(t, func(n *node) {
		serveWeb(n, swarm.TaskSpec{})
		n.manager.pipe.Cut(errors.New("no route"))
		powerCycle(n)
		n.stop()
		n.start()
		advance(aloneAfter + time.Second)
		if got := n.runtime.Running(); !slices.Equal(got, []swarm.TaskID{web}) {
			t.Errorf("running tasks = %v, want %s", got, web)
		}
	})
}

func TestRebootedNodeServesHTTPSWithoutManager(t *testing.T) {
	bubble(t, func(n *node) {
		n.stop()
		proxy := new(tables)
		n.router, n.keys = proxy, filepath.Join(n.dir, "in-memory")
		n.start()
		assignment := serveWeb(n, swarm.TaskSpec{})
		assignment.Services[0].Routes = []swarm.Route{{TLS: true}}
		assignment.Certificates = []swarm.AssignedCertificate{{Names: []string{"shop.example.org"}, Content: n.manager.blob([]byte("key"))}}
		n.manager.assign(assignment)
		advance(time.Second)

		n.manager.pipe.Cut(errors.New("no route"))
		if err := os.RemoveAll(n.keys); err != nil {
			t.Fatal(err)
		}
		powerCycle(n)
		advance(2 * aloneAfter)
		served := proxy.last.Load().Certificates
		if len(served) != 1 || !slices.Equal(served[0].Names, []string{"shop.example.org"}) {
			t.Fatalf("certificates are %+v", served)
		}
		if _, err := tls.X509KeyPair(served[0].Chain, served[0].Key); err != nil {
			t.Errorf("fallback certificate: %v", err)
		}

		n.manager.pipe.Mend()
		advance(time.Minute)
		if served := proxy.last.Load().Certificates; len(served) != 1 || string(served[0].Key) != "key" {
			t.Errorf("with a manager, certificates are %+v", served)
		}
	})
}

func TestNodeReportsUnservedServices(t *testing.T) {
	bubble(t, func(n *node) {
		var broken atomic.Bool
		n.stop()
		n.network = &agenttest.Network{Fails: func(network.Config) error {
			if broken.Load() {
				return errors.New("nftables: no memory")
			}
			return nil
		}}
		n.start()
		assignment := serveWeb(n, swarm.TaskSpec{})

		broken.Store(true)
		assignment.Services = append([]swarm.AssignedService{{ID: "blog/web"}}, assignment.Services...)
		n.manager.assign(assignment)
		advance(5 * time.Second)
		if got := n.agent.describe().Unserved; !slices.Equal(got.Services, []swarm.ServiceID{"blog/web"}) || got.Reason != "nftables: no memory" {
			t.Errorf("unserved = %+v, want only blog/web", got)
		}
		broken.Store(false)
		advance(networkRetryLast)
		if got := n.agent.describe().Unserved; len(got.Services) > 0 {
			t.Errorf("unserved after the repair: %+v", got)
		}
	})
}

func TestSidecarWaitsForNetworkAfterReboot(t *testing.T) {
	bubble(t, func(n *node) {
		const sidecar = swarm.TaskID("shop/vpn.1.a")
		assignment := serveWeb(n, swarm.TaskSpec{Image: "slow"})
		assignment.Tasks = slices.Insert(assignment.Tasks, 0, swarm.AssignedTask{
			ID: sidecar, Service: "shop/vpn", Slot: 1, Spec: n.manager.spec(swarm.TaskSpec{NetworkOf: "web"}), Desired: swarm.DesiredRun,
		})
		n.manager.assign(assignment)
		advance(time.Second)

		n.manager.pipe.Cut(errors.New("no route"))
		n.runtime.Images = func(image string) agenttest.Behaviour {
			return agenttest.Behaviour{Pull: time.Duration(len(image)) * time.Second}
		}
		powerCycle(n)
		advance(time.Minute)
		if got := n.runtime.Running(); !slices.Equal(got, []swarm.TaskID{sidecar, web}) {
			t.Errorf("running tasks = %v, want both", got)
		}
	})
}

func TestVolumeReleasedWhileOfflineIsSetAside(t *testing.T) {
	bubble(t, func(n *node) {
		assignment := serveWeb(n, swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}})
		powerCycle(n)
		advance(time.Second)
		assignment.Tasks = slices.Clone(assignment.Tasks)
		assignment.Tasks[0].Desired = swarm.DesiredStop
		assignment.Volumes, assignment.Aside = []swarm.VolumeID{"shop/data"}, []swarm.VolumeID{"shop/data"}
		n.manager.assign(assignment)
		advance(time.Minute)
		if calls := n.runtime.Told(); !slices.Contains(calls, "set aside volume shop/data") {
			t.Errorf("runtime calls = %q, want the volume set aside", calls)
		}
	})
}
