package e2e

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const (
	plainTimeout = 3 * time.Minute
	// With this heartbeat interval, no node is marked down because the machine is busy.
	slowHeartbeat, defaultHeartbeat = "10s", "800ms"
)

// notPlain matches what a plain Compose file must not contain. Such a file gets only the default behavior.
var notPlain = regexp.MustCompile(`x-gitswarm|deploy|healthcheck`)

// A plainCluster is one manager and two workers.
type plainCluster struct {
	*lab.Cluster
	manager *lab.Host
	workers []*lab.Host
}

func newPlainCluster(t *testing.T) *plainCluster {
	onHosts.take(t)
	own := ownCluster(t, 3)
	c := &plainCluster{Cluster: own.Cluster, manager: own.Hosts[0], workers: own.Hosts[1:]}
	for _, tag := range []string{"v1", "v2"} {
		must(t, c.PushApp(tag))
	}
	c.Bin = lab.OwnBinary
	for _, h := range c.Hosts {
		must(t, os.MkdirAll(filepath.Join(h.Dir, "bin"), 0o755))
		shell(t, h.Dir, "cp", "--link", shared.Bin, shared.Bin+"-client", shared.Bin+"-shim", "bin")
		c.startHost(t, h)
	}
	must(t, c.Form(1, lab.Typed(t.Context())))
	own.on(c.manager, 0, "cluster", "set", "--heartbeat", slowHeartbeat, "--traefik-labels", "on")
	own.until("all nodes are ready", own.allReady)
	return c
}

// startHost gives a host that has just booted its own binaries and /mnt, and starts its daemon.
func (c *plainCluster) startHost(t *testing.T, h *lab.Host) {
	must(t, h.MountBinaries(t.Context()))
	startWithOwnMnt(t, h)
}

// A plainStack is a stack with a repository of its own, which accepts only plain Compose files.
type plainStack struct {
	*plainCluster
	t         *testing.T
	name      string
	port      int // the first of ten published ports
	repo      *lab.Repo
	url       string
	sourceID  string
	variables *strings.Replacer
}

func (c *plainCluster) newStack(t *testing.T, index int) *plainStack {
	s := &plainStack{plainCluster: c, t: t, name: fmt.Sprint("shop", index), port: 8100 + 10*index}
	s.variables = strings.NewReplacer("REGISTRY", c.Registry, "PUBLISHED", strconv.Itoa(s.port))
	var err error
	s.repo, s.url, err = c.NewRepo(s.name)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, args := range [][]string{{"status", s.name}, {"ps", "-a", s.name}, {"events", s.name}} {
				output, _ := c.manager.Run(context.Background(), args...)
				t.Logf("$ gitswarm %s\n%s", strings.Join(args, " "), output)
			}
		}
	})
	return s
}

// plainWeb is a service with a published port. Each further argument is a key of that service.
func plainWeb(tag string, keys ...string) string {
	text := "services:\n  web:\n    image: REGISTRY/app:" + tag + "\n    ports: [\"PUBLISHED:8080\"]\n"
	for _, key := range keys {
		text += "    " + key + "\n"
	}
	return text
}

// write stages a file in the stack's directory, or removes it if the text is empty.
func (s *plainStack) write(name, text string) {
	s.t.Helper()
	if key := notPlain.FindString(text); key != "" && strings.HasSuffix(name, ".yaml") {
		s.t.Fatalf("%s is not a plain Compose file, because it has %s:\n%s", name, key, text)
	}
	must(s.t, s.repo.Write(map[string]string{filepath.Join(s.name, name): s.variables.Replace(text)}))
}

// push commits the Compose file and whatever is staged, and lets the cluster fetch the commit.
func (s *plainStack) push(compose string) (commit string) {
	s.t.Helper()
	s.write("compose.yaml", compose)
	commit, err := s.repo.Push("change " + s.name)
	must(s.t, err)
	if s.sourceID == "" {
		s.sourceID = sourceID.FindString(s.run(0, "source", "add", "--repo", s.url, "--branch", "main", "--yes"))
	} else {
		s.run(0, "source", "sync", s.sourceID)
	}
	return commit
}

// wait waits for the result of a commit, and expects an exit code.
func (s *plainStack) wait(commit string, exit int) string {
	s.t.Helper()
	return s.run(exit, "status", s.name, "--wait", "--revision", commit, "--timeout", plainTimeout.String())
}

func (s *plainStack) deploy(compose string) {
	s.t.Helper()
	s.wait(s.push(compose), 0)
}

