package nodeagent

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestTemplatesThatAManagerLeftAreExpanded(t *testing.T) {
	bubble(t, func(n *node) {
		var created runtime.Container
		n.runtime.Behave = func(c runtime.Container) agenttest.Behaviour { created = c; return agenttest.Behaviour{} }
		serveWeb(n, swarm.TaskSpec{Hostname: "web-{{.Task.Slot}}", Templates: true})
		if created.Spec.Hostname != "web-1" {
			t.Errorf("the hostname is %q", created.Spec.Hostname)
		}
	})
}

// Values from an encrypted file are stored separately, in the secret part of the task's spec.
func TestSecretEnvReachesContainerButNotDisk(t *testing.T) {
	bubble(t, func(n *node) {
		spec, secret, err := secretspec.Split(swarm.TaskSpec{
			Env:    map[string]string{"PASSWORD": "hunter2-hunter2", "NAME": "{{.Node.Hostname}}-{{.Task.Slot}}"},
			Labels: map[string]string{"task": "{{.Task.Name}}"}, Templates: true,
			Health: &swarm.Healthcheck{Test: []string{"check", "hunter2-hunter2"}, Interval: time.Second, Retries: 1},
		})
		if err != nil {
			t.Fatal(err)
		}
		secretspec.AddRef(&spec, "hmac-sha256:ab")
		n.manager.blobs["hmac-sha256:ab"] = secret
		var created runtime.Container
		n.runtime.Behave = func(c runtime.Container) agenttest.Behaviour { created = c; return agenttest.Behaviour{} }
		n.manager.assign(one(web, n.manager.spec(spec), swarm.DesiredRun))
		time.Sleep(3 * time.Second)

		if created.Spec.Env["PASSWORD"] != "hunter2-hunter2" || !slices.Contains(created.Spec.Health.Test, "hunter2-hunter2") {
			t.Errorf("container spec = %+v", created.Spec)
		}
		if created.Spec.Env["NAME"] != "n1-1" || created.Spec.Labels["task"] != "shop_web.1.a" {
			t.Errorf("templates expanded to %q and %q", created.Spec.Env["NAME"], created.Spec.Labels["task"])
		}
		if !created.Secret {
			t.Error("Container.Secret = false, want true")
		}
		if bytes.Contains(readAll(t, n.dir), []byte("hunter2")) {
			t.Error("the secret environment was written to disk")
		}
	})
}

// Health checks and OCI runtimes may echo secret values.
func TestSecretEnvIsRedactedInMessages(t *testing.T) {
	const secret = "hunter2-hunter2"
	for name, test := range map[string]struct {
		behaviour agenttest.Behaviour
		want      string
	}{
		"a runtime": {agenttest.Behaviour{Start: errors.New(`exec: "login ` + secret + `": not found`)}, `rejected, exec: "login (encrypted)": not found`},
		"a health check": {agenttest.Behaviour{Probe: func(int) (int, string) { return 1, "no answer from db?password=" + secret }},
			"starting, health check fails: no answer from db?password=(encrypted)"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				spec, part, err := secretspec.Split(swarm.TaskSpec{
					Env: map[string]string{"PASSWORD": secret}, Health: &swarm.Healthcheck{Test: []string{"check"}, Interval: time.Second, Retries: 9},
				})
				if err != nil {
					t.Fatal(err)
				}
				secretspec.AddRef(&spec, "hmac-sha256:ab")
				n.manager.blobs["hmac-sha256:ab"] = part
				n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return test.behaviour }
				n.manager.assign(one(web, n.manager.spec(spec), swarm.DesiredRun))
				time.Sleep(3 * time.Second)
				synctest.Wait()
				n.is(web, test.want)
				if bytes.Contains(readAll(t, n.dir), []byte("hunter2")) || strings.Contains(n.log.String(), "hunter2") {
					t.Error("the secret was written to disk or to the log")
				}
			})
		})
	}
}
