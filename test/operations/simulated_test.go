package operations

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/cli/policy"
	"github.com/gitswarm/gitswarm/internal/cli/release"
	"github.com/gitswarm/gitswarm/internal/cli/root"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/api/unixsocket"
	clustersettings "github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestSimulated runs sequences in virtual time, with the real CLI, manager and agents.
func TestSimulated(t *testing.T) {
	if *seedsFlag > batchSize && *scriptFlag == "" {
		exploreInBatches(t)
		return
	}
	explore(t, simulate, 4, false)
}

// TestFixedFaultsStayFixed replays scripts that once failed, or that fail with a planted fault.
func TestFixedFaultsStayFixed(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txt")
	planted, _ := filepath.Glob("testdata/planted/*.txt")
	for _, path := range append(paths, planted...) {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			w := replay(t, simulate, readScript(path))
			total.add(w.checks, w.counts)
			if len(w.findings) > 0 {
				t.Errorf("%s\n%s", w.findings[0].text, &w.log)
			}
		})
	}
}

func simulate(t *testing.T, header string, play func(*world)) {
	dir, err := os.MkdirTemp("/dev/shm", "gitswarm-operations-") // fsync is free there
	if err != nil {
		dir, err = os.MkdirTemp("", "gitswarm-operations-")
	}
	must(err)
	defer os.RemoveAll(dir)
	var current atomic.Pointer[world]
	defer time.AfterFunc(10*time.Minute, func() { panic("the simulation hangs in:\n" + strings.Join(current.Load().script, "\n")) }).Stop()
	synctest.Test(t, func(*testing.T) {
		c := newSimulatedCluster(dir, header)
		defer c.close()
		current.Store(newWorld(c, dir, header, pace{poll: 500 * time.Millisecond, calm: time.Second, degraded: 8 * time.Second, busy: 30 * time.Second}))
		w := current.Load()
		defer w.close()
		if hasForge(header) {
			w.useForge(c.forge, "forge.test")
		}
		play(w)
	})
}

// isolateCLI keeps the CLI and git away from the configuration of the user who runs the test.
func isolateCLI(home string) {
	key, err := age.GenerateX25519Identity()
	must(err)
	for name, value := range map[string]string{
		"XDG_CONFIG_HOME": home, "SOPS_AGE_KEY": key.String(), "GITSWARM_HOST": "", "GITSWARM_CONTEXT": "", "GITSWARM_TOKEN": "",
		"GIT_CONFIG_GLOBAL": os.DevNull, "GIT_CONFIG_SYSTEM": os.DevNull, "GIT_AUTHOR_NAME": "Example", "GIT_COMMITTER_NAME": "Example",
		"GIT_AUTHOR_EMAIL": "example@example.org", "GIT_COMMITTER_EMAIL": "example@example.org",
	} {
		must(os.Setenv(name, value))
	}
}

// simulatedCluster has its connections in memory, and its containers are records.
type simulatedCluster struct {
	eventLog
	*images
	dir      string
	clock    clockLog
	forge    *forge
	s3       *simulatedS3
	managers []string // their addresses
	founding swarm.Cluster
	encrypts bool // its nodes have WireGuard keys, which they never rotate
	nodes    []*simulatedNode
	readyAt  sync.Map // time.Time by container, until it is told to stop

	switchDelay atomic.Int64 // time.Duration; see slowSwitch
}

func newSimulatedCluster(dir, header string) *simulatedCluster {
	c := &simulatedCluster{dir: dir, images: newImages(), s3: newSimulatedS3(), encrypts: hasEnvironments(header)}
	c.forge = newForge(c.containers)
	pushImages(c)
	names, _ := parseHeader(header)
	for _, name := range names {
		c.nodes = append(c.nodes, newSimulatedNode(c, name))
	}
	var err error
	managers := c.nodes[:managersOf(header)]
	for _, n := range managers {
		n.keyring, err = seal.Create(filepath.Join(n.dir, "keys"))
		must(err)
		must(n.keyring.SetCluster(managers[0].keyring.ClusterKey()))
		c.managers = append(c.managers, n.name+managerPort)
	}
	settings := swarm.ClusterSettings{Heartbeat: 2 * time.Second, RollbackOnErrors: true}
	c.founding, err = clustersettings.Bootstrap("", settings, managers[0].keyring.ClusterKey(), time.Now())
	must(err)
	for _, n := range managers {
		n.startManager()
	}
	if len(managers) > 1 {
		c.admitManagers(managers)
	}
	for _, n := range c.nodes {
		n.start()
	}
	time.Sleep(5 * time.Second) // for the election and the agents' sessions
	return c
}

