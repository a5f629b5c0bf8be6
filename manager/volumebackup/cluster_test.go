package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errInjected = errors.New("injected failure")

// agents is an in-memory implementation of Nodes, with one volume on each node. Operations are named
// after their command ("dump", "load"), their BackupTask, or "pack" and "unpack".
type agents struct {
	mu      sync.Mutex
	data    map[string]string // "n1" is the volume on n1; "n1/ID" is a backup or set-aside data
	faults  map[string]error
	blocked map[string]chan struct{}
	calls   []string // "operation target"
	space   sync.Map // int64 bytes that a node can store, by NodeID; unlimited by default
}

// enter records an operation, waits while it is blocked and returns its injected error.
func (a *agents) enter(ctx context.Context, op string, target any) error {
	a.mu.Lock()
	a.calls = append(a.calls, fmt.Sprint(op, " ", target))
	blocked, err := a.blocked[op], a.faults[op]
	a.mu.Unlock()
	if blocked != nil {
		select {
		case <-blocked:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return err
}

// fail makes op return err. A nil err clears the fault.
func (a *agents) fail(op string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.faults[op] = err
}

func (a *agents) fault(op string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.faults[op]
}

// block suspends op until release is called.
func (a *agents) block(op string) (release func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	blocked := make(chan struct{})
	a.blocked[op] = blocked
	return func() { close(blocked); synctest.Wait() }
}

// targetsOf returns the tasks or nodes on which op was called.
func (a *agents) targetsOf(op string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var targets []string
	for _, call := range a.calls {
		if target, ok := strings.CutPrefix(call, op+" "); ok {
			targets = append(targets, target)
		}
	}
	return strings.Join(targets, " ")
}

func (a *agents) get(key string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.data[key]
}

func (a *agents) set(key, value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.data[key] = value
}

func fileKey(node swarm.NodeID, id string) string { return string(node) + "/" + id }

// Command writes its output before it fails, like a dump that is cut short.
func (a *agents) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	_, node, _ := strings.Cut(string(request.Task), "@")
	if input != nil {
		data, err := io.ReadAll(input)
		if err != nil {
			return err
		}
		a.set(node, string(data))
	} else if !request.Whole {
		return errors.New("a dump must request its whole output")
	} else if _, err := io.WriteString(output, a.get(node)); err != nil {
		return err
	}
	return a.enter(ctx, request.Args[0], request.Task)
}

func (a *agents) KeepBackup(ctx context.Context, b swarm.Backup, from io.ReadCloser) (int64, swarm.Digest, error) {
	defer from.Close()
	data, err := io.ReadAll(from)
	if err = errors.Join(err, a.enter(ctx, "keep", b.Node)); err != nil {
		return 0, "", err
	}
	if free, _ := a.BackupSpace(ctx, b.Node); int64(len(data)) > free {
		return 0, "", errors.New("not enough disk space")
	}
	a.set(fileKey(b.Node, b.ID), string(data))
	return int64(len(data)), swarm.Digest("file:" + string(data)), nil
}

func (a *agents) BackupSpace(_ context.Context, node swarm.NodeID) (int64, error) {
	if free, limited := a.space.Load(node); limited {
		return int64(free.(int)), a.fault("measure")
	}
	return 1 << 40, a.fault("measure")
}

func (a *agents) ReadBackup(ctx context.Context, b swarm.Backup, to io.Writer) error {
	if err := a.enter(ctx, "read", b.Node); err != nil {
		return err
	}
	_, err := io.WriteString(to, a.get(fileKey(b.Node, b.ID)))
	return err
}

func (a *agents) PackVolume(ctx context.Context, node swarm.NodeID, _ swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	data := a.get(string(node))
	_, err := io.WriteString(to, data)
	return swarm.Digest("tree:" + data), errors.Join(err, a.enter(ctx, "pack", node))
}

// PackLive and HasFiles keep default backups of files out of the tests that do not use liveAgents.
func (*agents) PackLive(context.Context, swarm.NodeID, swarm.VolumeID, io.Writer) (swarm.Digest, error) {
	return "", errors.ErrUnsupported
}

func (*agents) HasFiles(context.Context, swarm.NodeID, swarm.VolumeID) (bool, error) {
	return false, nil
}

func (a *agents) UnpackVolume(ctx context.Context, node swarm.NodeID, _ swarm.VolumeID, from io.ReadCloser, files swarm.Digest) error {
	defer from.Close()
	if err := a.enter(ctx, "unpack", node); err != nil {
		return err
	}
	data, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	if files != swarm.UploadedFiles && string(files) != "tree:"+string(data) {
		return fmt.Errorf("the archive does not match digest %q", files)
	}
	a.set(string(node), string(data))
	return nil
}

func (a *agents) ServeBackup(ctx context.Context, node swarm.NodeID, request swarm.BackupRequest) error {
	if err := a.enter(ctx, string(request.Task), node); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	volume, file := string(node), fileKey(node, request.ID)
	data, exists := a.data[file]
	switch {
	case request.Task == swarm.SetAside && !exists:
		a.data[file], a.data[volume] = a.data[volume], ""
	case request.Task == swarm.PutBack && exists:
		a.data[volume] = data
		delete(a.data, file)
	case request.Task == swarm.RemoveBackup, request.Task == swarm.ForgetAside:
		delete(a.data, file)
	}
	return nil
}

// cluster runs a Controller on a real store, in virtual time. Service shop/db has a healthy task on
// node n1, where its volume shop/data holds "rows". Node n2 is empty.
//
// Besides the operations of agents, these can fail: "contents", and the proposals "put backup",
// "end backup", "drop backup", "put restore", "drop restore", "drop volumes" and "decide".
type cluster struct {
	*testing.T
	*Controller
	*agents
	stepDown func()
	stacks   sync.Map // *swarm.Stack by digest
	logged   sync.Map // log lines
	tasks    int
	skipped  *atomic.Int64 // nanoseconds added to the wall clock
}

// dumps returns a policy whose only scheduled backup in a test is the first one.
func dumps() swarm.BackupPolicy {
	return swarm.BackupPolicy{Volume: "data", Command: []string{"dump"}, Restore: []string{"load"}, Schedule: "@yearly"}
}

func archives() swarm.BackupPolicy { return swarm.BackupPolicy{Volume: "data"} }

func withSchedule(policy swarm.BackupPolicy, schedule string, keep int) swarm.BackupPolicy {
	policy.Schedule, policy.Keep = schedule, keep
	return policy
}

// inCluster runs test in a synctest bubble, whose clock starts at midnight UTC.
func inCluster(t *testing.T, policy swarm.BackupPolicy, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
		if err != nil {
			t.Fatal(err)
		}
		skipped := new(atomic.Int64)
		wall := func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
		state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring, Clock: wall})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { state.Close() })
		c := &cluster{T: t, skipped: skipped, agents: &agents{
			data: map[string]string{"n1": "rows"}, faults: map[string]error{}, blocked: map[string]chan struct{}{},
		}}
		c.Controller = New(Config{Store: state, Nodes: c.agents, Log: slog.New(slog.NewTextHandler(logSink{&c.logged}, nil))})
		c.propose = c.proposeOrFail
		c.setNode("n1", swarm.NodeReady)
		c.setNode("n2", swarm.NodeReady)
		c.deploy("shop", policy)
		c.do(store.Command{PutVolume: &swarm.KeptVolume{ID: "shop/data", Node: "n1"}})
		c.startTask("n1", func(task *swarm.Task) { task.Status.Healthy = state.Now().Add(-time.Hour) })
		c.lead()
		test(c)
	})
}

