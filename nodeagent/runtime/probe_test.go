package runtime

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestFrequentProbesShareAParent(t *testing.T) {
	r := shared.open(t)
	c := started(t, tinySpec(t))
	probe := func(script string, want int) string {
		t.Helper()
		code, out, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", script}, time.Minute)
		if code != want || err != nil {
			t.Fatalf("%s: exit %d, %q, %v", script, code, out, err)
		}
		return string(out)
	}
	const (
		parent    = "echo $PPID >/dev/stdout"
		isolation = "grep -E '^(Uid|Gid|Cap|NoNewPrivs|Seccomp|SigIgn|SigBlk)' /proc/self/status; cat /proc/self/cgroup /proc/self/oom_score_adj; ls /proc/self/fd; pwd; env"
	)
	fresh := probe(isolation, 0)
	for name, disturb := range map[string]func(){
		// The output exceeds a pipe's capacity, and the parent reads it only after it has reported the start.
		"a kill": func() { probe("head -c 2000000 /dev/zero; kill -9 $PPID; sleep 60", exitKilled) },
		"a signal": func() {
			pid, talk := strings.TrimSpace(probe(parent, 0)), newTalk()
			defer close(talk.frames)
			script := "kill " + pid + "; while kill -0 " + pid + "; do sleep 0.01; done"
			if err := r.Exec(t.Context(), swarm.ExecRequest{Task: c.ID, Args: []string{"/bin/sh", "-c", script}}, talk); err != nil {
				t.Error(err)
			}
		},
		"a timeout": func() {
			if _, _, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", "sleep 60"}, 50*time.Millisecond); !errors.Is(err, ErrProbeTimeout) {
				t.Errorf("got %v, want a timeout", err)
			}
		},
	} {
		first := probe(parent, 0)
		if out := probe("echo refused; exit 3", 3); out != "refused\n" {
			t.Errorf("a failing probe wrote %q", out)
		}
		if got := probe(isolation, 0); got != fresh {
			t.Errorf("a repeated probe runs with\n%s\nand the first one with\n%s", got, fresh)
		}
		if second := probe(parent, 0); second != first {
			t.Errorf("the parent changed from %s to %s", first, second)
		}
		if disturb(); probe(parent, 0) == first {
			t.Errorf("the parent has survived %s", name)
		}
	}
}

func TestNoParentStaysInAContainerWithLowLimits(t *testing.T) {
	for _, limits := range []swarm.Resources{{Pids: 32}, {Memory: 32 << 20}} {
		spec := tinySpec(t)
		spec.Limits = limits
		c := started(t, spec)
		inside(t, c.ID, "true")
		if first := inside(t, c.ID, "echo $PPID"); inside(t, c.ID, "echo $PPID") == first {
			t.Errorf("with %+v, the parent has stayed", limits)
		}
	}
}

func TestAnIdleParentDoesNotDelayAStop(t *testing.T) {
	r := shared.open(t)
	c := started(t, shell(t, "trap 'while kill -0 -1; do sleep 0.01; done; exit 7' TERM; touch /tmp/ready; while :; do sleep 0.05; done"))
	inside(t, c.ID, "until test -e /tmp/ready; do sleep 0.01; done")
	if first := inside(t, c.ID, "echo $PPID"); inside(t, c.ID, "echo $PPID") != first {
		t.Fatal("the parent has not stayed")
	}
	if err := r.Stop(t.Context(), c.ID, "", shim.StaysFor*3/4); err != nil {
		t.Fatal(err)
	}
	if exit := ended(t, c.ID); exit.Code != 7 {
		t.Errorf("got %+v, want the handler's exit code 7", exit)
	}
}
