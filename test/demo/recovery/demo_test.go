package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

func TestRecoveryDemoRunsAndCleansUp(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the demo requires root to create namespaces")
	}
	lab.UseMemory()
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, t.Output(), false); err != nil {
		t.Fatal(err)
	}
}