type logSink struct{ lines *sync.Map }

func (s logSink) Write(line []byte) (int, error) {
	s.lines.Store(string(line), true)
	return len(line), nil
}

func (c *cluster) hasLogged(text string) bool {
	for line := range c.logged.Range {
		if strings.Contains(line.(string), text) {
			return true
		}
	}
	return false
}

func (c *cluster) proposeOrFail(ctx context.Context, cmd store.Command) (uint64, error) {
	for op, matches := range map[string]bool{
		"put backup": cmd.PutBackup != nil, "end backup": cmd.PutBackup != nil && !cmd.PutBackup.Ended.IsZero(),
		"drop backup": cmd.DropBackup != nil, "put restore": cmd.PutRestore != nil, "drop restore": cmd.DropRestore != nil,
		"drop volumes": cmd.DropVolumes != nil, "decide": cmd.Decide != nil,
	} {
		if err := c.fault(op); matches && err != nil {
			return 0, err
		}
	}
	return c.Store.Propose(ctx, cmd)
}

func (c *cluster) loadStack(_ context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	if err := c.fault("contents"); err != nil {
		return nil, err
	}
	value, _ := c.stacks.Load(digest)
	if err, unreadable := value.(error); unreadable {
		return nil, err
	}
	stack, _ := value.(*swarm.Stack)
	return stack, nil
}

