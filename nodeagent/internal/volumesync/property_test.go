package volumesync

import (
	"context"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

// mutate makes a random change to a tree. Changes that are impossible are ignored.
func mutate(root string, r *rand.Rand) {
	dirs, all := []string{}, []string{}
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, _ error) error {
		if d.IsDir() {
			dirs = append(dirs, path)
		}
		all = append(all, path)
		return nil
	})
	names := []string{"a", "a.b", "a-", "b", "\xff\n"} // "." and "-" sort before "/"
	name := filepath.Join(dirs[r.IntN(len(dirs))], names[r.IntN(len(names))])
	old := all[r.IntN(len(all))]
	info, _ := os.Lstat(old)
	offset, size := r.Int64N(10*blockSize), r.IntN(3*blockSize)
	switch change := r.IntN(18); {
	case change < 2:
		_ = os.RemoveAll(name)
		_ = writeAt(name, offset*r.Int64N(2), noise(byte(r.IntN(3)), size))
	case change < 4:
		_ = os.Remove(name)
		_ = os.Mkdir(name, 0o755)
	case change == 4:
		_ = os.RemoveAll(name)
		_ = os.Symlink("missing"+names[r.IntN(2)], name)
	case change == 5:
		_ = unix.Mkfifo(name, 0o640)
	case change == 6:
		_ = os.Lchown(old, r.IntN(3), r.IntN(3))
	case change == 7:
		_ = unix.Lsetxattr(old, "user."+names[r.IntN(2)], noise(0, r.IntN(3)), 0)
		_ = unix.Lremovexattr(old, "user."+names[r.IntN(3)])
	case change == 8:
		_ = os.Chmod(old, 0o700|fs.FileMode(r.IntN(0o100))|[]fs.FileMode{0, fs.ModeSetuid, fs.ModeSticky}[r.IntN(3)])
	case old == root:
	case change == 9:
		_ = os.RemoveAll(old)
	case change == 10:
		_ = unix.Rename(old, name)
	case change == 11:
		_ = unix.Renameat2(unix.AT_FDCWD, old, unix.AT_FDCWD, all[r.IntN(len(all))], unix.RENAME_EXCHANGE)
	case change == 12:
		_ = os.Link(old, name)
	case !info.Mode().IsRegular():
	case change == 13:
		_ = os.Truncate(old, offset)
	case change == 14:
		if file, err := os.OpenFile(old, os.O_WRONLY, 0); err == nil {
			_ = punchHole(file, span{offset, int64(size + 1)})
			file.Close()
		}
	case change == 15: // as editors and Redis do
		content, _ := os.ReadFile(old)
		_ = os.WriteFile(old+"~", append(content, 1), 0o644)
		_ = os.Rename(old+"~", old)
	default: // only ctime shows this change
		_ = writeAt(old, offset%(info.Size()+1), noise(byte(r.IntN(256)), size/4))
		_ = os.Chtimes(old, time.Time{}, info.ModTime())
	}
}

// cutConn breaks after a number of bytes in either direction.
type cutConn struct {
	net.Conn
	left int
}

func (c *cutConn) use(p []byte, transfer func([]byte) (int, error)) (int, error) {
	n, err := transfer(p[:min(len(p), c.left)])
	if c.left -= n; c.left == 0 {
		c.Close()
		err = io.ErrClosedPipe
	}
	return n, err
}

func (c *cutConn) Read(p []byte) (int, error)  { return c.use(p, c.Conn.Read) }
func (c *cutConn) Write(p []byte) (int, error) { return c.use(p, c.Conn.Write) }

// countdown is a context that is canceled after it was asked a number of times.
type countdown struct {
	context.Context
	left int
}

func (c *countdown) Err() error {
	if c.left--; c.left < 0 {
		return context.Canceled
	}
	return nil
}

// crashAfterCommit stops the next receiver between committing its journal and applying it.
func (p *pair) crashAfterCommit() (cleanup func()) {
	ctx, crash := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	p.receiving = ctx
	p.to.disk.flush = func(*os.File) error {
		dirs, _ := filepath.Glob(filepath.Join(p.to.dir, journalsDir, "*"))
		if len(dirs) == 1 && !exists(filepath.Join(dirs[0], commitFile)) {
			p.to.journals.Lock(dirs[0])
			watcher.Go(func() {
				for ctx.Err() == nil && !exists(filepath.Join(dirs[0], commitFile)) {
					time.Sleep(time.Millisecond)
				}
				crash()
				_ = p.to.journals.Unlock(dirs[0])
			})
		}
		return nil
	}
	return func() { crash(); watcher.Wait() }
}

