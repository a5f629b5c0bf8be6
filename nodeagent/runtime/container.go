package runtime

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	tasks "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/typeurl/v2"
	"github.com/moby/sys/signal"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/swarm"
)

// Labels of containerd's records. An image's labels never get there
// (CVE-2026-53488).
const (
	taskLabel    = "gitswarm.task"
	specLabel    = "gitswarm.spec"
	serviceLabel = "gitswarm.service"
	slotLabel    = "gitswarm.slot"
	signalLabel  = "gitswarm.stop-signal" // number
	groupsLabel  = "gitswarm.groups"      // group_add, separated by spaces
	logLabel     = "gitswarm.log"         // logstore.Origin as JSON
)

// Container is what Create makes: a task with all that its spec leaves open.
type Container struct {
	ID         swarm.TaskID
	Spec       swarm.TaskSpec
	SpecDigest swarm.Digest
	Service    swarm.ServiceID
	Slot       int
	NetNS      string                  // path of the network namespace; empty means a new one without any interface
	Files      map[swarm.Digest][]byte // content of Spec.Files
	ResolvConf []byte                  // /etc/resolv.conf; nil means the node's
	Hosts      []byte                  // /etc/hosts; nil means localhost and Spec.ExtraHosts
	Env        []string                // "K=V", over Spec.Env
	Beside     swarm.TaskID            // whose processes Spec.PIDOf, and whose memory Spec.IPCOf stands for
	VolumesOf  swarm.TaskID            // whose anonymous volumes it shares
	Lineage    swarm.TaskID            // under which its anonymous volumes outlive it; empty if they do not
	Renamed    []swarm.TaskID          // containers of its service from before their stack was renamed
	GPUs       []string                // names of those that Spec.GPUs stands for
	Secret     bool                    // the command and the environment of Spec may be on no disk
	NeedsFiles []swarm.Mount           // bind mounts that were written on another node, and must not be empty here
	Revision   swarm.Revision          // stored with its log
	LogOwner   swarm.LogOwner          // likewise; zero if the manager is of an earlier release
}

// task is a container that is there, was, or is being made.
type task struct {
	op   sync.Mutex // held by Create, Start and Remove
	id   swarm.TaskID
	cid  string
	life *life // nil while there is no container; guarded by Runtime.mu

	prepared *Container // from Create to Start, if it has checkouts; guarded by op
}

// life is one container, from its creation to its end.
type life struct {
	container client.Container
	task      client.Task   // nil if it ended before this daemon began
	replica   replica       // whose container it is
	exit      *Exit         // nil until it ended; guarded by Runtime.mu
	ended     chan struct{} // closed when exit is set: none of its processes is left
	cleaned   chan struct{} // closed later: its log is complete, and its shim has gone
	silent    bool          // its end is no news; guarded by Runtime.mu
	starting  sync.Mutex    // held while containerd starts it, which must not meet its deletion
	probing   probing

	final usage.Task // its counters when it ended; set before ended is closed
}

// replica is what one container after another stands for.
type replica struct {
	service swarm.ServiceID
	slot    int
}

// containerID is containerd's name for a task: readable, unique by the hash,
// within containerd's alphabet and 76 bytes.
func containerID(id swarm.TaskID) string {
	readable := strings.Join(strings.FieldsFunc(string(id), func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9')
	}), "-")
	if len(readable) > 50 {
		readable = strings.Trim(readable[len(readable)-50:], "-")
	}
	sum := sha256.Sum256([]byte(id))
	return strings.TrimLeft(readable+"-", "-") + hex.EncodeToString(sum[:6])
}

// lock finds or makes the task and holds it: no other Create, Start or
// Remove of the task runs until unlock.
func (r *Runtime) lock(id swarm.TaskID) (_ *task, unlock func()) {
	cid := containerID(id)
	for {
		r.containerIDs.Lock(cid)
		r.mu.Lock()
		t := r.tasks[id]
		if t == nil {
			t = &task{id: id, cid: cid}
			r.tasks[id] = t
		}
		r.mu.Unlock()
		_ = r.containerIDs.Unlock(cid) // fails only for a name that is not locked

		t.op.Lock()
		r.mu.Lock()
		current := r.tasks[id] == t
		r.mu.Unlock()
		if current {
			return t, t.op.Unlock
		}
		t.op.Unlock() // removed while it was waited for
	}
}

// alive finds the task's container.
func (r *Runtime) alive(id swarm.TaskID) (*life, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.tasks[id]; t != nil && t.life != nil {
		return t.life, nil
	}
	return nil, environmentError("task %s has no container: %w", id, errdefs.ErrNotFound)
}

// Create makes the container and all it needs, so that Start has little left
// to do. The image must have been pulled. A container that is there already is
// left alone; what an interrupted Create left is made anew. On an error
// nothing stays.
func (r *Runtime) Create(ctx context.Context, c Container) error {
	ctx = r.namespaced(ctx)
	t, unlock := r.lock(c.ID)
	defer unlock()
	if _, err := r.alive(c.ID); err == nil {
		return nil
	}
	if err := r.create(ctx, t, c); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return errors.Join(err, r.clear(undo, t))
	}
	return nil
}

