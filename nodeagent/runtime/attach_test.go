package runtime

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// attachTo starts a container that waits to run a script, and attaches to it. The result waits for the end.
func attachTo(ctx context.Context, t *testing.T, spec swarm.TaskSpec, request swarm.ExecRequest) (*talk, func() error) {
	t.Helper()
	spec.Once = &swarm.Once{Waits: true}
	r, s, ended := shared.open(t), newTalk(), make(chan error, 1)
	request.Task, request.Program = started(t, spec).ID, true
	t.Cleanup(func() { close(s.frames) })
	go func() { ended <- r.Exec(ctx, request, s) }()
	return s, func() error { return <-ended }
}

func TestAttachedProgramIsProcessOne(t *testing.T) {
	spec := shell(t, `read -r line; echo "$$ $line $SIZE" >/dev/stdout; echo complaint >&2; exit 7`)
	spec.User = "65534"
	s, wait := attachTo(t.Context(), t, spec, swarm.ExecRequest{Stdin: true, Env: []string{"SIZE=big"}})
	s.frames <- swarm.ExecFrame{Stdin: []byte("input\n"), EOF: true}
	if err := wait(); err != nil || *s.exit != 7 || s.stdout.String() != "1 input big\n" || s.stderr.String() != "complaint\n" {
		t.Errorf("got %v, exit %v, stdout %q, stderr %q", err, s.exit, &s.stdout, &s.stderr)
	}
}

func TestAttachedProgramRunsBelowInitIfTheServiceHasOne(t *testing.T) {
	spec := shell(t, `echo "parent $PPID"`)
	spec.Init = true
	s, wait := attachTo(t.Context(), t, spec, swarm.ExecRequest{})
	if err := wait(); err != nil || s.stdout.String() != "parent 1\n" {
		t.Errorf("got %v, stdout %q", err, &s.stdout)
	}
}

func TestCtrlCReachesOrEndsAnAttachedProgram(t *testing.T) {
	for script, want := range map[string]int{
		`exec awk 'BEGIN { print "ready"; fflush(); getline }'`:    130, // process 1 without a handler
		`trap "exit 5" INT; echo ready; while :; do sleep 1; done`: 5,
	} {
		s, wait := attachTo(t.Context(), t, shell(t, script), swarm.ExecRequest{TTY: true, Stdin: true})
		if err := eventually(func() error { return s.heard("ready") }); err != nil {
			t.Fatal(err)
		}
		s.frames <- swarm.ExecFrame{Stdin: []byte{3}}
		if err := wait(); err != nil || *s.exit != want {
			t.Errorf("%s: got %v and exit %v, want %d", script, err, *s.exit, want)
		}
	}
}

// The handler writes more than a pipe holds, which must neither block it nor fail. The input must not end.
func TestAttachedProgramHandlesItsStopSignalAfterItsClientHasGone(t *testing.T) {
	for _, tty := range []bool{false, true} {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		spec := shell(t, `trap 'head -c 300000 /dev/zero && exit 5; exit 6' TERM; exec 3<&0; cat <&3 & echo ready; wait; exit 7`)
		spec.Once = &swarm.Once{Waits: true}
		r, s, id := shared.open(t), newTalk(), started(t, spec).ID
		ended := make(chan error, 1)
		go func() { ended <- r.Exec(ctx, swarm.ExecRequest{Task: id, Program: true, Stdin: true, TTY: tty}, s) }()
		if err := eventually(func() error { return s.heard("ready") }); err != nil {
			t.Fatal(err)
		}
		l, err := r.alive(id)
		hangUp()
		close(s.frames)
		if execErr := <-ended; err != nil || execErr == nil {
			t.Fatalf("got errors %v and %v, want only the second", err, execErr)
		}
		if err := r.Stop(t.Context(), id, "", time.Minute); err != nil || l.exit.Code != 5 {
			t.Errorf("with terminal %t: got %v and exit %d, want the handler's 5", tty, err, l.exit.Code)
		}
	}
}

func TestAttachedProgramThatCannotBeExecutedIsExplained(t *testing.T) {
	for program, want := range map[string]int{"/no/such/program": 127, "/etc/hosts": 126} {
		spec := shell(t, "")
		spec.Entrypoint, spec.Command = []string{program}, nil
		s, wait := attachTo(t.Context(), t, spec, swarm.ExecRequest{})
		if err := wait(); err != nil || *s.exit != want || !strings.Contains(s.stderr.String(), program) {
			t.Errorf("%s: got %v, exit %v, stderr %q", program, err, s.exit, &s.stderr)
		}
	}
}
