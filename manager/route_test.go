package manager

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/compose/composetest"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/internal/testutil/ramdisk"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestMain lets this program be the child that loads compose files.
func TestMain(m *testing.M) {
	composetest.LoadIfAsked()
	ramdisk.UseForTempFiles()
	if err := flag.Set("test.parallel", sitesAtOnce); err != nil { // the command line may say otherwise
		panic(err)
	}
	os.Exit(m.Run())
}

// sitesAtOnce is how many tests run side by side, whatever the number of processors:
// most of their time passes while a rollout watches its new tasks.
const sitesAtOnce = "16"

// waitTimeout ends a wait for something that never happens. All sites share the CPU, and a leader
// may back off for a minute.
const waitTimeout = 3 * time.Minute

// A site is a whole manager in this process: a real log, real blobs, a real
// repository and a real registry. Only the nodes' agents are played.
type site struct {
	*testing.T
	config   Config
	manager  *Manager
	stop     func()
	kill     func()            // ends the leader, and waits for nothing
	client   http.RoundTripper // to forges
	repo     string
	registry string
	source   swarm.SourceID
	monitor  controller.Monitor

	agentMu  sync.Mutex        // held while the agent reads the state; guards the fields below
	crashing swarm.Digest      // tasks with this spec fail as soon as they run
	observe  func(*store.View) // optional; sees each state that the agent acts on

	fails func(*store.View, swarm.Task) bool // optional: the task exits instead of becoming healthy

	unpullable swarm.Digest // tasks with this spec cannot be prepared
	offline    swarm.NodeID // reports nothing
}

func newSite(t *testing.T) *site {
	t.Parallel()
	privileges.Require(t, privileges.Programs("git"))
	dir := t.TempDir()
	keyring, err := seal.Create(filepath.Join(dir, "keys"))
	must(t, err)
	kept, err := blobs.Open(filepath.Join(dir, "blobs"), keyring)
	must(t, err)
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, "raft"), Node: "n1", Keyring: keyring})
	must(t, err)
	t.Cleanup(func() { state.Close() })
	images := httptest.NewServer(ggcr.New(ggcr.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(images.Close)
	client, err := registry.New(registry.Config{Known: RegistryAccess(state, kept)})
	must(t, err)

	s := &site{T: t, repo: filepath.Join(dir, "repo"), registry: strings.TrimPrefix(images.URL, "http://")}
	transport := new(http.Transport) // closing any httptest.Server closes connections of the default one
	t.Cleanup(transport.CloseIdleConnections)
	s.client = transport
	s.config = Config{
		Node: "n1", Store: state, Blobs: kept, Registry: client, Syncer: gitsync.New(gitsync.Config{Dir: filepath.Join(dir, "git")}),
		Limits: inProcessLimits(),
	}
	s.git(dir, "init", "-q", "-b", "main", s.repo)
	s.lead()
	t.Cleanup(func() { s.stop() })
	s.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Role: "manager", Description: swarm.NodeDescription{
		Hostname: "one", OS: "linux", Arch: "amd64", Resources: swarm.Resources{NanoCPUs: 4e9, Memory: 8 << 30},
	}}})
	var agent sync.WaitGroup
	agent.Go(func() { s.playAgent(t.Context(), state) })
	t.Cleanup(agent.Wait)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lead begins a term, after ending the one before: a daemon that starts again.
func (s *site) lead() {
	s.Helper()
	if s.stop != nil {
		s.stop()
	}
	m, err := New(s.config)
	must(s.T, err)
	ctx, cancel := context.WithCancel(s.monitor.Observe(context.Background()))
	s.kill = cancel
	ended := make(chan error, 1)
	first := s.manager == nil
	if s.manager = m; first {
		go func() { m.Run(ctx); ended <- nil }()
	} else { // the store tells of its leader once
		go func() { ended <- m.lead(ctx) }()
	}
	s.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; ofTerm(err) {
			s.Error(err)
		}
	})
	s.until("a leader", func(v *store.View) bool { return v.ClusterID() != "" })
}

func (s *site) propose(c store.Command) {
	s.Helper()
	c.At = time.Now()
	_, err := s.config.Store.Propose(s.Context(), c)
	must(s.T, err)
}

