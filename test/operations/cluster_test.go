package operations

import (
	"context"
	"fmt"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// cluster is the system under test. Its nodes are called n1, n2 and so on, and n1 is a manager
// until the site is lost.
type cluster interface {
	// gitswarm runs the CLI.
	gitswarm(invocation) result
	// dial connects to the manager's control socket.
	dial(context.Context) (net.Conn, error)
	// leader waits until the managers have a leader, and returns its node.
	leader() string
	// request asks a node's reverse proxy for a domain, and returns the service that responded.
	// The password is that of a preview, or "".
	request(node, domain, password string) (service string, err error)
	// containers lists what runs, without asking gitswarm.
	containers() []container
	// starts returns what ran at the moment of each container's start since the last call.
	starts() []event
	// stops returns the containers that have stopped serving since the last call, each
	// with the containers that served at that moment.
	stops() []event
	// previewStarts returns the containers with data that previews have started since the last call, and
	// maskings the masks that have run.
	previewStarts() []container
	maskings() []masking
	// migrations returns the steps that needed a recovery point and have started since the last call.
	migrations() []migrationStart
	// registry returns the host of the registry, and push makes a tag in it refer to a version.
	registry() string
	push(image, tag, version string)
	// hostDirs returns the directories that the nodes see as hostDir.
	hostDirs() []string
	// dataDir returns the directory in which a node keeps its volumes and backups.
	dataDir(node string) string
	// noteWrite is called after a container on the node has written a row.
	noteWrite(node string)
	// newBucket returns an empty location that the nodes can reach.
	newBucket(name string) *bucket
	// restartDaemon stops a node's daemon cleanly, and starts it again after a pause.
	restartDaemon(node string, pause time.Duration)
	// powerOff ends all processes of a worker at once, and powerOn boots it from the same disk.
	powerOff(node string)
	powerOn(node string)
	// hasCommand and hasFeature report what can be generated.
	hasCommand(args []string) bool
	hasFeature(name string) bool
	close()
}

type invocation struct {
	node, dir, stdin string
	token            string // of a remote user; without it, the command uses the socket
	args             []string
}

type result struct {
	stdout, stderr string
	exit           int
}

func (r result) text() string { return r.stdout + r.stderr }

// versions are what the images come in. The tag "moving" refers to one of them.
var versions = []string{"1", "2", "3", "bad", "500"}

// imageNames are the kinds of services: stateless, a database, a database with replicas, and a known database.
var imageNames = []string{"app", "db", "member", serverImage}

func pushImages(c cluster) {
	for _, image := range imageNames {
		for _, version := range versions {
			c.push(image, version, version)
		}
		c.push(image, "moving", "1")
	}
}

// oneOffCommand is what `run` and pre_start execute.
var oneOffCommand = []string{"/busybox", "true"}

// listCommand prints the rows in the directory that follows it.
var listCommand = []string{"/busybox", "ls"}

// container is a running container, as its process sees itself.
type container struct {
	id, node   string
	env        map[string]string
	slot       string // the replica's number, if the service has replicas or is in a quorum group
	secret     string // the content of the secret api_key
	privileged bool
	oneOff     bool
	rejected   bool              // it has exited at once because of a migration
	networks   []string          // only in the simulation
	contents   []string          // likewise: those of its secrets and configs
	mounts     map[string]string // likewise: where the test reaches each mount
	assigned   swarm.Replica     // as the runtime was told when it created the container
	dataMount  swarm.Mount       // likewise: that of /data

	volume string // what is mounted at /data: STACK/NAME, or a path on the host
	dir    string // where the test reaches it
	inode  uint64
	found  []string // the rows that a member or a preview had at its start; set only in events

	source string // where the test reaches /src, if the container has a working tree there
}

func (c container) service() string  { return c.env["SERVICE"] }
func (c container) identity() string { return c.perReplica(c.env["IDENTITY"]) }
func (c container) files() string    { return c.perReplica(c.volume) }
func (c container) isMember() bool   { return c.env["ROLE"] == "member" }
func (c container) stack() string    { return stackOf(c.service()) }

// returns500 reports whether the container is a web server that passes its health check, and fails every request.
func (c container) returns500() bool { return c.env["WEB"] != "" && c.env["VERSION"] == "500" }

// perReplica appends "#SLOT" to a name if each replica of the service has its own data.
func (c container) perReplica(name string) string {
	if c.isMember() {
		return name + "#" + c.slot
	}
	return name
}

// withoutSlot reverses perReplica.
func withoutSlot(name string) string { name, _, _ = strings.Cut(name, "#"); return name }

// takeSlot moves the slot out of the environment, which is then the same for all replicas.
func (c *container) takeSlot() {
	c.slot = c.env["SLOT"]
	delete(c.env, "SLOT")
}

// spec summarizes what a container was created from.
func (c container) spec() string {
	volume, _ := swarm.VolumeID(c.volume).SplitSlot() // each replica has its own anonymous volume
	return fmt.Sprint(c.env, c.secret, c.privileged, volume)
}

// mount records that dir is the container's /data, and that the node calls it source.
func (c *container) mount(source, dir string) {
	info, err := os.Stat(dir)
	if err != nil {
		return // the container has ended
	}
	c.dir, c.inode = dir, info.Sys().(*syscall.Stat_t).Ino
	if _, name, named := strings.Cut(source, "/volumes/"); named {
		name, _, _ = strings.Cut(name, "/_data")
		if checkout, unwritten := strings.CutPrefix(name, ".checkouts/"); unwritten { // it becomes the volume
			name = path.Dir(checkout)
		}
		c.volume = swarm.VolumeID(name).Shown()
	} else if c.env["DATA_DIR"] != "" {
		c.volume = c.env["DATA_DIR"]
	} else {
		c.volume = source[strings.LastIndex(source, hostDir+"/"):]
	}
}

// rows lists what is in the container's /data.
func (c container) rows() []string {
	names, _ := c.readRows()
	return names
}

// readRows fails if the container has no /data or has ended.
func (c container) readRows() (names []string, err error) {
	entries, err := os.ReadDir(c.dir)
	for _, entry := range entries {
		if entry.Name() != schemaFile && entry.Name() != committedFile {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

func parseEnv(list []string) map[string]string {
	env := map[string]string{}
	for _, entry := range list {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	delete(env, "HOSTNAME")
	return env
}

func stackOf(target string) string { stack, _, _ := strings.Cut(target, "/"); return stack }

// event is a container that started or stopped, and the others at that moment.
type event struct {
	container
	others []container
}

// eventLog implements the methods of cluster that report events.
type eventLog struct {
	mu               sync.Mutex
	seen             map[string]bool
	started, stopped []event
	inPreviews       []container
	masks            []masking
	migrated         []migrationStart
}

func (l *eventLog) recordStarts(running []container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[string]bool{}
	}
	for i, c := range running {
		if !l.seen[c.id] {
			l.seen[c.id] = true
			inPreview := c.preview() != "" && c.dir != ""
			if c.isMember() || inPreview {
				c.found = c.rows()
			}
			if inPreview {
				l.inPreviews = append(l.inPreviews, c)
			}
			if c.env[protectedVariable] != "" && c.preview() == "" {
				l.migrated = append(l.migrated, migrationStart{c, time.Now()})
			}
			l.started = append(l.started, event{c, slices.Concat(running[:i], running[i+1:])})
		}
	}
}

func (l *eventLog) recordStop(c container, serving []container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = append(l.stopped, event{c, serving})
}

func (l *eventLog) recordRejection(c container) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.found, c.rejected = c.rows(), true
	l.inPreviews = append(l.inPreviews, c)
}

func (l *eventLog) recordMasking(m masking) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.masks = append(l.masks, m)
}

func (l *eventLog) starts() []event              { return l.take(&l.started) }
func (l *eventLog) stops() []event               { return l.take(&l.stopped) }
func (l *eventLog) previewStarts() []container   { return l.take(&l.inPreviews) }
func (l *eventLog) migrations() []migrationStart { return l.take(&l.migrated) }
func (l *eventLog) maskings() []masking          { return l.take(&l.masks) }

func (l *eventLog) take[T any](list *[]T) []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := *list
	*list = nil
	return taken
}
