package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/internal/sealed"
	"github.com/gitswarm/gitswarm/swarm"
)

// strange says which processes of a container are not there.
func strange(t *testing.T, id swarm.TaskID, marks ...string) error {
	t.Helper()
	out := inside(t, id, "for p in /proc/[0-9]*; do tr '\\0' ' ' <$p/cmdline; echo; done 2>/dev/null")
	for _, mark := range marks {
		if strings.Contains(out, "sleep "+mark) {
			return fmt.Errorf("sleep %s is left: %s", mark, out)
		}
	}
	return nil
}

func TestNothingOfACommandOutlivesIt(t *testing.T) {
	r := shared.open(t)
	c := started(t, tinySpec(t))
	for name, script := range map[string]string{
		"in the background":       "sleep 5001 & echo $!",
		"in a session of its own": "(setsid sleep 5001 >/dev/null 2>&1 </dev/null &); exit 3",
		"below a dead parent":     "sh -c 'sleep 5001 & kill -9 $$' >/dev/null 2>&1; true",
	} {
		began := time.Now()
		code, _, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", script}, 20*time.Second)
		if err != nil || code != 0 && code != 3 {
			t.Errorf("%s: exit %d, %v", name, code, err)
		}
		if err := strange(t, c.ID, "5001"); err != nil {
			t.Errorf("%s, after %s: %v", name, time.Since(began), err)
		}
	}
}

func TestStartOfAHealthCheckMayTakeAsLongAsItsTimeout(t *testing.T) {
	r := shared.open(t)
	c := started(t, tinySpec(t))
	defer func(before time.Duration) { minStartTimeout = before }(minStartTimeout)
	minStartTimeout = time.Nanosecond
	if code, _, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", "true"}, time.Minute); code != 0 || err != nil {
		t.Errorf("exit %d, %v", code, err)
	}
}

func TestACommandThatIsCutShortLeavesNothing(t *testing.T) {
	r := shared.open(t)
	c := started(t, tinySpec(t))
	_, _, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", "sleep 5002; echo on"}, 300*time.Millisecond)
	if !errors.Is(err, ErrProbeTimeout) || err.Error() != "health check timed out after 300ms" {
		t.Errorf("got %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	s := newTalk()
	defer close(s.frames)
	done := make(chan error, 1)
	go func() {
		done <- r.Exec(ctx, swarm.ExecRequest{Task: c.ID, TTY: true, Args: []string{"/bin/sh", "-c", "echo on; sleep 5003; sleep 5004"}}, s)
	}()
	if err := eventually(func() error { return s.heard("on") }); err != nil {
		t.Fatal(err)
	}
	cancel()
	<-done
	if err := strange(t, c.ID, "5002", "5003", "5004"); err != nil {
		t.Error(err)
	}
}

// TestNoOrphanOfACommandComesToTheFirstProcess of the container, which may not
// know what to do with its end.
func TestNoOrphanOfACommandComesToTheFirstProcess(t *testing.T) {
	c := started(t, tinySpec(t))
	orphan := `while grep -qw PPid:.$$ /proc/\$\$/status; do sleep 0.01; done; grep PPid /proc/\$\$/status`
	script := `sh -c 'sh -c "` + orphan + `" &' | cat` // which ends after the orphan
	out := inside(t, c.ID, script)
	t.Log(out)
	if !strings.HasPrefix(out, "PPid:") || out == "PPid:\t1\n" {
		t.Errorf("the orphan's parent is %q", out)
	}
}

func TestACommandRunsWhereLittleIsAllowed(t *testing.T) {
	r := shared.open(t)
	tiny := tinySpec(t)
	program, err := os.ReadFile(busybox)
	if err != nil {
		t.Fatal(err)
	}
	bare := swarm.TaskSpec{Command: []string{"/sleep", "1000"}, ReadOnly: true, User: "4000:4000", CapDrop: []string{"ALL"}}
	bare.Image, bare.Manifest = push(t, "bare:v1", v1.Config{}, entry{path: "sleep", mode: 0o755, data: string(program)},
		entry{path: "true", mode: 0o755, data: string(program)})
	if err := r.Pull(t.Context(), bare.Image, bare.Manifest, nil); err != nil {
		t.Fatal(err)
	}
	strict, under := tiny, tiny
	strict.ReadOnly, strict.User, strict.CapDrop, strict.Limits.Pids = true, "web", []string{"ALL"}, 16
	under.Init = true
	for name, spec := range map[string]swarm.TaskSpec{"nothing but programs": bare, "few rights": strict, "an init process": under} {
		c := started(t, spec)
		for _, argv := range [][]string{{"/true"}, {"/bin/true"}} {
			if spec.Image == bare.Image != (argv[0] == "/true") {
				continue
			}
			if code, out, err := r.Probe(t.Context(), c.ID, argv, 10*time.Second); code != 0 || err != nil {
				t.Errorf("%s: exit %d: %s: %v", name, code, out, err)
			}
		}
	}
}

// TestNobodyInAContainerCanWriteThePrograms that gitswarm starts there.
func TestNobodyInAContainerCanWriteThePrograms(t *testing.T) {
	r := shared.open(t)
	spec := tinySpec(t)
	spec.Privileged = true
	c := started(t, spec)
	out := inside(t, c.ID, "exec 9</proc/$PPID/exe || exit; (echo x >/proc/self/fd/9) 2>&1 || true")
	if !strings.Contains(out, "Read-only file system") && !strings.Contains(out, "not permitted") {
		t.Errorf("writing says %q", out)
	}
	t.Log(out)
	copied, err := sealed.Copy(r.shim)
	if err != nil {
		t.Fatal(err)
	}
	defer copied.Close()
	if _, err := copied.WriteAt([]byte("x"), 0); err == nil {
		t.Error("the copy in memory can be written")
	}
}

func TestACommandEndsWithItsParent(t *testing.T) {
	c := started(t, tinySpec(t))
	s := newTalk()
	defer close(s.frames)
	s.frames <- swarm.ExecFrame{Stdin: []byte("now\n")} // it comes once the parent has said that the command runs
	err := shared.runtime.Exec(t.Context(), swarm.ExecRequest{
		Task: c.ID, Stdin: true, Args: []string{"/bin/sh", "-c", "read now; kill -9 $PPID; exec sleep 5005"},
	}, s)
	if err != nil || s.exit == nil || *s.exit != exitKilled {
		t.Errorf("exit %v: %s%s: %v", s.exit, s.stdout.String(), s.stderr.String(), err)
	}
	if err := eventually(func() error { return strange(t, c.ID, "5005") }); err != nil {
		t.Error(err)
	}
}

func TestGoVariablesReachACommandButNotItsParent(t *testing.T) {
	r := shared.open(t)
	spec := tinySpec(t)
	spec.Env = map[string]string{"GOMEMLIMIT": "1G"} // Go refuses to start with this unit
	c := started(t, spec)
	for range 2 { // the parent stays for the second check
		code, output, err := r.Probe(t.Context(), c.ID, []string{"/bin/sh", "-c", "env | grep GOMEMLIMIT"}, time.Minute)
		if code != 0 || err != nil || strings.TrimSpace(string(output)) != "GOMEMLIMIT=1G" {
			t.Errorf("exit %d, %v: %q", code, err, output)
		}
	}
}