func logger(who string) *slog.Logger {
	if !*logsFlag {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stdout, nil)).With("who", who)
}

func (c *simulatedCluster) close() {
	for _, n := range c.nodes {
		n.stop()
	}
	for _, n := range c.nodes {
		n.stopManager()
	}
	c.s3.close()
	time.Sleep(time.Hour) // a bubble must outlast the timeouts that its goroutines still wait for
}

// gitswarm runs the commands of cmd/gitswarm that need no daemon on this machine.
func (c *simulatedCluster) gitswarm(in invocation) result {
	var stdout, stderr lockedBuffer
	app := &cli.App{Stdin: strings.NewReader(in.stdin), Stdout: &stdout, Stderr: &stderr, Dial: c.dial}
	if in.token != "" {
		remote := agenttest.NewPipe()
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Authorization", "Bearer "+in.token)
			c.leadingManager().users.ServeHTTP(w, r)
		})}
		go server.Serve(remote)
		defer server.Close()
		app.Dial = remote.Dial
	}
	cmd := root.Command(app)
	defer dismantle(cmd)
	cmd.AddCommand(release.Command(app), policy.Command(app))
	release.ExtendPromote(app, cmd)
	environment.AddFlags(app, cmd)
	cmd.SetArgs(in.args)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	exit := root.ExitCode(ctx, app, cmd.ExecuteContext(ctx))
	return result{stdout.String(), stderr.String(), exit}
}

// dismantle frees a command tree. Cobra keeps each flag that has a completion in a global map, and with it the tree.
func dismantle(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		dismantle(child)
	}
	*cmd = cobra.Command{}
}

type lockedBuffer struct {
	mu sync.Mutex
	strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Builder.Write(p)
}

// hasCommand leaves out what needs a daemon's own state or certificates.
func (c *simulatedCluster) hasCommand(args []string) bool {
	name, _ := splitCommand(args)
	return !slices.Contains([]string{"", "up", "down", "leave", "doctor", "cluster rotate-ca"}, name)
}

func (c *simulatedCluster) hasFeature(string) bool { return true }

func (c *simulatedCluster) containers() (running []container) {
	c.clock.note()
	for _, n := range c.nodes {
		running = append(running, n.containers()...)
	}
	return running
}

// serving lists the containers that are ready and have not been told to stop.
func (c *simulatedCluster) serving() []container {
	return slices.DeleteFunc(c.containers(), func(k container) bool {
		ready, exists := c.readyAt.Load(k.id)
		return !exists || time.Now().Before(ready.(time.Time))
	})
}

func (c *simulatedCluster) hostDirs() (dirs []string) {
	for _, n := range c.nodes {
		dirs = append(dirs, n.dir+hostDir)
	}
	return dirs
}

func (c *simulatedCluster) dataDir(node string) string { return c.node(node).dir }

func (c *simulatedCluster) noteWrite(node string) { c.node(node).NoteWrite() }

func (c *simulatedCluster) node(name string) *simulatedNode {
	var i int
	fmt.Sscanf(name, "n%d", &i)
	return c.nodes[i-1]
}

func (c *simulatedCluster) restartDaemon(name string, pause time.Duration) {
	n := c.node(name)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	nodeagent.AnnounceRestart(ctx, n.agent)
	n.stop()
	n.stopManager()
	time.Sleep(pause)
	n.startManager()
	n.start()
}

func (c *simulatedCluster) powerOff(name string) { c.node(name).powerOff() }
func (c *simulatedCluster) powerOn(name string)  { c.node(name).powerOn() }

// asThisUser names the callers of a simulated socket, which has no credentials.
func asThisUser(ctx context.Context) context.Context {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	must(err)
	defer syscall.Close(pair[1])
	file := os.NewFile(uintptr(pair[0]), "socket")
	defer file.Close()
	conn, err := net.FileConn(file)
	must(err)
	defer conn.Close()
	return unixsocket.WithPeer(ctx, conn)
}
