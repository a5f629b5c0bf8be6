package e2e

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// secretValues maps each way of passing a secret to a container to a random value.
type secretValues map[string]string

// TestSecretReachesOnlyNodeThatUsesIt searches for secret values on every disk, in the tmpfs of
// other nodes, in the daemon memory of another worker, and in command output.
func TestSecretReachesOnlyNodeThatUsesIt(t *testing.T) {
	c := calm(t)
	user := c.Hosts[4]
	values := secretValues{"a secret's file": random(), "an env_file": random(), "a config": random(), "an external secret": random()}
	c.useSecrets(user, values)

	output := c.on(c.leader(), 0, "exec", "shop/api", "--", "/app", "cat", "/run/secrets/token", "/settings", "/run/secrets/outside", "/proc/1/environ")
	for kind, value := range values {
		expect(t, "container's view of "+kind, output, value)
	}

	for _, h := range c.Hosts {
		values.expectNotInDir(t, "the disk of "+h.Name, h.Dir)
		if h != user {
			values.expectNotInDir(t, "/run of "+h.Name, hostRunDir(h))
		}
	}
	for _, args := range [][]string{
		{"status", "-a", "-o", "json"}, {"inspect", "shop"}, {"inspect", "shop/api"}, {"inspect", "shop/api", "-o", "json"}, {"history", "shop", "--diff", "-o", "json"},
		{"plan"}, {"events"}, {"events", "-o", "json"}, {"logs", "shop"}, {"ps", "-a", "-o", "json"}, {"secret", "ls", "-o", "json"},
	} {
		values.expectNotPrinted(t, "gitswarm "+strings.Join(args, " "), c.on(c.leader(), 0, args...))
	}

	other := c.Hosts[3]
	if !memoryContains(t, other.PID(), other.Dir) {
		t.Errorf("cannot search the daemon memory on %s: it does not contain the daemon's own directory name", other.Name)
	}
	for kind, value := range values {
		if memoryContains(t, other.PID(), value) {
			t.Errorf("daemon on %s has the value of %s in memory, but runs no task that uses it", other.Name, kind)
		}
	}

	if len(values.filesContaining(t, hostRunDir(user))) == 0 {
		t.Fatal("no value is in /run on the node that runs the container, so their removal cannot be checked")
	}
	c.emptyShop()
	c.until("the values are gone from the node that had them", func() bool {
		return len(values.filesContaining(t, hostRunDir(user))) == 0
	})
	values.expectNotInDir(t, "the disk of "+user.Name, user.Dir)
}

// useSecrets deploys a service on the given host that uses all values, and a second service that
// uses none.
func (c *cluster) useSecrets(on *lab.Host, values secretValues) {
	c.t.Helper()
	leader := c.leader()
	key := recipient(c.t, c.on(leader, 0, "secret", "recipient"))
	if output, exit := leader.RunWith(c.t.Context(), strings.NewReader(values["an external secret"]), "secret", "set", "outside"); exit != 0 {
		c.t.Fatalf("secret set: exit %d\n%s", exit, output)
	}
	must(c.t, c.repo.Write(map[string]string{
		"shop/token.env":    encryptSOPS(c.t, key, "TOKEN", values["a secret's file"]),
		"shop/api.env":      encryptSOPS(c.t, key, "PASSWORD", values["an env_file"]),
		"shop/settings.age": encryptAge(c.t, key, values["a config"]),
		"shop/compose.yaml": fmt.Sprintf(`services:
  web: {image: "%[1]s/app:v1", stop_grace_period: 2s, deploy: {update_config: {monitor: 0s}}}
  api:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    env_file: api.env
    secrets: [token, outside]
    configs: [settings]
    deploy: {update_config: {monitor: 0s}, placement: {constraints: ["node.hostname==%[2]s"]}}
secrets: {token: {file: token.env}, outside: {external: true}}
configs: {settings: {file: settings.age}}
`, c.Registry, on.Name),
	}))
	commit, err := c.repo.Push("shop: secrets")
	must(c.t, err)
	c.on(leader, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
}

// hostRunDir returns the path of the host's /run as seen from the test process.
func hostRunDir(h *lab.Host) string { return fmt.Sprintf("/proc/%d/root/run", h.PID()) }

// filesContaining returns the files under dir that contain a value, in plaintext or base64.
func (v secretValues) filesContaining(t *testing.T, dir string) []string {
	t.Helper()
	var texts []string
	for _, value := range v {
		texts = append(texts, value, base64.StdEncoding.EncodeToString([]byte(value)))
	}
	return filesThatHold(t, dir, texts...)
}

func (v secretValues) expectNotInDir(t *testing.T, where, dir string) {
	t.Helper()
	if found := v.filesContaining(t, dir); len(found) > 0 {
		t.Errorf("secret values found in %s:\n%s", where, strings.Join(found, "\n"))
	}
}

func (v secretValues) expectNotPrinted(t *testing.T, cmd, output string) {
	t.Helper()
	for kind, value := range v {
		if strings.Contains(output, value) || strings.Contains(output, base64.StdEncoding.EncodeToString([]byte(value))) {
			t.Errorf("%s prints the value of %s:\n%s", cmd, kind, output)
		}
	}
}
