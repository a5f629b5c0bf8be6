package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestTheDemoTellsItsStoryAndLeavesNothing(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	lab.UseMemory()
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, t.Output()); err != nil {
		t.Fatal(err)
	}
}
