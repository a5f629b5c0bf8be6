//go:build workflows

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// settingsCluster has one manager and two workers.
type settingsCluster struct {
	*cluster
	manager, worker *lab.Host
}

func TestWorkflowClusterSettings(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() { must(t, c.close()) })
	var err error
	c.Cluster, err = shared.NewCluster(3)
	must(t, err)
	must(t, c.startWith(1))
	run := func(name string, test func(settingsCluster)) {
		t.Run(name, func(t *testing.T) {
			s := settingsCluster{&cluster{hosts: c.hosts, t: t}, c.Hosts[0], c.Hosts[2]}
			defer func() {
				if t.Failed() {
					status, _ := s.manager.Run(t.Context(), "status")
					t.Logf("%s\n%s\n%s", status, s.manager.Log(2000), s.worker.Log(2000))
				}
			}()
			test(s)
		})
	}
	run("EveryRefusalPrintsItsGrant", settingsCluster.everyRefusalPrintsItsGrant)
	run("NodeRefusalIsLiftedByItsGrant", settingsCluster.nodeRefusalIsLiftedByItsGrant)
	run("DockerSocketWorksOnWorker", settingsCluster.dockerSocketWorksOnWorker)
	run("ManagersFollowListenAddress", settingsCluster.managersFollowListenAddress)
	run("ViewerReadsNoPasswordInLogs", settingsCluster.viewerReadsNoPasswordInLogs)
	run("DomainServesAPI", settingsCluster.domainServesAPI)
}