// playAgent says of each task that it has become what it was asked to be.
func (s *site) playAgent(ctx context.Context, state *store.Store) {
	touched := state.Subscribe()
	defer touched.Close()
	for {
		_, changed := touched.Take()
		if report := s.agentReport(state); len(report.Tasks) > 0 {
			_, _ = state.Propose(ctx, store.Command{At: time.Now(), ReportStatus: &report}) // the test may be over
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (s *site) agentReport(state *store.Store) (report store.ReportStatus) {
	s.agentMu.Lock()
	defer s.agentMu.Unlock()
	view := state.View()
	if s.observe != nil {
		s.observe(view)
	}
	for _, task := range view.AllTasks() {
		if task.Node == s.offline {
			continue
		}
		status := swarm.TaskStatus{State: obedient(task)}
		status.Drained = status.State == swarm.TaskHealthy && task.Desired == swarm.DesiredDrain
		if task.Reload != nil {
			status.Reloads = task.Reload.Number
		}
		crashes := s.crashing != "" && task.Spec == s.crashing || s.fails != nil && s.fails(view, task)
		if crashes && status.State == swarm.TaskHealthy {
			status = swarm.TaskStatus{State: swarm.TaskFailed, Exit: new(1), Cause: swarm.CauseContent}
		}
		if s.unpullable != "" && task.Spec == s.unpullable {
			status = swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Message: "pull failed"}
		}
		if task.Node != "" && task.Status.State.Live() && (status.State != task.Status.State || status.Reloads != task.Status.Reloads) {
			report.Tasks = append(report.Tasks, store.TaskReport{Task: task.ID, Status: status})
		}
	}
	return report
}

// withAgentPaused calls do. Meanwhile no new task starts, so no rollout that do begins can end.
func (s *site) withAgentPaused(do func()) {
	s.agentMu.Lock()
	defer s.agentMu.Unlock()
	do()
}

func obedient(task swarm.Task) swarm.TaskState {
	switch {
	case task.Desired >= swarm.DesiredStop:
		return swarm.TaskStopped
	case task.Desired >= swarm.DesiredRun:
		return swarm.TaskHealthy
	}
	return swarm.TaskPrepared
}

// push commits files, an empty one meaning that its folder goes.
func (s *site) push(files map[string]string) {
	s.Helper()
	for path, text := range files {
		path = filepath.Join(s.repo, path)
		if text == "" {
			must(s.T, os.RemoveAll(filepath.Dir(path)))
			continue
		}
		must(s.T, os.MkdirAll(filepath.Dir(path), 0o755))
		must(s.T, os.WriteFile(path, []byte(strings.ReplaceAll(text, "REGISTRY", s.registry)), 0o600))
	}
	s.git(s.repo, "add", "-A")
	s.git(s.repo, "-c", "user.name=Ana", "-c", "user.email=ana@example.org", "commit", "-qm", "a change")
	if s.source == "" {
		s.source = s.watch()
	}
}

func (s *site) watch() swarm.SourceID {
	s.Helper()
	id, err := s.manager.AddSource(s.Context(), control.NewSource{URL: s.repo, Branch: "main", Approved: true}, "ana")
	must(s.T, err)
	return id
}

func (s *site) git(dir string, args ...string) {
	s.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	config, err := filepath.Abs("../gitsync/testdata/gitconfig")
	must(s.T, err)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+config)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("git %v: %v: %s", args, err, out)
	}
}

