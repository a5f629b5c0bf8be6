package main

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestHTTPSDemoRunsAndCleansUp(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	lab.UseMemory()
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, t.Output(), options{partitionTime: 5 * time.Second, parallelism: 3}); err != nil {
		t.Fatal(err)
	}
}