// push commits a stack with one service, web, on the worker.
func (s settingsCluster) push(stack string, replicas int, keys string) {
	s.t.Helper()
	must(s.t, s.repo.Write(map[string]string{stack + "/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    hostname: %s
    stop_grace_period: 1s
    deploy: {replicas: %d, update_config: {monitor: 0s}, placement: {constraints: [node.hostname == %s]}}
    %s
`, s.Registry, stack, replicas, s.worker.Name, keys)}))
	_, err := s.repo.Push(stack)
	must(s.t, err)
	s.manager.Run(s.t.Context(), "source", "sync", s.source()) // callers wait for the outcome
}

func (s settingsCluster) source() string { return s.shows(`src-\w+`, "source", "ls", "-o", "json")[0] }

// shows waits until the output of a command matches pattern, and returns the submatches.
func (s settingsCluster) shows(pattern string, args ...string) (match []string) {
	s.t.Helper()
	output, wanted := "", regexp.MustCompile(pattern)
	err := lab.Poll(s.t.Context(), time.Minute, "the output matches "+pattern, func() bool {
		output, _ = s.manager.Run(s.t.Context(), args...)
		match = wanted.FindStringSubmatch(output)
		return match != nil
	})
	if err != nil {
		s.t.Fatalf("%v:\n%s", err, output)
	}
	return match
}

func (s settingsCluster) shell(line string) string {
	s.t.Helper()
	output, err := s.manager.Exec(s.t.Context(), "sh", "-ec", fmt.Sprintf("gitswarm() { %q \"$@\"; }; %s", s.Bin, line))
	must(s.t, err)
	return output
}

// runPrinted runs the command that the stack's status suggests for a rule, and returns it.
func (s settingsCluster) runPrinted(stack, rule string) string {
	s.t.Helper()
	command := s.shows("`(gitswarm policy grant "+stack+"/web "+rule+"[^`]*)`", "status", stack)[1]
	s.shell(command)
	return command
}

func (s settingsCluster) deployed(stack string) {
	s.t.Helper()
	s.until(stack+" is deployed", func() bool {
		_, exit := s.manager.Run(s.t.Context(), "status", stack, "--wait", "--timeout", "5s")
		return exit == 0
	})
}

func (s settingsCluster) everyRefusalPrintsItsGrant() {
	s.push("owner", 1, "x-gitswarm: {http: {host: shared.test, port: 8080}}")
	s.deployed("owner")
	for rule, keys := range map[string]string{
		"privileged":       "privileged: true",
		"host-namespace":   "pid: host",
		"cgroup-parent":    "cgroup_parent: batch.slice",
		"runtime-socket":   "volumes: [/run/absent/containerd.sock:/s]",
		"sensitive-bind":   `volumes: ["/etc/it's $$HOME; *:/x:ro"]`,
		"bind-propagation": "volumes: [/srv/absent:/x:rslave]",
		"capability":       "cap_add: [NET_ADMIN]",
		"device":           "devices: [/dev/sdzz]",
		"device-rule":      `device_cgroup_rules: ["c 189:* rmw"]`,
		"unconfined":       "security_opt: [seccomp=unconfined]",
		"log-path":         `logging: {driver: syslog, options: {syslog-address: "unix:///run/absent.sock"}}`,
	} {
		s.push(rule, 0, keys) // without replicas, so that nothing gets this access
		s.t.Log(s.runPrinted(rule, rule))
		s.deployed(rule)
	}
	s.push("guest", 1, "x-gitswarm: {http: {host: shared.test, path: /b, port: 8080}}")
	s.runPrinted("guest", "host-name")
	s.deployed("guest")
	s.shows(`capability/web +capability +NET_ADMIN +cluster +root`, "policy", "ls")
	s.on(s.manager, 1, "policy", "grant", "capability", "capabilities")
	s.on(s.manager, 1, "policy", "grant", "capability/web", "capability", "")
	s.on(s.manager, 1, "policy", "revoke", "capability", "capability")
	s.on(s.manager, 0, "policy", "revoke", "capability/web", "capability", "NET_ADMIN")
	s.shows("grant was revoked: capability/web capability NET_ADMIN", "events")
	s.runPrinted("capability", "capability")
	s.deployed("capability")
}

func (s settingsCluster) nodeRefusalIsLiftedByItsGrant() {
	dir, err := os.MkdirTemp("/tmp", "gitswarm-link") // TMPDIR may be below /dev, which the managers refuse
	must(s.t, err)
	defer os.RemoveAll(dir)
	target, link := filepath.Join(s.worker.Dir, "data", "notes"), filepath.Join(dir, "link")
	must(s.t, os.Mkdir(target, 0o755))
	must(s.t, os.WriteFile(filepath.Join(target, "note"), []byte("granted"), 0o644))
	must(s.t, os.Symlink(target, link))
	s.push("updated", 1, "")
	s.deployed("updated")
	for _, stack := range []string{"created", "updated"} {
		s.push(stack, 1, "volumes: ["+link+":/notes:ro]")
		s.shows("FAIL", "status", stack)
		s.runPrinted(stack, "sensitive-bind")
		s.shows("^granted", "exec", stack+"/web", "--", "/app", "cat", "/notes/note")
	}
}

// dockerOf returns a function that sends requests to /docker.sock in a stack's container.
func (s settingsCluster) dockerOf(stack string) func(method, path string) string {
	containers, err := s.worker.Containers()
	must(s.t, err)
	pid := "none"
	for _, container := range containers {
		if container.Hostname == stack {
			pid, _, _ = strings.Cut(container.ID, ":")
		}
	}
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", "/proc/"+pid+"/root/docker.sock")
	}}}
	return func(method, path string) string { return s.send(client, method, "http://docker/v1.44"+path, "") }
}

// send returns the status and body of a response, or the error. Headers are pairs of name and value.
func (s settingsCluster) send(client *http.Client, method, url, body string, headers ...string) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	must(s.t, err)
	request.Close = true
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	response, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.Status + "\n" + string(text)
}

func (s settingsCluster) dockerSocketWorksOnWorker() {
	s.push("neighbor", 1, "environment: {PASSWORD: hunter2-plain}")
	s.push("viewer", 1, `volumes: [/var/run/docker.sock:/docker.sock]
    environment: {KEY: "${KEY:?}", NAME: "${NAME}"}
    labels: {key: "${KEY}"}`)
	s.on(s.manager, 0, "env", "set", "viewer", "KEY=hunter2-stored", "NAME=viewer") // must not hide the name in the grant command
	s.deployed("neighbor")
	s.deployed("viewer")
	docker := s.dockerOf("viewer")
	everything := func() string {
		return docker("GET", "/services") + docker("GET", "/tasks") + docker("GET", "/networks") + docker("GET", "/containers/json")
	}
	confined := func() bool {
		all := everything()
		return strings.Contains(all, "viewer_web") && !strings.Contains(all, "neighbor")
	}
	if !confined() {
		s.t.Fatalf("want only the container's own stack, got %s", everything())
	}
	expect(s.t, "a write", docker("DELETE", "/services/viewer_web"), "403 Forbidden")

	command := s.runPrinted("viewer", "docker-api")
	if all := everything(); !strings.Contains(all, "neighbor_web") || strings.Contains(all, "hunter2") {
		s.t.Errorf("want all stacks without their variables, got %s", all)
	}
	expect(s.t, "its own logs", docker("GET", "/services/viewer_web/logs?stdout=1"), "200 OK")
	name := regexp.MustCompile(`/viewer_web\.1\.\w+`).FindString(docker("GET", "/containers/json"))
	expect(s.t, "its own container", docker("GET", "/containers"+name+"/json"), `"Running":true`)
	expect(s.t, "its container's logs", docker("GET", "/containers"+name+"/logs?stdout=1"), "200 OK")
	s.shell(strings.Replace(command, "grant", "revoke", 1))
	s.worker.Stop()
	must(s.t, s.worker.StartDaemon(s.t.Context()))
	s.until("the same container sees only its stack again", confined)
}