// interrupt may arrange a fault for the next sync.
func (p *pair) interrupt(r *rand.Rand) (mayFail bool, cleanup func()) {
	from, to, stop := p.from.disk, p.to.disk, func() {}
	fault := r.IntN(9)
	switch calls := r.IntN(4); fault {
	case 0:
		p.wrap = func(conn net.Conn) io.ReadWriteCloser { return &cutConn{conn, 1 + r.IntN(1<<r.IntN(16))} }
	case 1:
		p.to.disk.flush = func(*os.File) error {
			if calls--; calls < 0 {
				return unix.EIO
			}
			return nil
		}
	case 2:
		p.to.disk.space = freeSpace(0)
	case 3, 4:
		stop = p.crashAfterCommit()
	case 5:
		must(p.t, os.RemoveAll(filepath.Join(p.from.dir, indexesDir)))
	}
	return fault < 5, func() {
		stop()
		p.from.disk, p.to.disk, p.wrap, p.receiving = from, to, nil, nil
	}
}

func TestACopyIsAlwaysAStateThatTheSourceHad(t *testing.T) {
	t.Parallel()
	base := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp(base, "")
		must(t, err)
		defer os.RemoveAll(dir)
		p := newPair(t, filepath.Join(dir, "a"), filepath.Join(dir, "b"), data, "_/shared")
		if rapid.Bool().Draw(t, "reflinks") {
			p.from.disk.clone = copyAsClone
		}
		states := make(map[time.Time]string)
		var confirmed time.Time
		for _, seed := range rapid.SliceOfN(rapid.Uint64(), 2, 5).Draw(t, "rounds") {
			if taken := p.playRound(rand.New(rand.NewPCG(seed, 0)), states); !taken.IsZero() {
				confirmed = taken
			}
			p.checkCopies(confirmed, states)
		}
		p.beforePause, p.inPause, p.afterPause = nil, nil, nil
		result := p.sync(swarm.SyncFinal)
		_, err = p.to.Promote(context.Background(), p.volumes, result.Taken)
		must(t, err)
		expectSame(t, p.describeAll(p.to.path), p.describeAll(p.from.path))
	})
}

// playRound changes the source, also during a sync that may be interrupted. It returns the time of
// the copy if the sync succeeds.
func (p *pair) playRound(r *rand.Rand, states map[time.Time]string) time.Time {
	change := func(times int) {
		for range r.IntN(times) {
			mutate(p.from.path(p.volumes[r.IntN(5)/4]), r)
		}
	}
	if change(40); r.IntN(5) == 0 {
		settle()
	}
	mode := []swarm.SyncMode{swarm.SyncLive, swarm.SyncConsistent, swarm.SyncConsistent, swarm.SyncFinal}[r.IntN(4)]
	states[p.clock.Add(time.Minute)] = p.describeAll(p.from.path)
	p.beforePause, p.afterPause = func() { change(8) }, func() { change(8) }
	p.inPause = func() { states[p.clock] = p.describeAll(p.from.path) }
	flush := p.from.disk.flush
	p.from.disk.flush = func(*os.File) error { change(8); return nil } // between a live scan and reading

	mayFail, cleanup := p.interrupt(r)
	result, err, receiveErr := p.trySync(mode)
	cleanup()
	p.from.disk.flush = flush
	if err != nil && !mayFail {
		p.t.Fatalf("send: %v\nreceive: %v", err, receiveErr)
	}
	if err != nil {
		p.from.restart(p.t)
		p.to.restart(p.t)
		journals, err := p.to.committedJournals()
		must(p.t, err)
		for _, j := range slices.Repeat(journals, 2) { // more crashes, during recovery
			if exists(j.dir) {
				canceled, cancel := context.WithCancel(context.Background())
				cancel()
				_ = p.to.apply(&countdown{canceled, r.IntN(60)}, j, new(Progress))
			}
		}
	}
	return result.Taken
}

// checkCopies checks what a failover would start from.
func (p *pair) checkCopies(confirmed time.Time, states map[time.Time]string) {
	copies, err := p.to.Inspect(nil)
	must(p.t, err)
	must(p.t, p.to.finishJournals(context.Background(), p.volumes, new(Progress)))
	if len(copies) == 0 && confirmed.IsZero() {
		return
	}
	if len(copies) != 2 || !copies[0].Taken.Equal(copies[1].Taken) || copies[0].Taken.Before(confirmed) {
		p.t.Fatalf("copies: %+v, want two of the same time, %v or later", copies, confirmed)
	}
	if taken := copies[0].Taken; !taken.IsZero() {
		expectSame(p.t, p.describeAll(p.to.treeDir), states[taken])
	}
}
