package runtime

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAContainerKeepsTheOCIRuntimeThatMadeIt(t *testing.T) {
	config := daemonConfig(t)
	for _, name := range []string{Crun, Runc} {
		path, err := exec.LookPath(name)
		if err == nil {
			err = TryRunner(t.Context(), path)
		}
		if err != nil {
			t.Skipf("both are needed: %v", err)
		}
	}
	spec := tinySpec(t)
	for made, other := range map[string]string{Crun: Runc, Runc: Crun} {
		config.Runner = made
		d := launch(t, config)
		d.do(order{Do: "pull", Spec: spec})
		for _, task := range []swarm.TaskID{"shop/stopped", "shop/lost"} {
			d.do(order{Do: "create", Task: task, Spec: spec})
			d.do(order{Do: "start", Task: task})
		}
		d.stop()

		config.Runner = other
		d = launch(t, config)
		if out := d.do(order{Do: "probe", Task: "shop/stopped", Script: "echo alive"}).Out; out != "alive\n" {
			t.Errorf("%s after %s: probe gives %q", other, made, out)
		}
		d.do(order{Do: "stop", Task: "shop/stopped"})
		d.do(order{Do: "remove", Task: "shop/stopped"})
		killShims(t, config.Namespace) // of the other container
		err := eventually(func() error {
			if records, _ := filepath.Glob(config.RunDir + "/runc/*/*"); len(records) > 0 {
				return fmt.Errorf("%s left %v", made, records)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		d.do(order{Do: "remove", Task: "shop/lost"})
		d.stop()
	}
}

// TestATrialThatTakesTooLongLeavesNothing of the container that it made.
func TestATrialThatTakesTooLongLeavesNothing(t *testing.T) {
	needRoot(t)
	real, err := exec.LookPath(Runc)
	if err != nil {
		t.Skip(err)
	}
	slow := filepath.Join(t.TempDir(), "slow")
	script := "#!/bin/sh\n" + real + " \"$@\" || exit\ncase \"$*\" in *' create '*) exec sleep 60 ;; esac\n"
	if err := os.WriteFile(slow, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	before := trials()
	for patience, runner := range map[time.Duration]string{ // while the container is being made, and after
		5 * time.Millisecond: real, 20 * time.Millisecond: real, 40 * time.Millisecond: real, 60 * time.Millisecond: real, 2 * time.Second: slow,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		if err := TryRunner(ctx, runner); err == nil && runner == slow {
			t.Error("it took no time")
		}
		cancel()
	}
	err = eventually(func() error { // others on this machine may try a runner too, and end soon
		left := slices.DeleteFunc(trials(), func(group string) bool { return slices.Contains(before, group) })
		if len(left) > 0 {
			return fmt.Errorf("%v is left", left)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// trials are the control groups of containers that TryRunner made.
func trials() []string {
	version1, _ := filepath.Glob("/sys/fs/cgroup/*/gitswarm-try-*")
	version2, _ := filepath.Glob("/sys/fs/cgroup/gitswarm-try-*")
	return append(version1, version2...)
}

// TestATrialRemovesWhatAKilledOneLeft: its container would wait for ever.
func TestATrialRemovesWhatAKilledOneLeft(t *testing.T) {
	needRoot(t)
	runc, err := exec.LookPath(Runc)
	if err != nil {
		t.Skip(err)
	}
	dir, err := os.MkdirTemp("/run", trialPrefix)
	if err != nil {
		t.Fatal(err)
	}
	id := filepath.Base(dir)
	if _, err := describeTrial(t.Context(), dir, id); err != nil {
		t.Fatal(err)
	}
	if err := complain(t.Context(), dir, runc, "--root", dir+"/state", "create", "--bundle", dir, id); err != nil {
		t.Fatal(err)
	}
	long := time.Now().Add(-2 * trialAge)
	if err := os.Chtimes(dir, long, long); err != nil {
		t.Fatal(err)
	}
	if err := TryRunner(t.Context(), runc); err != nil {
		t.Error(err)
	}
	gone(t, dir)
	for _, group := range trials() {
		if filepath.Base(group) == id {
			t.Errorf("%s is left", group)
		}
	}
}
