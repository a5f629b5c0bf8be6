package runtime

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/swarm"
)

// Cleanup can be slow on a busy node, so it must not delay the exit report. The replica's next
// container must still wait for the cleanup to finish.
func TestExitIsReportedBeforeCleanup(t *testing.T) {
	dir, config := t.TempDir(), daemonConfig(t)
	holdUp(t, &config, dir, "*' delete '[!-]*") // does not match the runtime self-test's delete --force
	d := launch(t, config)
	spec := shell(t, "echo last words; exit 3")
	d.do(order{Do: "pull", Spec: spec})
	d.do(order{Do: "create", Task: "shop/web", Spec: spec})
	d.do(order{Do: "create", Task: "shop/next", Spec: tinySpec(t)})
	d.do(order{Do: "start", Task: "shop/web"})
	d.awaitExit(3)

	if d.do(order{Do: "start-blocked", Task: "shop/next", Script: dir + "/go"}).Pid == 0 {
		t.Error("the next container is not running")
	}
	calls := read(t, dir+"/calls")
	if cleanup := strings.Index(calls, " delete "+containerID("shop/web")); cleanup < 0 || strings.Index(calls, containerID("shop/next")) < cleanup {
		t.Errorf("the next container did not wait for the cleanup:\n%s", calls)
	}
	if out := d.do(order{Do: "logs", Task: "shop/web"}).Out; out != "last words\n" {
		t.Errorf("got log %q, want the container's last output", out)
	}
	d.stop()
}

func TestExitIsReportedOnceAcrossDaemonCrash(t *testing.T) {
	dir, config := t.TempDir(), daemonConfig(t)
	holdUp(t, &config, dir, "*' delete '[!-]*")
	d := launch(t, config)
	spec := shell(t, "exit 3")
	d.do(order{Do: "pull", Spec: spec})
	d.do(order{Do: "create", Task: "shop/web", Spec: spec})
	d.do(order{Do: "start", Task: "shop/web"})
	d.awaitExit(3)
	testutil.Await(t, "the exit to be marked as reported", func() bool {
		_, err := os.Stat(filepath.Join(paths{config}.dir(containerID("shop/web")), reportedFile))
		return err == nil
	})
	d.kill()

	var release sync.WaitGroup
	defer release.Wait()
	release.Go(func() {
		time.Sleep(500 * time.Millisecond) // the cleanup may end before or during the adoption
		letGo(t, dir)
	})
	d = launch(t, config)
	d.do(order{Do: "create", Task: "shop/next", Spec: shell(t, "exit 4")})
	d.do(order{Do: "start", Task: "shop/next"})
	d.awaitExit(4) // a duplicate would come first
	d.do(order{Do: "remove", Task: "shop/next"})
	if o := observed(t, d.do(order{Do: "list"}).All, "shop/web"); o.State != StateExited || o.Exit.Code != 3 {
		t.Errorf("adopted container: got %+v, want exit code 3", o)
	}
	d.do(order{Do: "remove", Task: "shop/web"})
	if all := d.do(order{Do: "list"}).All; len(all) > 0 {
		t.Errorf("containers remain after removal: %+v", all)
	}
	d.stop()
}

// awaitExit waits until the daemon reports a container exit with the given code.
func (d *remoteDaemon) awaitExit(code int) {
	d.t.Helper()
	if exits := d.awaitExits(); len(exits) != 1 || exits[0].Code != code {
		d.t.Fatalf("got exits %+v, want one with code %d", exits, code)
	}
}

// awaitExits returns the exits that the daemon reported since the last call, once there is one.
func (d *remoteDaemon) awaitExits() (exits []Exit) {
	d.t.Helper()
	testutil.Await(d.t, "an exit", func() bool {
		exits = d.do(order{Do: "exits"}).Exits
		return len(exits) > 0
	})
	return exits
}

// TestNoProcessOutlivesReportedExit includes shared PID namespaces, where the kernel does not kill
// the remaining processes when the main one exits. A replacement container may need their ports.
func TestNoProcessOutlivesReportedExit(t *testing.T) {
	peer := started(t, tinySpec(t))
	for name, share := range map[string]func(*Container){
		"private PID namespace":            func(*Container) {},
		"host PID namespace":               func(c *Container) { c.Spec.HostPID = true },
		"PID namespace of another service": func(c *Container) { c.Spec.PIDOf, c.Beside = "db", peer.ID },
	} {
		t.Run(name, func(t *testing.T) {
			c := named(t, "web")
			marker := string(c.ID[len(c.ID)-6:])
			c.Spec = shell(t, "sh -c 'while sleep 1; do :; done' "+marker+" & exit 3")
			share(&c)
			start(t, c)
			ended(t, c.ID)
			cmdlines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
			for _, path := range cmdlines {
				if data, _ := os.ReadFile(path); strings.HasSuffix(string(data), "\x00"+marker+"\x00") {
					t.Errorf("%s is still running", path)
				}
			}
		})
	}
}

// An exit cannot be recorded on a full disk. The test simulates that by creating a directory at the
// record's path.
func TestUnrecordedExitReleasesVolume(t *testing.T) {
	r := shared.open(t)
	spec := shell(t, "sleep 60")
	spec.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "unrecorded", Target: "/data"}}
	c := started(t, spec)
	mkdir(t, r.dir(containerID(c.ID))+"/exit/blocked")
	if err := r.Stop(t.Context(), c.ID, "", 0); err != nil {
		t.Fatal(err)
	}
	l, err := r.alive(c.ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.awaitCleanup(t.Context()), r.RemoveVolume(t.Context(), swarm.NewVolumeID(c.Service.Stack(), "unrecorded"))); err != nil {
		t.Error(err)
	}
}
