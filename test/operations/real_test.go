package operations

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// TestReal runs sequences against real daemons and containers. Without -seeds, it runs only the
// scripts in testdata/real: what a seed generates depends on timing.
func TestReal(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about a minute")
	}
	privileges.Require(t, privileges.Containers, privileges.Programs("weed"))
	lab.UseMemory()
	l, err := lab.NewWithBinary(t.Context(), io.Discard, *binaryFlag)
	if err != nil {
		t.Fatal(err)
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // canceling it would exit the process
	l.WipeWhen(interrupted)
	defer func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}()
	var s3 *seaweed.Server
	startS3 := sync.OnceValue(func() *seaweed.Server {
		dir, err := os.MkdirTemp(l.Dir, "s3-")
		must(err)
		s3, err = seaweed.Start(t.Context(), seaweed.Config{Dir: dir})
		must(err)
		return s3
	})
	defer func() {
		if s3 != nil {
			s3.Stop()
		}
	}()
	explore(t, func(t *testing.T, header string, play func(*world)) {
		dir, err := os.MkdirTemp(l.Dir, "user-")
		must(err)
		c := newRealCluster(l, header)
		c.s3 = startS3
		defer c.close()
		w := newWorld(c, dir, header, pace{poll: 250 * time.Millisecond, calm: time.Second, degraded: 6 * time.Second, busy: 30 * time.Second})
		if isOffsite(header) {
			w.addBackupTarget(c)
		}
		defer w.close()
		if hasForge(header) {
			defer c.serveForge(w)()
		}
		play(w)
	}, 0, true)
}

// realCluster has a daemon in the namespaces of each of its hosts.
type realCluster struct {
	*lab.Cluster
	eventLog
	site     atomic.Pointer[[]*lab.Host] // production; the first host is its manager
	managers int
	s3       func() *seaweed.Server // starts it on first use
	proxies  []*http.Server         // of the buckets
	stop     context.CancelFunc
	watcher  sync.WaitGroup
}

func newRealCluster(l *lab.Lab, header string) *realCluster {
	nodes, local := parseHeader(header)
	hosts, err := l.NewCluster(len(nodes))
	must(err)
	ctx, stop := context.WithCancel(context.Background())
	c := &realCluster{Cluster: hosts, managers: managersOf(header), stop: stop}
	pushImages(c)
	c.setSite(slices.Clone(c.Hosts))
	for _, h := range c.Hosts {
		c.startHost(h)
	}
	if !local {
		must(c.Form(managersOf(header), lab.Typed(ctx)))
		_, err = lab.Typed(ctx)(c.Hosts[0], "cluster", "set", "--heartbeat", "2s", "--api-listen", "127.0.0.1:2380")
		must(err)
	}
	c.watcher.Go(func() { c.watch(ctx) })
	return c
}

// watch records starts and stops.
func (c *realCluster) watch(ctx context.Context) {
	var before []container
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		now := c.containers()
		for _, k := range before {
			if !slices.ContainsFunc(now, func(other container) bool { return other.id == k.id }) {
				// The first scan may have passed a member just before it began to serve.
				c.recordStop(k, slices.Concat(now, c.containers()))
			}
		}
		before = now
	}
}

func (c *realCluster) setSite(hosts []*lab.Host) { c.site.Store(&hosts) }

// startHost mounts hostDir on a host that has just booted, and starts its daemon.
func (c *realCluster) startHost(h *lab.Host) {
	must(os.MkdirAll(h.Dir+hostDir+"/flags", 0o755))
	_, err := h.Exec(context.Background(), "mount", "--no-mtab", "--bind", h.Dir+hostDir, hostDir)
	must(err)
	must(h.StartDaemon(context.Background()))
}

// addHost starts a host that is in no cluster.
func (c *realCluster) addHost() *lab.Host {
	h, err := c.AddHost()
	must(err)
	c.startHost(h)
	return h
}

func (c *realCluster) close() {
	c.stop()
	c.watcher.Wait()
	for _, proxy := range c.proxies {
		proxy.Close()
	}
	must(c.Close())
}

// host returns a host by its name, or production's manager for "".
func (c *realCluster) host(node string) *lab.Host {
	node = cmp.Or(node, (*c.site.Load())[0].Name)
	return c.Hosts[slices.IndexFunc(c.Hosts, func(h *lab.Host) bool { return h.Name == node })]
}

