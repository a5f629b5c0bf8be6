package nodeagent

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// runWithSecrets starts web with a stored variable and a secret file.
func (n *node) runWithSecrets(behaviour agenttest.Behaviour, health *swarm.Healthcheck) {
	spec, part, err := secretspec.Split(swarm.TaskSpec{
		Redact: []string{"stored-k3Vx9"}, Health: health,
		Files: []swarm.File{{Kind: swarm.FileSecret, Name: "token", Target: "/run/secrets/token", Content: "hmac-sha256:cd"}},
	})
	if err != nil {
		n.t.Fatal(err)
	}
	secretspec.AddRef(&spec, "hmac-sha256:ab")
	n.manager.blobs["hmac-sha256:ab"], n.manager.blobs["hmac-sha256:cd"] = part, []byte("file-mQ2wL\n")
	n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return behaviour }
	n.manager.assign(one(web, n.manager.spec(spec), swarm.DesiredRun))
	time.Sleep(3 * time.Second)
}

func TestCommandOutputIsRedactedButDumpIsNot(t *testing.T) {
	bubble(t, func(n *node) {
		n.runWithSecrets(agenttest.Behaviour{Exec: func(stream runtime.ExecStream) error {
			return errors.Join(
				stream.Send(swarm.ExecFrame{Stdout: []byte("out stored-k3Vx9;"), Stderr: []byte("err stored-")}),
				stream.Send(swarm.ExecFrame{Stderr: []byte("k3Vx9 file-mQ2wL sops-p7zz")}),
				stream.Send(swarm.ExecFrame{Exit: new(1)}),
				errors.New("cannot run stored-k3Vx9"))
		}}, nil)
		for whole, stdout := range map[bool]string{false: "out (encrypted);", true: "out stored-k3Vx9;"} {
			var got hookStream
			request := swarm.ExecRequest{Task: web, Args: []string{"sh", "-c", "PGPASSWORD=sops-p7zz pg_dump"}, Whole: whole}
			err := n.agent.execRedacted(n.t.Context(), request, &got)
			if want := stdout + "err (encrypted) (encrypted) (encrypted)"; got.output.String() != want || got.exit != 1 {
				t.Errorf("output = %q with exit code %d, want %q with 1", got.output.String(), got.exit, want)
			}
			if err == nil || strings.Contains(err.Error(), "k3Vx9") {
				t.Errorf("err = %v, want one without the secret", err)
			}
		}
	})
}

func TestSecretFileIsRedactedAfterAgentRestart(t *testing.T) {
	bubble(t, func(n *node) {
		probe := func(int) (int, string) { return 1, "bad token file-mQ2wL" }
		n.runWithSecrets(agenttest.Behaviour{Probe: probe}, &swarm.Healthcheck{Test: []string{"check"}, Interval: time.Second, Retries: 99})
		n.is(web, "starting, health check fails: bad token (encrypted)")
		n.stop()
		n.start()
		time.Sleep(5 * time.Second)
		n.is(web, "starting, health check fails: bad token (encrypted)")
	})
}