func (r *Runtime) create(ctx context.Context, t *task, c Container) error {
	if err := r.clear(ctx, t); err != nil { // what an earlier daemon began
		return err
	}
	if err := r.relabel(ctx, c.Renamed, c.Service); err != nil {
		return err
	}
	b, im, err := r.plan(ctx, t, c)
	if err != nil {
		return err
	}
	spec, err := b.spec(ctx)
	if err != nil {
		return err
	}

	r.filter.addTo(spec)
	if err := r.saveLogDestination(b, spec); err != nil {
		return err
	}
	if err := r.redactProcess(b, spec); err != nil {
		return err
	}
	address, abandon, err := r.launch(b.id) // the shim starts up while containerd waits for the disk
	if err != nil {
		return err
	}
	container, root, err := r.record(ctx, b, im, spec)
	if err != nil {
		abandon()
		return err
	}
	r.logs.Track(b.logOrigin, r.logDir(b.id))
	created, err := r.newTask(ctx, container, b, root, address)
	if err != nil {
		abandon()
		return judgeRunc("create", err)
	}

	r.begin(t, &life{container: container, task: created, replica: replica{c.Service, c.Slot}})
	if t.prepared = nil; len(b.checkouts) > 0 {
		t.prepared = &c
	}
	return nil
}

// joinNewVolumes creates a container again before it starts, if a path of the repository has become a volume
// meanwhile. That happens when its predecessor first writes there as it stops.
func (r *Runtime) joinNewVolumes(ctx context.Context, t *task) error {
	c := t.prepared
	if l, err := r.alive(t.id); c == nil || err != nil || l.over() {
		return nil
	}
	defer func() { t.prepared = nil }()
	if lacks, err := r.lacksVolume(ctx, t.cid); err != nil || !lacks {
		return err
	}
	return r.create(ctx, t, *c)
}

// plan prepares all that the spec refers to.
func (r *Runtime) plan(ctx context.Context, t *task, c Container) (*blueprint, *image, error) {
	name, err := imageName(c.Spec.Image, c.Spec.Manifest)
	if err != nil {
		return nil, nil, err
	}
	im, err := r.image(ctx, name)
	if err != nil {
		return nil, nil, err
	}

	if (c.Spec.Init || c.Spec.Waits()) && !r.static {
		return nil, nil, environmentError("run init process: the shim binary is not statically linked: build it with CGO_ENABLED=0")
	}
	b := &blueprint{Container: c, id: t.cid, image: im.config, shim: r.shim, seccomp: r.seccomp, logOrigin: newLogOrigin(c, time.Now())}
	if b.apparmor, err = r.apparmor.ensure(ctx); err != nil {
		r.log.Warn("starting container without the default AppArmor profile", "task", c.ID, "err", err)
	}
	user := c.Spec.User
	if user == "" {
		user = im.config.User
	}
	if b.user, err = im.accounts.user(user, c.Spec.Groups...); err != nil {
		return nil, nil, err
	}
	b.noAccount = !im.accounts.has(b.user.UID)
	for _, dir := range []string{r.dir(t.cid), r.logDir(t.cid), r.runDir(t.cid)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, nil, environmentError("create task directory: %w", err)
		}
	}
	if err := r.recordParent(t.cid, c.Spec.Isolation.CgroupParent); err != nil {
		return nil, nil, environmentError("record cgroup parent: %w", err)
	}
	b.cgroup = r.cgroup(t.cid)
	if err := b.joinNamespaces(r); err != nil {
		return nil, nil, err
	}
	checkedOut := b.takeCheckouts()
	if b.mounts, err = r.prepareMounts(ctx, b, im); err != nil {
		return nil, nil, err
	}
	if err := r.mountDirectories(ctx, b, checkedOut); err != nil {
		return nil, nil, err
	}
	if err := r.claimSingleFiles(b); err != nil {
		return nil, nil, environmentError("record mounted files: %w", err)
	}
	return b, im, nil
}

// record writes containerd's record of the container, and then makes its
// snapshot, which the record keeps from being collected as garbage. The client's
// own way is a lease, whose end has containerd look for garbage.
func (r *Runtime) record(ctx context.Context, b *blueprint, im *image, spec *specs.Spec) (_ client.Container, root []mount.Mount, _ error) {
	description, err := typeurl.MarshalAnyToProto(spec)
	if err != nil {
		return nil, nil, environmentError("encode OCI spec: %w", err)
	}
	_, err = r.client.ContainerService().Create(ctx, containers.Container{
		ID: b.id, Labels: b.labels(), Image: im.name, Spec: description,
		Runtime:     containers.RuntimeInfo{Name: cleaner(r.shim)},
		Snapshotter: snapshotter, SnapshotKey: b.id, SandboxID: sandboxID,
	})
	if err == nil {
		r.unreserve(im.name)
		root, err = r.client.SnapshotService(snapshotter).Prepare(ctx, b.id, im.top)
	}
	if errdefs.IsNotFound(err) { // the image went since it was looked at
		r.mu.Lock()
		delete(r.images, im.name)
		r.mu.Unlock()
	}
	if err != nil {
		return nil, nil, judgeRunc("record", err)
	}
	container, err := r.client.LoadContainer(ctx, b.id)
	return container, root, err
}

