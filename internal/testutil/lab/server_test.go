package lab

import (
	"context"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

func startScript(t *testing.T, script string) (*Lab, *server) {
	t.Helper()
	l := new(Lab)
	l.failed, l.fail = context.WithCancelCause(t.Context())
	s, err := l.startServer("the daemon", exec.Command("sh", "-c", script), nil)
	if err != nil {
		t.Fatal(err)
	}
	return l, s
}

func TestServerThatExitsIsReportedWithItsReason(t *testing.T) {
	l, s := startScript(t, "seq 10000; echo disk full >&2; exit 3")
	ctx, stop := l.Watch(t.Context())
	defer stop()
	<-ctx.Done()
	for _, err := range []error{context.Cause(ctx), s.waitReady(t.Context(), func() bool { return false })} {
		if err == nil || !strings.Contains(err.Error(), "exit status 3") || !strings.HasSuffix(err.Error(), "disk full") {
			t.Errorf("got %v, want the exit status and the last line of the log", err)
		}
	}
}

func TestStoppedServerIsNotAFailure(t *testing.T) {
	l, s := startScript(t, "exec sleep 600")
	s.stop(syscall.SIGTERM, time.Minute)
	if err := context.Cause(l.failed); err != nil {
		t.Error(err)
	}
}
