package volumesync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

func setup(t *testing.T) *pair {
	t.Parallel()
	return newPair(t, t.TempDir(), t.TempDir(), data)
}

func TestOnlyChangesAreSent(t *testing.T) {
	const size, page = 8 << 20, 8 << 10
	for name, c := range map[string]struct {
		change  func(p *pair) error
		changed int64
	}{
		"nothing": {func(*pair) error { return nil }, 0},
		"scattered pages": {func(p *pair) (err error) {
			for i := range 10 {
				err = errors.Join(err, writeAt(p.file("dir/table"), int64(i)*97*page, noise(byte(i+1), page)))
			}
			return err
		}, 10 * page},
		"append":            {func(p *pair) error { return writeAt(p.file("dir/table"), size, noise(1, page)) }, page},
		"renamed directory": {func(p *pair) error { return os.Rename(p.file("dir"), p.file("other")) }, 0},
		"hard link":         {func(p *pair) error { return os.Link(p.file("dir/table"), p.file("a")) }, 0},
		"rotated log": {func(p *pair) error {
			return errors.Join(os.Rename(p.file("dir/table"), p.file("dir/table.1")), writeAt(p.file("dir/table"), 0, noise(1, page)))
		}, page},
		"replaced by a similar file": {func(p *pair) error {
			return errors.Join(writeAt(p.file("new"), 0, noise(0, size+page)), os.Rename(p.file("new"), p.file("dir/table")))
		}, page},
		"index lost": {func(p *pair) error { return os.RemoveAll(p.from.dir) }, size / 200},
	} {
		t.Run(name, func(t *testing.T) {
			p := setup(t)
			must(t, os.Mkdir(p.file("dir"), 0o755))
			must(t, writeAt(p.file("dir/table"), 0, noise(0, size)))
			if sent := p.sync(swarm.SyncConsistent).Sent; sent < size || sent > size*101/100 {
				t.Errorf("the first sync sent %d bytes of %d", sent, size)
			}
			must(t, c.change(p))
			if sent := p.sync(swarm.SyncConsistent).Sent; sent > c.changed*5/4+2000 {
				t.Errorf("sent %d bytes after %d changed", sent, c.changed)
			}
		})
	}
}

func skipInMemory(t *testing.T, p *pair) {
	root, err := os.Open(p.from.root)
	must(t, err)
	defer root.Close()
	if !tracksMappedWrites(root) {
		t.Skip("the temporary directory is in memory")
	}
}

func TestAnIdleServiceIsNotPaused(t *testing.T) {
	p := setup(t)
	skipInMemory(t, p)
	must(t, errors.Join(writeAt(p.file("f"), 0, []byte("1")), os.Link(p.file("f"), p.file("g"))))
	settle()
	first := p.sync(swarm.SyncConsistent)
	pauses := 0
	p.inPause = func() { pauses++ }
	if second := p.sync(swarm.SyncConsistent); pauses != 0 || !second.Taken.After(first.Taken) {
		t.Errorf("%d pauses; the copy is from %v, and was from %v", pauses, second.Taken, first.Taken)
	}
	must(t, writeAt(p.file("g"), 0, []byte("2")))
	if p.sync(swarm.SyncConsistent); pauses != 1 {
		t.Errorf("%d pauses after a write", pauses)
	}
}

func TestTheFinalPassDoesNotReadUnchangedFiles(t *testing.T) {
	p := setup(t)
	skipInMemory(t, p)
	must(t, writeAt(p.file("old"), 0, noise(0, 1<<20)))
	settle()
	p.sync(swarm.SyncLive)

	opens, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must(t, err)
	defer unix.Close(opens)
	_, err = unix.InotifyAddWatch(opens, p.file("old"), unix.IN_ACCESS)
	must(t, err)
	must(t, writeAt(p.file("new"), 0, []byte("x")))
	_, err, _ = p.trySync(swarm.SyncFinal)
	must(t, err)
	if n, _ := unix.Read(opens, make([]byte, 4096)); n > 0 {
		t.Error("an unchanged file was read")
	}
}