var caPin = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

func (c *realCluster) gitswarm(in invocation) result {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := c.host(in.node).Command(ctx, append([]string{"env", "--chdir", cmp.Or(in.dir, "/"), c.Bin}, in.args...)...)
	if in.token != "" {
		pin := caPin.FindString(c.gitswarm(invocation{args: []string{"cluster", "inspect"}}).stdout)
		cmd.Env = append(cmd.Env, "GITSWARM_HOST=https://127.0.0.1:2380", "GITSWARM_TOKEN="+in.token, "GITSWARM_CA_PIN="+pin)
	}
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(in.stdin), &stdout, &stderr
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		must(err)
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func (c *realCluster) dial(ctx context.Context) (net.Conn, error) {
	return socketOf((*c.site.Load())[0])(ctx)
}

func socketOf(h *lab.Host) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.Socket())
	}
}

// serveForge serves a world's repository and its commit statuses to the hosts.
func (c *realCluster) serveForge(w *world) (stop func()) {
	git, err := exec.LookPath("git")
	must(err)
	f := newForge(c.containers)
	f.Handle(forgePath+"/", &cgi.Handler{
		Path: git, Args: []string{"-c", "uploadpack.allowAnySHA1InWant=true", "http-backend"}, Root: filepath.Dir(forgePath),
		Env: []string{"GIT_PROJECT_ROOT=" + w.dir, "GIT_HTTP_EXPORT_ALL=1"},
	})
	server := httptest.NewServer(f)
	address, stopForwarding, err := c.Forward(server.Listener.Addr().String())
	must(err)
	w.useForge(f, address)
	return func() { stopForwarding(); server.Close() }
}

func (c *realCluster) leader() string {
	if c.managers == 1 {
		return c.host("").Name
	}
	var leader *lab.Host
	must(lab.Poll(context.Background(), time.Minute, "the managers elect a leader", func() bool {
		leader = c.Leader(context.Background())
		return leader != nil
	}))
	return leader.Name
}

func (c *realCluster) request(node, domain, password string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+c.host(node).Address, nil)
	must(err)
	if request.Host = domain; password != "" {
		request.SetBasicAuth("preview", password)
	}
	response, err := c.Client().Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	return strings.TrimSpace(string(body)), err
}

func (c *realCluster) registry() string { return c.Registry }

// mainScript is the program of all images. The simulation imitates it in simulatedNode.behave.
// A web server or quorum member takes a second before it serves, and the test sees it only from then on.
const mainScript = `[ -z "$WEB" ] || /busybox usleep 1000000
[ "$VERSION" != bad ] && [ "$MODE" != crash ] && [ ! -e /flags/outage ] || exit
[ -z "$QUORUM" ] || /busybox usleep 1000000
[ -z "$WEB" ] || { echo "$SERVICE" >/tmp/index.html && /busybox httpd -p 8000 -h /tmp; } || exit
/busybox httpd -p 80 -h /tmp # an override file may publish it
: >/tmp/up && exec /busybox sleep 1d`

func imageConfig(image, version string) lab.ImageConfig {
	config := lab.ImageConfig{Cmd: []string{"/busybox", "sh", "-c", mainScript}, Env: []string{"VERSION=" + version}}
	if image != "app" {
		config.Volumes = map[string]struct{}{"/data": {}}
	}
	return config
}

func (c *realCluster) push(image, tag, version string) {
	must(c.PushProgram("/bin/busybox", image+":"+tag, imageConfig(image, version)))
}

func (c *realCluster) hostDirs() (dirs []string) {
	for _, h := range *c.site.Load() {
		dirs = append(dirs, h.Dir+hostDir)
	}
	return dirs
}

func (c *realCluster) dataDir(node string) string { return filepath.Join(c.host(node).Dir, "data") }

// noteWrite does nothing, because the kernel tells the daemon.
func (*realCluster) noteWrite(string) {}

func (c *realCluster) restartDaemon(node string, pause time.Duration) {
	c.host(node).Stop()
	time.Sleep(pause)
	must(c.host(node).StartDaemon(context.Background()))
}

func (c *realCluster) powerOff(node string) { must(c.host(node).Crash()) }

func (c *realCluster) powerOn(node string) {
	must(c.host(node).Boot())
	c.startHost(c.host(node))
}