// newTask hands the container to the shim at address. The client's NewTask would look up root again,
// read the record three times and decode the spec.
func (r *Runtime) newTask(ctx context.Context, container client.Container, b *blueprint, root []mount.Mount, address string) (client.Task, error) {
	work := r.workFor(b).URL().String()
	_, err := r.client.TaskService().Create(ctx, &tasks.CreateTaskRequest{
		ContainerID: b.id, Rootfs: mount.ToProto(root), Stdout: work, Terminal: b.Spec.TTY,
		TaskApiAddress: address, TaskApiVersion: taskVersion,
	})
	if err != nil {
		return nil, errgrpc.ToNative(err)
	}
	return container.Task(ctx, nil)
}

func (b *blueprint) labels() map[string]string {
	labels := map[string]string{
		taskLabel:    string(b.ID),
		specLabel:    string(b.SpecDigest),
		serviceLabel: string(b.Service),
		slotLabel:    strconv.Itoa(b.Slot),
		logLabel:     encodeLogOrigin(b.logOrigin),
	}
	if len(b.Spec.Groups) > 0 {
		labels[groupsLabel] = strings.Join(b.Spec.Groups, " ")
	}
	name := b.Spec.StopSignal
	if name == "" {
		name = b.image.StopSignal
	}
	if number, err := signal.ParseSignal(name); err == nil {
		labels[signalLabel] = strconv.Itoa(int(number))
	}
	return labels
}

// workFor returns the instructions for the container's shim.
func (r *Runtime) workFor(b *blueprint) shim.Work {
	work := shim.Work{
		Dir: r.dir(b.id), Log: logRetention(b.Spec.Logging, r.config.TaskLog), Stdin: b.Spec.StdinOpen, Cgroup: b.cgroup,
		HostPID: b.Spec.HostPID || b.Spec.PIDOf != "", Runner: r.runner, Root: r.runcRoot(), Process: r.secretFile(b), Relay: r.relay(b),
		KV: r.kvRelay(b), Waits: b.Spec.Waits(),
	}
	if b.Spec.Leased {
		work.Lease = r.leaseFile(b.id)
	}
	return work
}

// Start lets a created container run. Of a container that was started before
// it only gives the pid, 0 if it has ended. After an error there is no container
// any more. The replica's last container is cleaned up first, and what volumes
// begin with is copied, for as long as it takes: only that ends with ctx.
func (r *Runtime) Start(ctx context.Context, id swarm.TaskID) (pid int, err error) {
	defer r.deferPauses(containerID(id))()
	copying := r.namespaced(ctx)
	t, unlock := r.lock(id)
	defer unlock()
	err = r.joinNewVolumes(context.WithoutCancel(copying), t)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(copying), undoTimeout)
	defer cancel()
	if err != nil {
		return 0, errors.Join(err, r.clear(ctx, t))
	}
	l, err := r.alive(id)
	if err != nil || l.over() {
		return 0, err
	}

	if !r.startedAt(t.cid).IsZero() {
		status, err := l.task.Status(ctx)
		if err != nil {
			return 0, environmentError("start: %w", err)
		}
		if status.Status != client.Created { // else the daemon was killed before it asked the shim
			return int(l.task.Pid()), nil
		}
	} else if err := r.writeStarted(t.cid, time.Now()); err != nil {
		return 0, err
	}
	err = r.awaitCleanup(copying, l)
	if err == nil {
		err = r.inherit(copying, id)
	}
	if err == nil {
		err = r.copyHostDirectories(copying, id)
	}
	if err == nil {
		err = r.takeOverAnonymousVolumes(copying, id)
	}
	if err == nil {
		err = r.updateImageFiles(copying, id)
	}
	if err == nil {
		err = r.updateCheckouts(copying, id)
	}
	if err == nil {
		err = r.restoreJournals(copying, l, id)
	}
	if err == nil {
		err = r.inheritSynced(copying, l, id)
	}
	if err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return 0, errors.Join(err, r.clear(undo, t))
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), undoTimeout) // a copy may have taken long
	defer cancel()
	l.starting.Lock()
	err = l.task.Start(ctx)
	l.starting.Unlock()
	if err != nil {
		if pid := l.pid(ctx); pid != 0 {
			return pid, nil // the shim was still at it, for the daemon that was killed
		}
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		if err = judgeRunc("start", err); CauseOf(err) == swarm.CauseContent {
			if reason := r.diagnoseEntrypoint(undo, t, l); reason != "" {
				err = contentError("%s (%w)", reason, err)
			}
		}
		return 0, errors.Join(err, r.clear(undo, t))
	}
	return int(l.task.Pid()), nil
}

// pid asks for the pid of a container that runs; 0 means that it does not.
func (l *life) pid(ctx context.Context) int {
	now, err := l.container.Task(ctx, nil)
	if err != nil {
		return 0
	}
	if status, err := now.Status(ctx); err != nil || status.Status != client.Running {
		return 0
	}
	return int(now.Pid())
}