func TestWritesThroughAMappingAreNoticed(t *testing.T) {
	p := setup(t)
	p.from.disk.flush = (*os.File).Sync // does for one file what syncfs does for all
	must(t, writeAt(p.file("db"), 0, noise(0, 4*blockSize)))
	file, err := os.OpenFile(p.file("db"), os.O_RDWR, 0)
	must(t, err)
	defer file.Close()
	mapped, err := unix.Mmap(int(file.Fd()), 0, 4*blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(mapped)

	// Only the first write to a page after its writeback changes the file's times.
	write := func() { mapped[0]++; settle() }
	p.beforePause = write
	for range 3 {
		write()
		p.sync(swarm.SyncConsistent)
	}
	p.beforePause = nil
	for range 2 {
		write()
		p.sync(swarm.SyncConsistent)
	}
}

func TestHolesCostNothing(t *testing.T) {
	p := setup(t)
	const size = 1 << 40
	must(t, writeAt(p.file("disk"), size-4, []byte("tail")))
	if result := p.sync(swarm.SyncConsistent); result.Sent > 10_000 {
		t.Errorf("sent %d bytes", result.Sent)
	}
	file, err := os.Open(filepath.Join(p.to.treeDir(data), "disk"))
	must(t, err)
	defer file.Close()
	var stat unix.Stat_t
	tail := make([]byte, 4)
	_, err = file.ReadAt(tail, size-4)
	must(t, errors.Join(err, unix.Fstat(int(file.Fd()), &stat)))
	if string(tail) != "tail" || stat.Size != size || stat.Blocks*512 > 1<<20 {
		t.Errorf("the copy ends in %q and has %d bytes in %d sectors", tail, stat.Size, stat.Blocks)
	}
}

func TestPathsCanBeLongerThanPathMax(t *testing.T) {
	p := setup(t)
	name := strings.Repeat(strings.Repeat("n", 200)+"/", 30)
	from, err := os.OpenRoot(p.file(""))
	must(t, err)
	defer from.Close()
	must(t, errors.Join(from.MkdirAll(name, 0o755), from.WriteFile(name+"f", []byte("deep"), 0o644)))
	_, err, _ = p.trySync(swarm.SyncConsistent)
	must(t, err)
	to, err := os.OpenRoot(p.to.treeDir(data))
	must(t, err)
	defer to.Close()
	if content, err := to.ReadFile(name + "f"); string(content) != "deep" {
		t.Errorf("got %q, %v", content, err)
	}
}

func TestADirectoryReplacedByALinkDoesNotExposeOtherFiles(t *testing.T) {
	p := setup(t)
	outside := t.TempDir()
	must(t, writeAt(filepath.Join(outside, "f"), 0, []byte("secret")))
	must(t, errors.Join(os.Mkdir(p.file("dir"), 0o755), writeAt(p.file("a"), 0, []byte("a")), writeAt(p.file("dir/f"), 0, []byte("public"))))
	p.from.disk.flush = func(*os.File) error { // after the scan, when "a" is opened
		return errors.Join(os.RemoveAll(p.file("dir")), os.Symlink(outside, p.file("dir")))
	}
	_, err, _ := p.trySync(swarm.SyncLive)
	must(t, err)
	if content, err := os.ReadFile(filepath.Join(p.to.treeDir(data), "dir/f")); err != nil || len(content) > 0 {
		t.Errorf("got %q, %v; want an empty file", content, err)
	}
}

func TestChangesCannotReachOutsideTheCopy(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	must(t, writeAt(filepath.Join(outside, "f"), 0, []byte("untouched")))
	before := describe(t, outside)
	at := func(kind opKind, path, from string) op {
		return op{kind: kind, entry: entry{path: path, mode: unix.S_IFREG | 0o777}, from: from}
	}
	for name, bad := range map[string]op{
		"dots":           at(opRemove, "./../../../../../../../../.."+outside+"/f", ""),
		"absolute":       at(opRemove, outside+"/f", ""),
		"remove":         at(opRemove, "./dir/f", ""),
		"mkdir":          at(opMkdir, "./dir/new", ""),
		"open below":     at(opOpen, "./dir/f", ""),
		"open link":      at(opOpen, "./file", ""),
		"attrs of link":  at(opAttrs, "./file", ""),
		"link to a file": at(opLink, "./stolen", "./dir/f"),
		"move a file":    at(opMove, "./stolen", "./dir/f"),
	} {
		p := newPair(t, t.TempDir(), t.TempDir(), data)
		must(t, errors.Join(os.Symlink(outside, p.file("dir")), os.Symlink(outside+"/f", p.file("file"))))
		p.sync(swarm.SyncFinal)
		near, far := net.Pipe()
		go func() {
			defer near.Close()
			peer := newConversation(near, new(Progress))
			_ = errors.Join(peer.say(hello{protocolVersion, []swarm.VolumeStamp{{UID: p.uid}}}), peer.hear(new([]offer)),
				peer.send(&op{kind: opPass}), peer.send(&bad), peer.send(&op{kind: opCommit}), peer.say([]state{{}}),
				peer.hear(new(bool)), peer.send(&op{kind: opEnd}))
		}()
		if err := p.to.Receive(t.Context(), far, p.volumes, new(Progress)); err == nil || errors.Is(err, ErrDisconnected) {
			t.Errorf("%s: got %v", name, err)
		}
		expectSame(t, describe(t, outside), before)
	}
}

// gatedConn fails a test that uses the network during the pause.
type gatedConn struct {
	net.Conn
	t      *testing.T
	paused *bool
}

func (c gatedConn) Write(p []byte) (int, error) {
	if *c.paused {
		c.t.Error("the pause waits for the network")
	}
	return c.Conn.Write(p)
}

func TestThePauseNeverWaitsForTheNetwork(t *testing.T) {
	p := setup(t)
	paused := false
	p.beforePause = func() { must(t, writeAt(p.file("f"), 0, noise(0, 4<<20))); paused = true }
	p.afterPause = func() { paused = false }
	p.wrap = func(conn net.Conn) io.ReadWriteCloser { return gatedConn{conn, t, &paused} }
	p.sync(swarm.SyncConsistent)
}

func TestASnapshotFallsBackIfAFileCannotBeCloned(t *testing.T) {
	p := setup(t)
	p.from.disk.clone = copyAsClone
	must(t, writeAt(p.file("f"), 0, []byte("1")))
	if !p.sync(swarm.SyncConsistent).Snapshot {
		t.Error("no snapshot was taken")
	}
	p.beforePause = func() { p.from.disk.clone = func(_, _ *os.File) error { return unix.EXDEV } }
	must(t, writeAt(p.file("f"), 0, []byte("2")))
	if p.sync(swarm.SyncConsistent).Snapshot {
		t.Error("the result claims a snapshot")
	}
}

func TestAFragmentedFileIsReadInsteadOfCloned(t *testing.T) {
	p := setup(t)
	p.from.disk.clone = copyAsClone
	p.from.disk.extents = func(*os.File) int64 { return freeExtents + 1 }
	p.sync(swarm.SyncConsistent)
	must(t, writeAt(p.file("f"), 0, noise(0, 9*maxWriteSize+1)))
	// Reserved space does not make a file slower to read.
	file, err := os.OpenFile(p.file("f"), os.O_WRONLY, 0)
	must(t, err)
	must(t, errors.Join(unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, (freeExtents+2)*bytesPerExtent), file.Close()))
	// The file changes during each live pass. If it were quiet, there would be nothing to clone.
	p.from.disk.flush = func(*os.File) error { return writeAt(p.file("f"), 0, []byte("busy")) }
	p.beforePause = func() { must(t, writeAt(p.file("f"), blockSize, noise(1, 9*maxWriteSize))) }
	if p.sync(swarm.SyncConsistent).Snapshot {
		t.Error("a snapshot was taken")
	}
}