// liveTasks implements Users: every task of a stack mounts the stack's volumes.
func liveTasks(view *store.View, node swarm.NodeID, volumes []swarm.VolumeID) []swarm.Task {
	return slices.DeleteFunc(view.Tasks(swarm.ServiceID(volumes[0]).Stack()), func(task swarm.Task) bool {
		return task.Node != node || !task.Status.State.Live()
	})
}

// lead starts a leadership term, which lasts until stepDown is called.
func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(c.Context())
	done := make(chan error)
	go func() { done <- c.Lead(ctx, c.loadStack, liveTasks) }()
	c.stepDown = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			c.Errorf("Lead = %v", err)
		}
	})
	c.Cleanup(c.stepDown)
	synctest.Wait()
}

func (c *cluster) do(cmd store.Command) {
	c.Helper()
	if _, err := c.Store.Propose(c.Context(), cmd); err != nil {
		c.Fatal(err)
	}
}

// advance lets virtual time pass. The extra millisecond keeps the test off the controller's ticks.
func (c *cluster) advance(d time.Duration) {
	time.Sleep(d + time.Millisecond)
	synctest.Wait()
}

// skip moves the cluster's clock forward without simulating the time in between, and then lets the
// controller evaluate its schedules once.
func (c *cluster) skip(d time.Duration) {
	c.Helper()
	c.skipped.Add(int64(d))
	c.do(store.Command{At: c.Store.Now().Add(d), PutGrants: &store.PutGrants{}})
	c.advance(scheduleInterval)
}

func (c *cluster) setNode(id swarm.NodeID, state swarm.NodeState) {
	c.Helper()
	c.do(store.Command{PutNode: &swarm.Node{ID: id, State: state, Description: swarm.NodeDescription{Level: swarm.Level}}})
}

// reportVolume makes n1 report its copy of the volume with stamp, or no copy if stamp is zero.
func (c *cluster) reportVolume(stamp swarm.VolumeStamp) {
	c.Helper()
	report := &swarm.VolumeReport{}
	if stamp.UID != "" {
		report.Copies = []swarm.VolumeCopy{{ID: "shop/data", Stamp: stamp}}
	}
	c.do(store.Command{PutNode: &swarm.Node{ID: "n1", Description: swarm.NodeDescription{Hostname: "alpha", Level: swarm.Level, Volumes: report}}})
}

// deploy accepts a stack whose service db has the given policy, and returns the revision.
func (c *cluster) deploy(name swarm.StackName, policy swarm.BackupPolicy, changes ...func(*swarm.Service)) swarm.Rendered {
	c.Helper()
	db := swarm.Service{Name: "db", Backup: &policy, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: policy.Volume}}}}
	for _, change := range changes {
		change(&db)
	}
	revision := swarm.Rendered{Content: swarm.Digest(fmt.Sprint(name, policy, len(changes)))}
	c.stacks.Store(revision.Content, &swarm.Stack{Services: []swarm.Service{{Name: "web"}, db}})
	c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: name, Head: revision}}}})
	c.decide(name, swarm.Decision{Rollout: &swarm.Rollout{Phase: swarm.PhaseHealthy, Began: c.Store.Now()}})
	return revision
}

func (c *cluster) decide(name swarm.StackName, decision swarm.Decision) {
	c.Helper()
	record, _ := c.Store.View().Stack(name)
	decision.Stack, decision.Version = name, record.Version
	c.do(store.Command{Decide: &store.Decide{Decision: decision}})
}

