package nodeagent

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAScriptsErrorIsRedactedButItsDataIsNot(t *testing.T) {
	bubble(t, func(n *node) {
		n.runWithSecrets(agenttest.Behaviour{Exec: func(stream runtime.ExecStream) error {
			input, err := stream.Recv()
			return errors.Join(err,
				stream.Send(swarm.ExecFrame{Stdout: input.Stdin, Stderr: []byte("FATAL:\n bad password stored-k3Vx9\n")}),
				stream.Send(swarm.ExecFrame{Exit: new(2)}))
		}}, nil)
		call := &offsiteCall{agent: n.agent, request: swarm.OffsiteRequest{Exec: &swarm.ExecRequest{Task: web, Args: []string{"sh"}}}}
		var output strings.Builder
		err := call.runScript(n.t.Context(), "psql", strings.NewReader("row stored-k3Vx9"), &output)
		if want := "exit code 2: FATAL: bad password (encrypted)"; err == nil || err.Error() != want {
			t.Errorf("got error %v, want %q", err, want)
		}
		if output.String() != "row stored-k3Vx9" {
			t.Errorf("got output %q, want the input", output.String())
		}
	})
}

func TestACanceledScriptWritesNothingAfterItReturns(t *testing.T) {
	exec := new(canceledExec)
	call := &offsiteCall{agent: New(Config{Runtime: exec}), request: swarm.OffsiteRequest{Exec: new(swarm.ExecRequest)}}
	var upload strings.Builder
	if err := call.runScript(t.Context(), "pg_basebackup", nil, &upload); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	if err := exec.stream.Send(swarm.ExecFrame{Stdout: []byte("late")}); err == nil || upload.Len() > 0 {
		t.Errorf("the aborted upload got %q, error %v", upload.String(), err)
	}
}