func TestAFullDiskKeepsTheCopyAndLeavesNothingBehind(t *testing.T) {
	for _, side := range []string{"source", "destination"} {
		t.Run(side, func(t *testing.T) {
			p := setup(t)
			must(t, writeAt(p.file("f"), 0, noise(0, 2<<20)))
			p.sync(swarm.SyncConsistent)
			before := describe(t, p.to.treeDir(data))
			must(t, writeAt(p.file("f"), 0, noise(1, 2<<20)))
			map[string]*node{"source": p.from, "destination": p.to}[side].disk.space = freeSpace(maxReserve - 1)
			if _, sendErr, receiveErr := p.trySync(swarm.SyncConsistent); !errors.Is(errors.Join(sendErr, receiveErr), unix.ENOSPC) {
				t.Fatalf("got %v and %v", sendErr, receiveErr)
			}
			for _, dir := range []string{filepath.Join(p.to.dir, journalsDir), filepath.Join(p.from.dir, scratchDir)} {
				if left, _ := os.ReadDir(dir); len(left) > 0 {
					t.Errorf("%s contains %v", dir, left)
				}
			}
			_, err := p.to.Promote(t.Context(), p.volumes, time.Time{})
			must(t, err)
			expectSame(t, describe(t, p.to.path(data)), before)
		})
	}
}

func TestADamagedCopyIsNotPromotedAndIsRepaired(t *testing.T) {
	p := setup(t)
	must(t, writeAt(p.file("f"), 0, []byte("1")))
	p.sync(swarm.SyncConsistent)
	must(t, errors.Join(os.Remove(filepath.Join(p.to.treeDir(data), "f")), writeAt(p.file("f"), 1, []byte("2"))))
	if _, _, err := p.trySync(swarm.SyncConsistent); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("got %v", err)
	}
	if _, err := p.to.Promote(t.Context(), p.volumes, time.Time{}); !errors.Is(err, ErrNoCopy) {
		t.Errorf("got %v", err)
	}
	p.sync(swarm.SyncConsistent)
}