func (s *plainStack) run(exit int, args ...string) string {
	s.t.Helper()
	return (&cluster{t: s.t}).on(s.manager, exit, args...)
}

// in runs a tool of the example application in a service's container.
func (s *plainStack) in(service string, args ...string) string {
	s.t.Helper()
	return s.run(0, append([]string{"exec", s.name + "/" + service, "--", "/app"}, args...)...)
}

// until polls for an output that contains want, and returns it.
func (s *plainStack) until(what, want string, output func() string) (last string) {
	s.t.Helper()
	err := lab.Poll(s.t.Context(), plainTimeout, fmt.Sprintf("%s has %q", what, want), func() bool {
		last = output()
		if !strings.Contains(last, want) {
			pause(s.t, 250*time.Millisecond) // many claims poll at once
		}
		return strings.Contains(last, want)
	})
	if err != nil {
		s.t.Fatalf("%v; it has:\n%s", err, last)
	}
	return last
}

func (s *plainStack) untilPrints(want string, args ...string) string {
	s.t.Helper()
	return s.until(strings.Join(args, " "), want, func() string {
		output, _ := s.manager.Run(s.t.Context(), args...)
		return output
	})
}

// get returns the response of a host's port, or the error.
func (s *plainStack) get(h *lab.Host, port int, path string) string {
	page, err := lab.Get(s.t.Context(), s.Client(), fmt.Sprintf("http://%s:%d%s", h.Address, port, path))
	if err != nil {
		return err.Error()
	}
	return page
}

// untilServes waits until the stack's first port serves a version on every node.
func (s *plainStack) untilServes(version string) {
	s.t.Helper()
	for _, h := range s.Hosts {
		s.untilServesOn(h, version)
	}
}

func (s *plainStack) untilServesOn(h *lab.Host, version string) {
	s.t.Helper()
	s.until("the page of "+h.Name, "hello from "+version, func() string { return s.get(h, s.port, "/") })
}

// visit sends requests for a domain and port to each node in turn. The function that it returns ends them, and fails
// the test if one has failed.
func (s *plainStack) visit(domain string, port int) (leave func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var visitor sync.WaitGroup
	var requests int
	var failures []string
	visitor.Go(func() {
		for ; ctx.Err() == nil; requests++ {
			h := s.Hosts[requests%len(s.Hosts)]
			if status := s.statusOf(h, domain, port); status != "200 OK" {
				failures = append(failures, time.Now().Format(time.StampMilli)+" on "+h.Name+": "+status)
			}
			pause(s.t, 25*time.Millisecond)
		}
	})
	s.t.Cleanup(visitor.Wait)
	return func() {
		s.t.Helper()
		cancel()
		visitor.Wait()
		if len(failures) > 0 || requests < 10 {
			s.t.Errorf("%d of %d requests failed: %q", len(failures), requests, failures[:min(len(failures), 3)])
		}
	}
}

// statusOf returns the status line of a request for the root, or the error.
func (s *plainStack) statusOf(h *lab.Host, domain string, port int) string {
	url := fmt.Sprintf("http://%s:%d/", h.Address, port)
	response, err := getWithHost(s.t.Context(), s.Client(), url, cmp.Or(domain, h.Address))
	if err != nil {
		return err.Error()
	}
	return strconv.Itoa(response.StatusCode) + " " + http.StatusText(response.StatusCode)
}

// processes maps the stack's containers, as the kernel shows them, to their hosts.
func (s *plainStack) processes() map[lab.Process]*lab.Host {
	all, err := s.Containers()
	must(s.t, err)
	found := map[lab.Process]*lab.Host{}
	for h, processes := range all {
		for _, p := range processes {
			if strings.HasPrefix(p.Hostname, s.name+"-") {
				found[p] = h
			}
		}
	}
	return found
}

// untilRuns waits until the stack has n containers, and returns them.
func (s *plainStack) untilRuns(n int) (found map[lab.Process]*lab.Host) {
	s.t.Helper()
	s.until("the list of processes", fmt.Sprintf("[%d containers]", n), func() string {
		found = s.processes()
		return fmt.Sprintf("[%d containers] %v", len(found), slices.Collect(maps.Keys(found)))
	})
	return found
}

// expectRunning fails unless all of these processes still run.
func (s *plainStack) expectRunning(when string, before map[lab.Process]*lab.Host) {
	s.t.Helper()
	now := s.processes()
	for p := range before {
		if now[p] == nil {
			s.t.Fatalf("%s, %v has ended; these run: %v", when, p, slices.Collect(maps.Keys(now)))
		}
	}
}
