package operations

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// simulatedNode is the runtime of one agent: fake containers on the real volume store, which keeps
// its volumes in real directories.
type simulatedNode struct {
	volumeStore
	fallback
	*images

	cluster   *simulatedCluster
	name, dir string
	booted    time.Time
	agent     *nodeagent.Agent
	stop      func()
	proxy     simulatedProxy

	poweredOff bool // since its agent last ran

	keyring *seal.Keyring                    // nil for a worker
	manager atomic.Pointer[simulatedManager] // nil unless it runs

	setAside sync.Map // time.Time by volume and ID
	levels   sync.Map // the content of each pulled directory's only file, by swarm.Digest

	mu      sync.Mutex
	created map[swarm.TaskID]container
	leases  map[swarm.TaskID]*time.Timer
	started map[swarm.Replica]container // the last one of each replica
}

// fallback embeds the fake runtime deeply enough that the volume store's methods hide its own.
type fallback struct{ fake }
type fake struct{ *agenttest.Runtime }

func newSimulatedNode(c *simulatedCluster, name string) *simulatedNode {
	n := &simulatedNode{
		cluster: c, images: c.images, name: name, dir: filepath.Join(c.dir, name), booted: time.Now(),
		created: map[swarm.TaskID]container{}, leases: map[swarm.TaskID]*time.Timer{}, started: map[swarm.Replica]container{},
	}
	n.proxy.cluster, n.proxy.failed, n.proxy.waiting = c, make(chan []swarm.ServiceID, 1), make(chan []swarm.StackName, 1)
	n.Runtime = agenttest.NewRuntimeFor(100)
	n.Behave = n.behave
	n.volumeStore = newVolumeStore(n.dir, n.List)
	must(os.MkdirAll(filepath.Join(n.dir, "agent"), 0o700))
	return n
}

func (n *simulatedNode) start() {
	rebooted := n.poweredOff
	n.poweredOff = false
	ctx, cancel := context.WithCancel(context.Background())
	builder := newBuilder(n.build)
	agent := nodeagent.New(nodeagent.Config{
		Node: swarm.NodeID(n.name), Dir: filepath.Join(n.dir, "agent"), Backups: filepath.Join(n.dir, "backups"), Boot: filepath.Join(n.dir, "boot"),
		Runtime: n, Builder: builder, Managers: n.cluster.managers, Upstream: []string{"192.0.2.1"}, Log: logger(n.name),
		Network: &agenttest.Network{OnSet: n.proxy.setNetwork}, Router: asRouter(&n.proxy, (*router.Client).Outcomes),
		Keys: filepath.Join(n.dir, "proxy"), Dial: n.cluster.dialWire, Rebooted: rebooted,
		HTTP:   nodeagent.HTTP{Plain: []netip.AddrPort{netip.AddrPortFrom(netip.IPv4Unspecified(), 80)}},
		Nearby: func(context.Context, string, *wire.Discovered) error { return nil },
		Describe: func() swarm.NodeDescription {
			d := n.describe()
			d.Builder = builder.Status()
			return d
		},
	})
	n.agent = agent
	var running sync.WaitGroup
	running.Go(func() { must(agent.Run(ctx)) })
	n.stop = func() { cancel(); running.Wait() }
}

