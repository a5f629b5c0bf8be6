package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// kvStack has the Go clients on every node, curl and Python on a manager and a worker, and a service
// for the catalog.
const kvStack = `x-gitswarm: {kv: true}
x-update: &update {monitor: 0s}
services:
  go: {image: "%[1]s/kv-go:v1", deploy: {mode: global, update_config: *update}}
  on-manager: {image: "%[1]s/kv-clients:debian", deploy: {placement: {constraints: [node.hostname == n1]}, update_config: *update}}
  on-worker: {image: "%[1]s/kv-clients:debian", deploy: {placement: {constraints: [node.hostname == n4]}, update_config: *update}}
  web: {image: "%[1]s/app:v1", expose: ["8080"], deploy: {replicas: 2, update_config: *update}}
`

// kvCluster has three managers and a worker, and runs kvStack as "apps".
type kvCluster struct{ *cluster }

// TestKeyValueStoreOnACluster shares one cluster among its subtests, each of which can run alone.
func TestKeyValueStoreOnACluster(t *testing.T) {
	c := newKVCluster(t)
	for _, subtest := range []struct {
		name string
		run  func(kvCluster)
	}{
		{"CurlReadsOnAnotherNode", kvCluster.testCurl},
		{"GoClientWorks", kvCluster.testGoClient},
		{"PythonClientWorks", kvCluster.testPythonClient},
		{"LocksSurviveRestartsAndUpgrades", kvCluster.testLocksSurvive},
		{"HistoryIsLinearizable", kvCluster.testLinearizability},
		{"CutOffHolderLearnsFirst", kvCluster.testCutOffHolder},
		{"KeysAreEncryptedAndRestored", kvCluster.testBackup}, // last, because it leaves one manager
	} {
		t.Run(subtest.name, func(t *testing.T) {
			c := kvCluster{&cluster{hosts: c.hosts, t: t}}
			must(t, c.settle())
			subtest.run(c)
		})
	}
}

func newKVCluster(t *testing.T) kvCluster {
	onHosts.take(t)
	c, dir := kvCluster{&cluster{hosts: &hosts{}, t: t}}, t.TempDir()
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	for module, program := range map[string]string{"../conformance": "./consulclient", "../..": "./internal/testutil/kvhistory/record"} {
		build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir, program)
		build.Dir, build.Env, build.Stderr = module, append(os.Environ(), "CGO_ENABLED=0"), t.Output()
		must(t, build.Run())
	}
	var err error
	c.Cluster, err = shared.NewCluster(managers + 1)
	must(t, err)
	must(t, c.InstallBinaries(t.Context(), shared.Bin, nextBuild))
	must(t, c.PushKVClients(t.Context()))
	must(t, c.PushProgram(shared.App, "kv-go:v1", v1.Config{Entrypoint: []string{"/app"}}, filepath.Join(dir, "consulclient"), filepath.Join(dir, "record")))
	must(t, c.start())
	must(t, c.repo.Write(map[string]string{"apps/compose.yaml": fmt.Sprintf(kvStack, c.Registry)}))
	commit, err := c.repo.Push("apps: use the key-value store")
	must(t, err)
	c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "3m")
	return c
}

// curl runs curl in a service's container.
func (c kvCluster) curl(service string, args ...string) string {
	c.t.Helper()
	return strings.TrimSpace(c.on(c.Hosts[0], 0, append([]string{"exec", "apps/" + service, "--", "curl", "-sS"}, args...)...))
}

// kvProcess is a program in a container.
type kvProcess struct {
	name string
	stop func() // closes its standard input, and waits for it to exit

	mu     sync.Mutex
	output strings.Builder
}

// spawn starts a program in a host's container of apps/go. It enters the container's namespaces
// directly, because `gitswarm exec` would end with the daemon.
func (c kvCluster) spawn(h *lab.Host, args ...string) *kvProcess {
	c.t.Helper()
	var pid string
	c.until("apps/go runs on "+h.Name, func() bool {
		containers, err := h.Containers()
		must(c.t, err)
		for _, container := range containers {
			if strings.HasPrefix(container.Hostname, "apps-go-") {
				pid, _, _ = strings.Cut(container.ID, ":")
			}
		}
		return pid != ""
	})
	cmd := exec.CommandContext(c.t.Context(), "nsenter", append([]string{"--target", pid, "--net", "--mount", "--root", "--wd"}, args...)...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=consul:8500"}
	stdin, err := cmd.StdinPipe()
	must(c.t, err)
	p := &kvProcess{name: strings.Join(args, " ") + " on " + h.Name}
	cmd.Stdout, cmd.Stderr = p, p
	must(c.t, cmd.Start())
	p.stop = sync.OnceFunc(func() {
		stdin.Close()
		_ = cmd.Wait() // the tests judge by its output
	})
	c.t.Cleanup(p.stop)
	return p
}

func (p *kvProcess) Write(data []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.Write(data)
}

func (p *kvProcess) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.String()
}

// waitFor waits until a process has printed a line.
func (c kvCluster) waitFor(p *kvProcess, line string) {
	c.t.Helper()
	if err := lab.Poll(c.t.Context(), 2*time.Minute, p.name+" prints "+line, func() bool { return strings.Contains(p.String(), line+"\n") }); err != nil {
		c.t.Fatalf("%v; it printed:\n%s", err, p)
	}
}

func (c kvCluster) testBackup() {
	const secret = "plaintext-that-no-disk-may-have"
	t, first := c.t, c.Hosts[0]
	modifyIndex := func() uint64 {
		index, err := strconv.ParseUint(c.curl("on-worker", "-o", "/dev/null", "-w", "%header{x-consul-index}", "consul:8500/v1/kv/"+secret), 10, 64)
		must(t, err)
		return index
	}
	c.curl("on-worker", "-X", "PUT", "-d", secret, "consul:8500/v1/kv/"+secret)
	file, key := filepath.Join(t.TempDir(), "cluster.gsb"), filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(key, []byte("a key of thirty-two characters!!\n"), 0o600))
	c.on(first, 0, "backup", file, "--key-file", key)
	c.curl("on-worker", "-X", "PUT", "-d", "after the backup", "consul:8500/v1/kv/filler[1-50]", "consul:8500/v1/kv/"+secret)
	lastIndex := modifyIndex()

	for _, h := range c.Hosts[:managers] {
		if found := filesThatHold(t, h.State(), secret); len(found) > 0 {
			t.Errorf("a key or value is in plaintext in %v", found)
		}
		must(t, h.Wipe())
	}
	must(t, first.Boot())
	must(t, first.MountBinaries(t.Context()))
	must(t, first.StartDaemon(t.Context()))
	c.on(first, 0, "restore", file, "--key-file", key, "--advertise", first.Address)
	c.until("the worker reads the restored key", func() bool {
		value, _ := first.Run(t.Context(), "exec", "apps/on-worker", "--", "curl", "-sS", "consul:8500/v1/kv/"+secret+"?raw")
		return value == secret
	})
	c.curl("on-worker", "-X", "PUT", "-d", secret+" again", "consul:8500/v1/kv/"+secret)
	if index := modifyIndex(); index <= lastIndex {
		t.Errorf("a write after the restore got index %d, and clients had already seen %d", index, lastIndex)
	}
	for _, dir := range []string{filepath.Dir(file), first.Dir, c.Hosts[managers].Dir} { // the restore wrote a snapshot
		if found := filesThatHold(t, dir, secret); len(found) > 0 {
			t.Errorf("a key or value is in plaintext in %v", found)
		}
	}
}