func (s *site) image(tag string, exposes ...string) {
	s.Helper()
	config := v1.Config{ExposedPorts: map[string]struct{}{}}
	for _, port := range exposes {
		config.ExposedPorts[port] = struct{}{}
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64", Author: tag, Config: config})
	must(s.T, err)
	ref, err := name.ParseReference(s.registry + "/web:" + tag)
	must(s.T, err)
	must(s.T, remote.Write(ref, image))
}

// until waits for the state that a claim is about.
func (s *site) until(claim string, holds func(*store.View) bool) {
	s.Helper()
	deadline := time.Now().Add(waitTimeout)
	for !holds(s.config.Store.View()) {
		if time.Now().After(deadline) {
			view := s.config.Store.View()
			for _, record := range view.Stacks() {
				s.Logf("%s: %+v problem %+v", record.Name, record.Rollout, record.Problem)
			}
			s.Fatalf("never came: %s", claim)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// healthy waits until a stack runs what the newest commit says of it, and
// returns its content's digest.
func (s *site) healthy(name swarm.StackName) swarm.StackRecord {
	s.Helper()
	var record swarm.StackRecord
	s.until(string(name)+" is healthy", func(v *store.View) bool {
		record, _ = v.Stack(name)
		return record.Problem == nil && record.Rollout.Phase == swarm.PhaseHealthy && record.Healthy == record.Accepted && record.Accepted == record.Head
	})
	return record
}

func (s *site) synced() {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), waitTimeout)
	defer cancel()
	must(s.T, s.manager.SyncSource(ctx, s.source))
}

func web(image, more string) string {
	return "services:\n  web:\n    image: REGISTRY/web:" + image + "\n    deploy: {update_config: {monitor: 0s}}\n" + more
}

func TestACommitGoesTheWholeWayToTasks(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    ports: [\"8080:80\"]\n"), "blog/compose.yaml": web("1", "")})
	shop := s.healthy("shop")
	s.healthy("blog")

	tasks := s.config.Store.View().Tasks("shop")
	if len(tasks) != 1 || tasks[0].Node != "n1" || len(tasks[0].Addresses) != 1 || tasks[0].Revision != shop.Head.Revision {
		t.Errorf("shop has the tasks %+v, want one on n1 with an address", tasks)
	}
	if endpoint, _ := s.config.Store.View().Endpoint("shop/web"); len(endpoint.Ports) != 1 || endpoint.Ports[0].Published != 8080 || len(endpoint.VIPs) != 1 {
		t.Errorf("shop/web has the endpoint %+v, want port 8080 and a virtual address", endpoint)
	}
}

func TestAStackThatWaitsForItsImageGoesOnWhateverIsAnsweredMeanwhile(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("later", ""), "blog/compose.yaml": web("1", "")})
	s.until("shop waits", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemWaiting
	})
	s.push(map[string]string{"blog/compose.yaml": web("1", "    hostname: blog\n")})
	s.healthy("blog")
	s.synced() // an answer without news
	version := s.record("shop").Version
	for range 4 { // two retries can be queued, so the fourth call returns after the first retry has ended
		must(t, s.manager.watches.Retry(t.Context(), s.source))
	}
	if now := s.record("shop").Version; now != version {
		t.Errorf("trying again was written down: version %d became %d", version, now)
	}
	s.image("later")
	s.healthy("shop")
}

func (s *site) record(name swarm.StackName) swarm.StackRecord {
	record, _ := s.config.Store.View().Stack(name)
	return record
}

func TestAChangeOfAnyFileThatAStackReadsIsSeenAfterARestart(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    env_file: ../common/web.env\n"), "common/web.env": "A=1\n"})
	before := s.healthy("shop")
	s.lead()
	s.synced()
	s.push(map[string]string{"common/web.env": "A=2\n"})
	s.until("shop has the new content", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Accepted.Content != before.Accepted.Content
	})
}

func TestASecondSourceLeavesTheStacksOfTheFirstAlone(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	first, before := s.source, s.healthy("shop")
	s.repo += "-2"
	s.git(filepath.Dir(s.repo), "init", "-q", "-b", "main", s.repo)
	s.source = ""
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: other\n"), "blog/compose.yaml": web("1", "")})
	s.healthy("blog")
	s.until("the second source says why", func(v *store.View) bool {
		source, _ := v.Source(s.source)
		return strings.Contains(source.Status.Problem, `stack "shop" already belongs to source `+string(first))
	})
	if now := s.record("shop"); now.Version != before.Version || now.Source != first {
		t.Errorf("shop's record became %+v", now)
	}
	s.synced()
	if source, _ := s.config.Store.View().Source(s.source); source.Status.Problem == "" {
		t.Error("an answer without news took the problem away")
	}

	must(t, s.manager.RemoveSource(t.Context(), first, "ana"))
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: another\n")})
	s.until("the second source takes shop over", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Source == s.source && record.Problem == nil
	})
}