func TestPromotionSetsDataAsideAndCanBeRepeated(t *testing.T) {
	p := setup(t)
	must(t, writeAt(p.file("new"), 0, nil))
	must(t, errors.Join(os.MkdirAll(p.to.path(data), 0o755), writeAt(filepath.Join(p.to.path(data), "old"), 0, nil)))
	old := describe(t, p.to.path(data))
	refused := func(why string, volumes []swarm.VolumeID, notBefore time.Time) {
		if _, err := p.to.Promote(t.Context(), volumes, notBefore); !errors.Is(err, ErrNoCopy) {
			t.Errorf("%s: got %v", why, err)
		}
		expectSame(t, describe(t, p.to.path(data)), old)
	}
	p.sync(swarm.SyncLive)
	refused("inconsistent", p.volumes, time.Time{})
	taken := p.sync(swarm.SyncConsistent).Taken
	refused("too old", p.volumes, taken.Add(time.Second))
	refused("incomplete group", []swarm.VolumeID{data, "shop/other"}, taken)

	for range 2 {
		copies, err := p.to.Promote(t.Context(), p.volumes, taken)
		if err != nil || len(copies) != 1 || !copies[0].Promoted || len(p.to.retired) != 1 {
			t.Fatalf("got %+v, %v; set aside %q", copies, err, p.to.retired)
		}
	}
	must(t, p.to.Remove(t.Context(), p.volumes, true))
	expectSame(t, describe(t, p.to.path(data)), describe(t, p.from.path(data)))
	expectSame(t, describe(t, p.to.retired[0]), old)
	if copies, err := p.to.Inspect(nil); err != nil || len(copies) > 0 {
		t.Errorf("got %+v, %v", copies, err)
	}
}

func TestTheCopyOfAReplacedVolumeIsRetained(t *testing.T) {
	p := setup(t)
	must(t, writeAt(p.file("f"), 0, []byte("precious")))
	taken := p.sync(swarm.SyncConsistent).Taken
	must(t, os.Chtimes(p.from.path(data), time.Time{}, taken)) // see Volumes.RetireCopy
	old := describe(t, p.from.path(data))

	must(t, os.RemoveAll(p.file("")))
	for _, mode := range []swarm.SyncMode{swarm.SyncLive, swarm.SyncConsistent, swarm.SyncFinal} {
		if _, err, _ := p.trySync(mode); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s sync of a missing volume: got %v", mode, err)
		}
	}
	must(t, os.Mkdir(p.file(""), 0o755))
	p.uid = "second"
	p.sync(swarm.SyncConsistent)
	expectSame(t, describe(t, p.to.retired[0]), old)
}

func TestPromotionCancelsASyncThatHangs(t *testing.T) {
	p := setup(t)
	p.sync(swarm.SyncConsistent)
	must(t, writeAt(p.file("f"), 0, nil))
	p.inPause = func() {
		_, err := p.to.Promote(context.Background(), p.volumes, time.Time{})
		must(t, err)
	}
	if _, sendErr, receiveErr := p.trySync(swarm.SyncConsistent); sendErr == nil || !errors.Is(receiveErr, errSuperseded) {
		t.Errorf("got %v and %v", sendErr, receiveErr)
	}
}

func TestAnIndexStaysSmallAndGoesWithItsVolume(t *testing.T) {
	p := setup(t)
	must(t, writeAt(p.file("f"), 0, noise(0, 1<<20)))
	for round := range 3 {
		must(t, writeAt(p.file("f"), 0, fmt.Append(nil, round)))
		if sent := p.sync(swarm.SyncConsistent).Sent; round > 0 && sent > 4*blockSize {
			t.Errorf("sent %d bytes", sent)
		}
		st, err := p.to.readState(data)
		must(t, err)
		hashes := filepath.Join(p.from.indexDir(data, "b"), st.Version+hashesSuffix)
		info, err := os.Stat(hashes)
		if must(t, err); info.Size() > compactionSlack {
			t.Fatalf("the hashes have %d bytes", info.Size())
		}
		must(t, os.Truncate(hashes, 2*compactionSlack)) // as if many passes had replaced their hashes
	}
	must(t, p.from.PruneIndexes(time.Now()))
	if !exists(p.from.indexDir(data, "b")) {
		t.Error("an index in use was deleted")
	}
	must(t, errors.Join(os.RemoveAll(p.file("")), p.from.PruneIndexes(time.Now())))
	if left := volumesIn(filepath.Join(p.from.dir, indexesDir)); len(left) > 0 {
		t.Errorf("indexes of %q remain", left)
	}
}

// Package firststart marks incomplete data with an extended attribute, which changes while no file does.
func TestAttributeOfTheRootDirectoryIsAddedAndRemoved(t *testing.T) {
	p := setup(t)
	must(t, writeAt(p.file("table"), 0, noise(0, 100)))
	p.sync(swarm.SyncConsistent)
	err := unix.Setxattr(p.file("."), "user.mark", []byte("set"), 0)
	if errors.Is(err, unix.ENOTSUP) {
		t.Skip("the temporary directory has no extended attributes")
	}
	must(t, err)
	p.sync(swarm.SyncConsistent)
	must(t, unix.Removexattr(p.file("."), "user.mark"))
	p.sync(swarm.SyncConsistent)
}
