package daemon

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
)

func TestMissingRequirementIsReportedWhileWaiting(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var reported error
	wanted := runtime.Config{Runner: "no-such-runtime", Log: slog.New(slog.DiscardHandler)}
	err := awaitRequirements(ctx, wanted, func(_ context.Context, missing error) {
		reported = missing
		cancel()
	})
	if !errors.Is(reported, runtime.ErrMissing) || !errors.Is(err, runtime.ErrMissing) {
		t.Errorf("reported %v and returned %v, want ErrMissing for both", reported, err)
	}
}

func TestClearFailsWithoutRuntime(t *testing.T) {
	config := Config{DataDir: t.TempDir(), RunDir: t.TempDir(), Runtime: "no-such-runtime"}
	if _, err := Clear(t.Context(), config); !errors.Is(err, runtime.ErrMissing) {
		t.Errorf("Clear returned %v, want ErrMissing", err)
	}
}