func TestARemovedSourceLeavesNothingThatWaits(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	before := s.healthy("shop")
	s.push(map[string]string{"shop/compose.yaml": web("missing", ""), "blog/compose.yaml": web("missing", "")})
	s.until("both wait for an image", func(v *store.View) bool {
		shop, _ := v.Stack("shop")
		blog, _ := v.Stack("blog")
		return shop.Problem != nil && blog.Problem != nil
	})

	s.propose(store.Command{RemoveSource: &s.source}) // and the manager that was asked has ended
	must(t, s.manager.RemoveSource(t.Context(), s.source, "ana"))
	if err := s.manager.RemoveSource(t.Context(), s.source, "ana"); err == nil {
		t.Error("a source that is gone was removed again")
	}
	s.until("the stack that never ran is gone", func(v *store.View) bool {
		_, there := v.Stack("blog")
		return !there
	})
	if now := s.record("shop"); now.Problem != nil || now.Removing || now.Accepted != before.Accepted || now.Rollout.ID != before.Rollout.ID {
		t.Errorf("the stack that runs became %+v", now)
	}
}

func TestARenameThatWaitsRemovesNothing(t *testing.T) {
	s := newSite(t)
	s.image("1")
	files := map[string]string{"shop/compose.yaml": web("1", "")}
	for i := range 9 { // so that one of them may go unasked
		files[fmt.Sprintf("s%d/compose.yaml", i)] = web("1", "")
	}
	s.push(files)
	s.healthy("shop")
	task := s.config.Store.View().Tasks("shop")[0].ID

	s.push(map[string]string{"shop/compose.yaml": "", "store/compose.yaml": "x-gitswarm: {was: shop}\n" + web("later", "")})
	s.until("store waits", func(v *store.View) bool { record, _ := v.Stack("store"); return record.Problem != nil })
	s.push(map[string]string{"s1/compose.yaml": web("1", "    hostname: s1\n")})
	s.synced()
	if shop := s.record("shop"); shop.Removing || shop.Name == "" {
		t.Fatal("shop is removed while its new name waits")
	}
	s.image("later")
	s.until("store has taken over", func(v *store.View) bool {
		tasks := v.Tasks("store")
		_, shop := v.Stack("shop")
		return !shop && slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.ID == task })
	})
	s.healthy("store")
}

func TestContentThatCannotBeAllocatedTouchesNothingAndStopsNothing(t *testing.T) {
	s := newSite(t)
	s.image("1")
	network := "networks: {default: {ipam: {config: [{subnet: %s}]}}}\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", "    ports: [\"8080:80\"]\n"+fmt.Sprintf(network, "10.66.0.0/24"))})
	s.healthy("shop")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    ports: [\"8081:80\"]\n"+fmt.Sprintf(network, "10.77.0.0/24"))})
	s.until("shop waits and says why", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Rollout.Phase == swarm.PhaseWaiting && strings.Contains(record.Rollout.Why, "cannot change its subnet from 10.66.0.0/24 to 10.77.0.0/24")
	})

	exit := 1
	died := s.config.Store.View().Tasks("shop")[0].ID
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: died, Status: swarm.TaskStatus{State: swarm.TaskFailed, Exit: &exit, Cause: swarm.CauseContent}}}}})
	s.until("a task that died meanwhile has a successor", func(v *store.View) bool {
		return slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool { return t.ID != died && t.Status.State == swarm.TaskHealthy })
	})
	if endpoint, _ := s.config.Store.View().Endpoint("shop/web"); endpoint.Ports[0].Published != 8080 {
		t.Errorf("port %d is published while the content that asks for it waits", endpoint.Ports[0].Published)
	}
}

func TestAGrantThatIsTakenBackIsHeededByTheNextLeader(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.config.Grants = []swarm.Grant{{Stack: "shop", Rule: "privileged"}}
	s.lead()
	s.push(map[string]string{"shop/compose.yaml": web("1", "    privileged: true\n")})
	s.healthy("shop")
	s.config.Grants = nil
	s.lead()
	s.until("shop is refused", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && record.Problem.Kind == swarm.ProblemPolicy
	})
	s.config.Grants = []swarm.Grant{{Stack: "shop", Rule: "privileged"}}
	s.lead()
	s.healthy("shop")
}

// inProcessLimits loads Compose files without the sandbox, whose start costs more than most of these tests.
// The tests of gitsync/compose and the end-to-end tests use the sandbox.
func inProcessLimits() compose.Limits {
	limits := compose.Limits{Wall: waitTimeout}
	testhook.LoadInProcess.(func(*compose.Limits))(&limits)
	return limits
}
