package runtime

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestAShimWithoutAContainerLeavesTheNextOnesSocket: a daemon that was killed while
// it created a container left one. Without its socket the next shim, and its
// container with it, would be lost at the next start of the daemon.
func TestAShimWithoutAContainerLeavesTheNextOnesSocket(t *testing.T) {
	r := shared.open(t)
	c := named(t, "web")
	c.Spec = tinySpec(t)
	cid := containerID(c.ID)
	if _, _, err := r.launch(cid); err != nil {
		t.Fatal(err)
	}
	orphan := shimsOf(cid)
	if len(orphan) != 1 {
		t.Fatalf("%s has shims %v", cid, orphan)
	}
	if err := os.Remove(r.socket(cid)); err != nil { // so that Create cannot stop it
		t.Fatal(err)
	}
	start(t, c)
	if err := syscall.Kill(orphan[0], syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	err := eventually(func() error {
		if syscall.Kill(orphan[0], 0) == nil {
			return errors.New("the shim without a container does not end")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(r.socket(cid)); err != nil {
		t.Errorf("the container's shim can't be found any more: %v", err)
	}
}

// TestAShimWithoutAContainerEndsWithItsTask starts from what a daemon leaves that is killed right
// after launch. A node that leaves its cluster calls Remove and Sweep.
func TestAShimWithoutAContainerEndsWithItsTask(t *testing.T) {
	r := shared.open(t)
	for name, next := range map[string]func(Container){
		"create": func(c Container) { start(t, c) },
		"remove": func(c Container) {
			if err := r.Remove(t.Context(), c.ID); err != nil {
				t.Fatal(err)
			}
		},
		"sweep": func(c Container) {
			mkdir(t, r.runDir(containerID(c.ID)))
			if err := r.Sweep(t.Context(), func(swarm.TaskID) bool { return true }); err != nil {
				t.Fatal(err)
			}
		},
	} {
		c := named(t, name)
		c.Spec = tinySpec(t)
		cid := containerID(c.ID)
		_, abandon, err := r.launch(cid)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(abandon)
		orphan := shimsOf(cid)
		if len(orphan) != 1 {
			t.Fatalf("%s has shims %v", cid, orphan)
		}
		next(c)
		err = eventually(func() error {
			if slices.Contains(shimsOf(cid), orphan[0]) {
				return fmt.Errorf("the shim without a container outlives %s", name)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// shimsOf lists the pids of a container's shims.
func shimsOf(cid string) (pids []int) {
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range lines {
		data, _ := os.ReadFile(path)
		if strings.HasSuffix(string(data), "\x00-id\x00"+cid+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// holdUp makes the OCI runtime's calls that match a pattern of the shell wait until
// dir/go is there. Calls are listed in dir/calls when they begin to work.
func holdUp(t *testing.T, config *Config, dir, calls string) {
	t.Helper()
	real, err := exec.LookPath(Runc)
	if err != nil {
		t.Skip(err)
	}
	config.Runner = filepath.Join(dir, "slow")
	script := fmt.Sprintf("#!/bin/sh\ncase \"$*\" in %[3]s) touch %[1]s/begun; until [ -e %[1]s/go ]; do sleep 0.1; done ;; esac\n"+
		"echo \"$*\" >>%[1]s/calls\nexec %[2]s \"$@\"\n", dir, real, calls)
	if err := os.WriteFile(config.Runner, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { letGo(t, dir) })
}

// letGo lets the calls go on that holdUp made wait.
func letGo(t *testing.T, dir string) {
	t.Helper()
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Error(err)
	}
}

// killedWhileItStarts has a daemon killed that waits for the container shop/web to
// start, which it does not before dir/go is there.
func killedWhileItStarts(t *testing.T, config *Config, dir string) {
	t.Helper()
	holdUp(t, config, dir, "*' run '*")
	d := launch(t, *config)
	spec := tinySpec(t)
	d.do(order{Do: "pull", Spec: spec})
	d.do(order{Do: "create", Task: "shop/web", Spec: spec})
	if err := json.NewEncoder(d.in).Encode(order{Do: "start", Task: "shop/web"}); err != nil {
		t.Fatal(err)
	}
	err := eventually(func() error {
		_, err := os.Stat(dir + "/begun")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	d.kill()
}

// TestAContainerWhoseStartHangsCanBeRemoved: the OCI runtime may wait for a mount
// or a hook that never comes back.
func TestAContainerWhoseStartHangsCanBeRemoved(t *testing.T) {
	dir, config := t.TempDir(), daemonConfig(t)
	killedWhileItStarts(t, &config, dir)
	d := launch(t, config)
	d.do(order{Do: "remove", Task: "shop/web"})
	if all := d.do(order{Do: "list"}).All; len(all) > 0 {
		t.Errorf("left: %+v", all)
	}
	d.stop()
}

// TestADaemonBeginsWhileAContainerIsBeingStarted, however long that takes: by then
// the daemon that had asked for it was killed.
func TestADaemonBeginsWhileAContainerIsBeingStarted(t *testing.T) {
	dir, config := t.TempDir(), daemonConfig(t)
	killedWhileItStarts(t, &config, dir)
	d := launch(t, config)
	if o := observed(t, d.do(order{Do: "list"}).All, "shop/web"); o.State != StateCreated {
		t.Errorf("adopted %+v", o)
	}
	letGo(t, dir)
	if pid := d.do(order{Do: "start", Task: "shop/web"}).Pid; pid == 0 {
		t.Error("the container has no pid")
	}
	if out := d.do(order{Do: "probe", Task: "shop/web", Script: "echo alive"}).Out; out != "alive\n" {
		t.Errorf("probe gives %q", out)
	}
	d.do(order{Do: "remove", Task: "shop/web"})
	d.stop()
}

// TestAScriptThatAPowerCutEmptiedIsWrittenAgain beside its build, which was kept.
func TestAScriptThatAPowerCutEmptiedIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	build, err := keepBuild(dir, "/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(cleaner(build), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := keepBuild(dir, "/proc/self/exe"); err != nil {
		t.Fatal(err)
	}
	if read(t, cleaner(build)) != shim.Script {
		t.Error("the script stays empty")
	}
}