// probes caches the output of commands that tell what the binary under test has.
var probes sync.Map

func (c *realCluster) probe(key string, args ...string) result {
	once, _ := probes.LoadOrStore(key, sync.OnceValue(func() result { return c.gitswarm(invocation{args: args}) }))
	return once.(func() result)()
}

func (c *realCluster) hasCommand(args []string) bool {
	name, operands := splitCommand(args)
	help := c.probe(name, append(strings.Fields(name), "--help")...).stdout
	unknownFlag := func(word string) bool { return strings.HasPrefix(word, "--") && !strings.Contains(help, word) }
	return strings.Contains(help, "Usage:\n  gitswarm "+name) && !slices.ContainsFunc(operands, unknownFlag)
}

func (c *realCluster) hasFeature(name string) bool {
	switch name {
	case "build":
		_, err := os.Stat(c.Bin + "-builder")
		return err == nil
	case "500": // mainScript serves only a static file
		return false
	case "seeds": // the images have no masks or migrations
		return false
	case "source", "directory":
		return strings.Contains(c.probe("up", "up", "--help").stdout, "--env-file")
	case "volume was":
		return c.accepts(name, `{services: {db: {image: db, volumes: ["new:/data"]}}, volumes: {new: {x-gitswarm: {was: old}}}}`)
	case "quorum":
		return c.accepts(name, `{services: {db: {image: db, deploy: {replicas: 3}, x-gitswarm: {quorum: true}}}}`)
	}
	return true
}

// accepts reports whether the binary knows the x-gitswarm keys of a Compose file.
func (c *realCluster) accepts(feature, file string) bool {
	dir := filepath.Join(c.Hosts[0].Dir, "probe")
	writeFile(dir+"/compose.yaml", file)
	r := c.probe(feature, "validate", dir)
	return r.exit == 0 && !strings.Contains(r.text(), "x-gitswarm")
}

func (c *realCluster) containers() []container {
	running := containersOn(*c.site.Load())
	c.recordStarts(running)
	return running
}

// containersOn asks the kernel for the main processes of the hosts' containers.
func containersOn(hosts []*lab.Host) (running []container) {
	for _, h := range hosts {
		v1, _ := filepath.Glob(h.GroupsOf("pids") + "/*/cgroup.procs")
		v2, _ := filepath.Glob(h.GroupsOf("") + "/*/cgroup.procs")
		for _, group := range append(v1, v2...) {
			pids, _ := os.ReadFile(group)
			for pid := range strings.FieldsSeq(string(pids)) {
				if k, ok := readProcess("/proc/" + pid); ok {
					k.id, k.node = filepath.Base(filepath.Dir(group))+"-"+pid, h.Name
					running = append(running, k)
				}
			}
		}
	}
	// The scan is not atomic. Only processes that outlasted the whole scan ran at the same moment.
	return slices.DeleteFunc(running, func(k container) bool { return !k.isRunning() })
}

// isRunning reports whether a container of the real tier still has its main process.
func (c container) isRunning() bool { return isMain("/proc/" + c.id[strings.LastIndex(c.id, "-")+1:]) }

func isMain(proc string) bool {
	command, _ := os.ReadFile(proc + "/cmdline")
	return bytes.HasPrefix(command, []byte("/busybox\x00sleep\x00"))
}

func readProcess(proc string) (c container, ok bool) {
	if !isMain(proc) {
		return c, false
	}
	read := func(name string) string { text, _ := os.ReadFile(proc + name); return string(text) }
	c.env, c.secret = parseEnv(strings.Split(read("/environ"), "\x00")), read("/root/run/secrets/api_key")
	c.takeSlot()
	if level := read("/root/files/.level"); level != "" {
		c.env["LEVEL"] = level
	}
	_, capabilities, _ := strings.Cut(read("/status"), "CapEff:\t")
	capabilities, _, _ = strings.Cut(capabilities, "\n")
	mask, _ := strconv.ParseUint(capabilities, 16, 64)
	c.privileged = mask&(1<<21) != 0 // CAP_SYS_ADMIN
	for line := range strings.Lines(read("/mountinfo")) {
		if fields := strings.Fields(line); fields[4] == "/data" {
			c.mount(fields[3], proc+"/root/data")
		}
	}
	if c.env["SOURCE_DIR"] != "" {
		c.source = proc + "/root/src"
	}
	return c, c.service() != ""
}
