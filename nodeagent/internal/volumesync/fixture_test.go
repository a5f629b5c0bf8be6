package volumesync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/tree"
	"github.com/gitswarm/gitswarm/swarm"
)

// failer is a *testing.T or a *rapid.T.
type failer interface {
	Helper()
	Fatalf(string, ...any)
}

func must(t failer, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// A node keeps its volumes in a directory.
type node struct {
	*Store
	root    string
	retired []string
}

// newNode returns a node that never flushes its disk and has no reflinks.
func newNode(t failer, root string) *node {
	n := &node{root: root}
	n.restart(t)
	n.disk.flush = func(*os.File) error { return nil }
	n.disk.clone = func(_, _ *os.File) error { return unix.EOPNOTSUPP }
	n.disk.space = freeSpace(1 << 40)
	return n
}

func freeSpace(free int64) func(string) (int64, int64, error) {
	return func(string) (int64, int64, error) { return free, 1 << 40, nil }
}

// copyAsClone stands in for a reflink.
func copyAsClone(to, from *os.File) error {
	_, err := io.Copy(to, from)
	return err
}

func (n *node) restart(t failer) {
	store, err := Open(filepath.Join(n.root, ".standby"), n)
	must(t, err)
	if n.Store != nil {
		store.disk = n.disk
	}
	n.Store = store
}

func (n *node) path(id swarm.VolumeID) string { return filepath.Join(n.root, string(id)) }

func (n *node) VolumePath(id swarm.VolumeID) (string, error) { return n.path(id), nil }

func (n *node) ReplaceVolume(_ context.Context, id swarm.VolumeID, dir string) error {
	if exists(n.path(id)) {
		if err := n.RetireCopy(id, n.path(id)); err != nil {
			return err
		}
	}
	return cmp.Or(os.MkdirAll(filepath.Dir(n.path(id)), 0o755), os.Rename(dir, n.path(id)))
}

func (n *node) RetireCopy(_ swarm.VolumeID, dir string) error {
	n.retired = append(n.retired, filepath.Join(n.root, fmt.Sprint(".retired", len(n.retired))))
	return os.Rename(dir, n.retired[len(n.retired)-1])
}

// A pair is two nodes and a group of volumes.
type pair struct {
	t        failer
	from, to *node
	volumes  []swarm.VolumeID
	uid      string
	clock    time.Time

	beforePause, inPause, afterPause func()
	wrap                             func(net.Conn) io.ReadWriteCloser // the source's connection
	receiving                        context.Context
}

const data swarm.VolumeID = "shop/data"

func newPair(t failer, from, to string, volumes ...swarm.VolumeID) *pair {
	p := &pair{t: t, from: newNode(t, from), to: newNode(t, to), volumes: volumes, uid: "first", clock: time.Unix(1e9, 0).UTC()}
	for _, id := range volumes {
		must(t, os.MkdirAll(p.from.path(id), 0o755))
	}
	return p
}

// file returns the path of a name in the source of the first volume.
func (p *pair) file(name string) string { return filepath.Join(p.from.path(p.volumes[0]), name) }

func call(hook func()) {
	if hook != nil {
		hook()
	}
}

func (p *pair) trySync(mode swarm.SyncMode) (result swarm.SyncResult, sendErr, receiveErr error) {
	p.clock = p.clock.Add(time.Minute)
	near, far := net.Pipe()
	received := make(chan error, 1)
	go func() {
		received <- p.to.Receive(cmp.Or(p.receiving, context.Background()), far, p.volumes, new(Progress))
	}()
	var conn io.ReadWriteCloser = near
	if p.wrap != nil {
		conn = p.wrap(near)
	}
	defer func() { near.Close(); receiveErr = <-received }()
	result, sendErr = p.from.Send(context.Background(), conn, Source{
		VolumeSync: swarm.VolumeSync{Volumes: p.volumes, From: "a", To: "b", Mode: mode},
		Progress:   new(Progress),
		Now:        func() time.Time { return p.clock },
		Unused:     func(context.Context) error { return nil },
		Stamps: func() (stamps []swarm.VolumeStamp, _ error) {
			for range p.volumes {
				stamps = append(stamps, swarm.VolumeStamp{UID: p.uid})
			}
			return stamps, nil
		},
		WhileFrozen: func(ctx context.Context, capture func(context.Context) error) (time.Duration, error) {
			call(p.beforePause)
			defer call(p.afterPause)
			call(p.inPause)
			return 0, capture(ctx)
		},
	})
	return result, sendErr, nil
}

// sync makes a sync that must succeed, and compares the copies with their sources.
func (p *pair) sync(mode swarm.SyncMode) swarm.SyncResult {
	p.t.Helper()
	result, sendErr, receiveErr := p.trySync(mode)
	if sendErr != nil || receiveErr != nil {
		p.t.Fatalf("send: %v\nreceive: %v", sendErr, receiveErr)
	}
	expectSame(p.t, p.describeAll(p.to.treeDir), p.describeAll(p.from.path))
	return result
}

func (p *pair) describeAll(dirOf func(swarm.VolumeID) string) (all string) {
	for _, id := range p.volumes {
		all += string(id) + "\n" + describe(p.t, dirOf(id))
	}
	return all
}

func expectSame(t failer, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("got:\n%s\nwant:\n%s", got, want)
	}
}

// describe returns everything about a tree that a copy must preserve.
func describe(t failer, root string) string {
	t.Helper()
	var out strings.Builder
	links := tree.Links{}
	must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		var stat unix.Stat_t
		if err := cmp.Or(err, unix.Lstat(path, &stat)); err != nil {
			return err
		}
		name := strings.TrimPrefix(path, root)
		xattrs, err := tree.Path(path).Xattrs()
		target, _ := os.Readlink(path)
		fmt.Fprintf(&out, "%q %o %d:%d %v %d →%q =%q %q", name, stat.Mode, stat.Uid, stat.Gid, stat.Mtim, stat.Rdev,
			target, links.Earlier(name, &stat), xattrs)
		if stat.Mode&unix.S_IFMT == unix.S_IFREG && stat.Size < 1<<30 {
			content, readErr := os.ReadFile(path)
			fmt.Fprintf(&out, " %d links %d bytes %.6x", stat.Nlink, len(content), sha256.Sum256(content))
			err = cmp.Or(err, readErr)
		}
		out.WriteByte('\n')
		return err
	}))
	return out.String()
}

// noise returns bytes that do not compress.
func noise(seed byte, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func writeAt(path string, offset int64, b []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(b, offset)
	return cmp.Or(err, file.Close())
}

// settle waits until the timestamps of past changes can be trusted.
func settle() { time.Sleep(timestampGranularity + 5*time.Millisecond) }
