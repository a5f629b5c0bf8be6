package nodeagent

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// canceledExec is a Runtime whose Exec returns before the command's output has been copied.
type canceledExec struct {
	Runtime
	stream runtime.ExecStream
}

func (r *canceledExec) Exec(_ context.Context, _ swarm.ExecRequest, stream runtime.ExecStream) error {
	r.stream = stream
	return context.Canceled
}

func TestACanceledDumpWritesNothingAfterItReturns(t *testing.T) {
	exec := new(canceledExec)
	call := &offsiteCall{agent: New(Config{Runtime: exec}), request: swarm.OffsiteRequest{Exec: new(swarm.ExecRequest)}}
	var upload strings.Builder
	if err := call.dump(t.Context(), &upload); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	if err := exec.stream.Send(swarm.ExecFrame{Stdout: []byte("late")}); err == nil || upload.Len() > 0 {
		t.Errorf("the aborted upload got %q, error %v", upload.String(), err)
	}
}