// startTask creates a task of shop/db that has just become healthy. Its ID is "tN@node".
func (c *cluster) startTask(node swarm.NodeID, changes ...func(*swarm.Task)) {
	c.Helper()
	c.tasks++
	task := swarm.Task{
		ID: swarm.TaskID(fmt.Sprintf("t%d@%s", c.tasks, node)), Service: "shop/db", Slot: 1, Node: node, Desired: swarm.DesiredRun,
		Status: swarm.TaskStatus{State: swarm.TaskHealthy, Healthy: c.Store.Now()},
	}
	for _, change := range changes {
		change(&task)
	}
	c.decide("shop", swarm.Decision{Create: []swarm.Task{task}})
}

// stopTasks removes all tasks, as the reconciler would once they have drained.
func (c *cluster) stopTasks() {
	c.Helper()
	var decision swarm.Decision
	for _, task := range c.Store.View().Tasks("shop") {
		decision.Forget = append(decision.Forget, task.ID)
	}
	c.decide("shop", decision)
}

// draining lists the tasks that were asked to drain, with the reason.
func (c *cluster) draining() string {
	var found []string
	for _, task := range c.Store.View().Tasks("shop") {
		if task.Desired == swarm.DesiredDrain {
			found = append(found, fmt.Sprintf("%s: %s", task.ID, task.Excused))
		}
	}
	return strings.Join(found, ", ")
}

// record returns the record of shop/data on a node.
func (c *cluster) record(node swarm.NodeID) swarm.KeptVolume {
	for _, v := range c.Store.View().VolumesOf("shop") {
		if v.Node == node {
			return v
		}
	}
	return swarm.KeptVolume{}
}

// backUp requests a backup of shop/data and returns its record once nothing more can happen without
// time passing.
func (c *cluster) backUp() swarm.Backup {
	c.Helper()
	if _, err := c.Begin(c.Context(), "shop/data", "ana"); err != nil {
		c.Fatal(err)
	}
	synctest.Wait()
	return c.lastBackup()
}

func (c *cluster) lastBackup() swarm.Backup {
	c.Helper()
	backups := c.Backups()
	if len(backups) == 0 {
		c.Fatal("there are no backups")
	}
	return backups[len(backups)-1]
}

// seed stores a successful backup of shop/data on n2, with the content "backup ID".
func (c *cluster) seed(id string, changes ...func(*swarm.Backup)) {
	c.Helper()
	now, data := c.Store.Now(), "backup "+id
	b := swarm.Backup{Volume: "shop/data", ID: id, Service: "shop/db", From: "n1", Node: "n2", Began: now, Ended: now, Tree: swarm.Digest("tree:" + data)}
	for _, change := range changes {
		change(&b)
	}
	c.set(fileKey(b.Node, id), data)
	c.do(store.Command{PutBackup: &b})
}

func asArchive(b *swarm.Backup) { b.Files = true }

// wantBackups checks the IDs of the recorded backups, and that n2 stores exactly their files.
func (c *cluster) wantBackups(want ...string) {
	c.Helper()
	var recorded, stored []string
	for _, b := range c.Backups() {
		recorded = append(recorded, b.ID)
	}
	c.agents.mu.Lock()
	defer c.agents.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(c.data)) {
		if id, ok := strings.CutPrefix(key, "n2/"); ok {
			stored = append(stored, id)
		}
	}
	if slices.Sort(recorded); !slices.Equal(recorded, want) || !slices.Equal(stored, want) {
		c.Errorf("recorded backups = %v, files = %v; want %v", recorded, stored, want)
	}
}

func (c *cluster) want(what string, got, want any) {
	c.Helper()
	if got != want {
		c.Errorf("%s = %#v, want %#v", what, got, want)
	}
}

func (c *cluster) wantError(err error, text string) {
	c.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.Errorf("got error %v, want one that contains %q", err, text)
	}
}

func (c *cluster) wantFailed(b swarm.Backup, problem string) {
	c.Helper()
	if b.Good() || b.Ended.IsZero() || !strings.Contains(b.Problem, problem) || b.Tree != "" || c.get(fileKey(b.Node, b.ID)) != "" {
		c.Errorf("backup = %+v, want it to have failed with %q and left no file", b, problem)
	}
}