func (n *simulatedNode) describe() swarm.NodeDescription {
	d := swarm.NodeDescription{
		Hostname: n.name, OS: "linux", Arch: "amd64", Level: store.Level, DataPath: "192.0.2.1" + n.name[1:],
		Resources: swarm.Resources{NanoCPUs: 4e9, Memory: 8 << 30},
	}
	if n.cluster.encrypts {
		d.Keys = []swarm.NodeKey{{Public: base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", n.name))}}
	}
	if n.keyring != nil && len(n.cluster.managers) > 1 {
		d.Address = n.name + managerPort
	}
	return d
}

func (n *simulatedNode) powerOff() {
	n.stop()
	n.poweredOff = true
	for _, id := range n.Running() {
		n.End(id, runtime.Exit{Lost: true})
	}
}

func (n *simulatedNode) powerOn() {
	must(os.RemoveAll(filepath.Join(n.dir, "boot"))) // a real node keeps it in memory
	n.start()
}

// behave mounts a container's volumes, and does what mainScript would.
func (n *simulatedNode) behave(c runtime.Container) agenttest.Behaviour {
	if n.blob(string(c.Spec.Manifest)) == nil {
		return agenttest.Behaviour{Create: fmt.Errorf("image %s was not pulled", c.Spec.Image)}
	}
	k := container{
		id: string(c.ID), node: n.name, env: parseEnv(n.config(c.Spec.Manifest).Env), privileged: c.Spec.Privileged,
		oneOff: slices.Equal(c.Spec.Command, oneOffCommand),
	}
	for name, value := range c.Spec.Env {
		k.env[name] = value
	}
	k.takeSlot()
	k.networks = n.proxy.networksOf(c.ID)
	for _, file := range c.Spec.Files {
		k.contents = append(k.contents, string(c.Files[file.Content]))
		if file.Name == "api_key" {
			k.secret = string(c.Files[file.Content])
		}
		if level, pulled := n.levels.Load(file.Content); pulled {
			k.env["LEVEL"] = level.(string)
		}
	}
	dirs, err := n.Mount(c, n.dir)
	if err != nil {
		return agenttest.Behaviour{Create: err}
	}
	for _, mount := range c.Spec.Mounts {
		if mount.MakeSubpath {
			dirs[mount.Target] = filepath.Join(dirs[mount.Target], mount.Subpath)
			must(os.MkdirAll(dirs[mount.Target], 0o755))
		}
	}
	k.mounts = dirs
	if dir := dirs["/data"]; dir != "" {
		k.dataMount = c.Spec.Mounts[slices.IndexFunc(c.Spec.Mounts, func(m swarm.Mount) bool { return m.Target == "/data" })]
		k.mount(sourceOf(k.dataMount, dir), dir)
	}
	_, noOutage := os.Stat(dirs["/flags"] + "/outage")
	crashes := k.env["VERSION"] == "bad" || k.env["MODE"] == "crash"
	if !k.oneOff && k.rejectsSchema() {
		n.cluster.recordRejection(k)
		crashes = true
	}
	if !k.oneOff && (crashes || dirs["/flags"] != "" && noOutage == nil) {
		after := 10 * time.Millisecond
		if k.env["WEB"] != "" {
			after = time.Second
		}
		return agenttest.Behaviour{Exits: true, After: after, Code: 1, Probe: func(int) (int, string) { return 1, "" }}
	}
	ready := time.Now()
	// A simulated container has no sockets, so without a health check its node takes it for ready at once.
	if (k.group() != "" || k.env["WEB"] != "") && c.Spec.Health != nil {
		ready = ready.Add(time.Second)
	}
	if onCopy := strings.Contains(k.id, ".run."); !k.oneOff && !onCopy { // no client reaches a restored or opened copy
		n.cluster.readyAt.Store(k.id, ready)
	}
	probe := func(int) (int, string) {
		if time.Now().Before(ready) {
			return 1, ""
		}
		return 0, ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	k.assigned = swarm.Replica{Service: c.Service, Slot: c.Slot}
	n.created[c.ID] = k
	for replica, last := range n.started {
		if slices.Contains(c.Renamed, swarm.TaskID(last.id)) && replica.Service != c.Service {
			delete(n.started, replica)
			n.started[swarm.Replica{Service: c.Service, Slot: replica.Slot}] = last
		}
	}
	if k.oneOff && k.migration() != "" && k.preview() != "" && k.dir != "" {
		return migrate(k)
	}
	return agenttest.Behaviour{Exits: k.oneOff, After: 50 * time.Millisecond, Term: time.Second, Probe: probe}
}

// sourceOf returns what the kernel would show as the source of a mount. The test reaches a directory from git
// through a file descriptor, because the node renames it.
func sourceOf(mount swarm.Mount, dir string) string {
	if mount.Repository {
		return "/volumes/" + mount.Source + "/_data"
	}
	return dir
}

// inherit does for a container that is about to start what the runtime does with containerd: if it mounts a
// declared volume where its predecessor had an anonymous one or a directory from git, it gets those rows.
func (n *simulatedNode) inherit(id swarm.TaskID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	k, created := n.created[id]
	if !created || k.oneOff || k.isStaged() {
		return
	}
	former := n.started[k.assigned]
	n.started[k.assigned] = k
	undeclared := func(m swarm.Mount) bool { return m.Implicit != 0 || m.Repository }
	if k.dataMount.Kind == swarm.MountVolume && !undeclared(k.dataMount) && undeclared(former.dataMount) {
		for _, row := range former.rows() {
			writeFile(filepath.Join(k.dir, row), "")
		}
	}
}

func (n *simulatedNode) PullDirectory(ctx context.Context, root swarm.Digest, get func(context.Context, swarm.Digest) ([]byte, error)) error {
	var packs []filetree.Pack
	if err := filetree.Walk(ctx, get, root, func(_ swarm.Digest, index filetree.Index) { packs = append(packs, index.Packs...) }); err != nil {
		return err
	}
	data, err := get(ctx, packs[0].Digest)
	if err != nil {
		return err
	}
	var entries []filetree.Entry
	must(codec.Decode(data, &entries))
	n.levels.Store(root, string(entries[0].Data))
	return nil
}

func (*simulatedNode) SweepDirectories(map[swarm.Digest]bool, time.Time) error { return nil }

func (n *simulatedNode) Start(ctx context.Context, id swarm.TaskID) (int, error) {
	n.inherit(id)
	pid, err := n.Runtime.Start(ctx, id)
	n.Told() // discard the unused call log
	n.cluster.recordStarts(n.cluster.containers())
	return pid, err
}

func (n *simulatedNode) Stop(ctx context.Context, id swarm.TaskID, signal string, grace time.Duration) error {
	n.endService(id)
	return n.Runtime.Stop(ctx, id, signal, grace)
}

func (n *simulatedNode) Remove(ctx context.Context, id swarm.TaskID) error {
	n.endService(id)
	return n.Runtime.Remove(ctx, id)
}

// endService records that a container no longer serves, which is the case from the stop signal on.
func (n *simulatedNode) endService(id swarm.TaskID) {
	before := n.cluster.serving()
	n.cluster.readyAt.Delete(string(id))
	for _, c := range before {
		if c.id == string(id) {
			n.cluster.recordStop(c, n.cluster.serving())
		}
	}
}

func (n *simulatedNode) containers() (running []container) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range n.Running() {
		if c, ok := n.created[id]; ok {
			running = append(running, c)
		}
	}
	return running
}

// Exec attaches to a one-off command, which exits without input, or runs listCommand or maskCommand.
func (n *simulatedNode) Exec(ctx context.Context, request swarm.ExecRequest, stream runtime.ExecStream) error {
	if !slices.Contains(n.Running(), request.Task) {
		return fmt.Errorf("%s does not run", request.Task)
	}
	for _, c := range n.containers() {
		if c.id == string(request.Task) && slices.Equal(request.Args, maskCommand) {
			return n.mask(ctx, c, stream)
		}
		if c.id == string(request.Task) && len(request.Args) == 3 && slices.Equal(request.Args[:2], listCommand) {
			c.dir = c.mounts[request.Args[2]]
			stream.Send(swarm.ExecFrame{Stdout: []byte(strings.Join(c.rows(), "\n") + "\n")})
		}
	}
	return stream.Send(swarm.ExecFrame{Exit: new(0)})
}

// WhileFrozen has nothing to freeze: the test writes only between steps.
func (n *simulatedNode) WhileFrozen(ctx context.Context, _ []swarm.VolumeID, _ func(swarm.TaskID) bool, _ time.Duration,
	capture func(context.Context) error,
) (time.Duration, error) {
	return 0, capture(ctx)
}

func (n *simulatedNode) LeaseClock() time.Duration { return time.Since(n.booted) }

// ExtendLease kills the container when its lease expires, as the shim does.
func (n *simulatedNode) ExtendLease(id swarm.TaskID, expiry time.Duration) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if timer := n.leases[id]; timer != nil {
		timer.Stop()
	}
	n.leases[id] = time.AfterFunc(expiry-n.LeaseClock(), func() { n.End(id, runtime.Exit{Code: 137, Fenced: true}) })
	return nil
}
