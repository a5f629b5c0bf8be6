package shim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/containerd/ttrpc"
	"golang.org/x/sys/unix"
)

const (
	// listenerFile is the number of the listening socket that a shim inherits.
	listenerFile = 3

	// orphanTime is how long a shim waits for its container: the daemon that
	// started it may have been killed just then.
	orphanTime = 2 * time.Minute

	// settleTime is when a container has been created and started: what that
	// took of memory is given back, and from then on little is used.
	settleTime = 3 * time.Second

	// restRoom is what a shim may take beyond what it needs before it looks for
	// garbage; the collector keeps a third of it clear. A shim lives long, does little
	// and is one of many.
	restRoom = 3 << 20

	// smallHeap is the size up to which a heap is not worth collecting after the start. The first
	// collection allocates more for the collector itself than it would free.
	smallHeap = 3 << 19
)

// Environment is the variable that a shim must be started with. A shim mostly waits, and with a
// second processor the Go scheduler spins and starts more threads. Setting the limit in main would
// be too late, because the Go runtime has prepared every processor of the host by then.
const Environment = "GOMAXPROCS=1"

// Arguments are those of the shim of one container. It inherits a listening
// socket as its first further file.
func Arguments(namespace, id string) []string { return []string{"-namespace", namespace, "-id", id} }

// serve answers containerd until the container is deleted.
func serve(arguments []string) error {
	if len(arguments) != len(Arguments("", "")) {
		return errors.New("the shim is started by gitswarm and cannot be run manually")
	}
	beQuick()
	listener, err := inherit()
	if err != nil {
		return fmt.Errorf("open socket: %w", err)
	}
	keepCrashOutput(listener.Addr().String())

	signals := make(chan os.Signal, 32)
	signal.Notify(signals, unix.SIGCHLD, unix.SIGTERM, unix.SIGINT, unix.SIGPIPE)
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set child subreaper: %w", err)
	}
	s, err := newService(listener.Addr().String())
	if err != nil {
		return fmt.Errorf("start service: %w", err)
	}
	server, err := ttrpc.NewServer(ttrpc.WithServerHandshaker(ttrpc.UnixSocketRequireSameUser()))
	if err != nil {
		return fmt.Errorf("start server: %w", err)
	}
	s.register(server)
	go func() { _ = server.Serve(context.Background(), listener) }() // ends with the process

	orphan := time.NewTimer(orphanTime)
	defer orphan.Stop()
	for {
		select {
		case <-s.over:
			ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
			defer cancel()
			return server.Shutdown(ctx) // when the last answer has gone
		case <-orphan.C:
			if s.take() {
				return nil
			}
		case sent := <-signals:
			switch sent {
			case unix.SIGCHLD:
				s.children.reap()
			case unix.SIGTERM, unix.SIGINT:
				return nil
			}
		}
	}
}

// inherit takes the socket over, so that no process of the container has it. The
// daemon removes its file: another shim's may be there when this one ends.
func inherit() (net.Listener, error) {
	file := os.NewFile(listenerFile, "socket")
	defer file.Close()
	return net.FileListener(file)
}

// CrashSuffix is appended to the path of a shim's socket to name the file that receives its crash
// output. The daemon removes both.
const CrashSuffix = ".crash"

// keepCrashOutput ignores errors, because the container matters more than the report.
func keepCrashOutput(socket string) {
	if file, err := os.OpenFile(socket+CrashSuffix, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err == nil {
		_ = debug.SetCrashOutput(file, debug.CrashOptions{})
		file.Close()
	}
}

// beQuick leaves the collector out while the container is created and started,
// which may take a few MB, and makes the process small when that is over.
func beQuick() {
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(32 << 20) // the collector's, should the start take long
	time.AfterFunc(settleTime, rest)
}

// rest gives memory back unless the heap is small, and has the collector run when some was used. By a
// percentage it would also run every two minutes: hundreds of shims would keep a core
// busy with that.
func rest() {
	debug.SetGCPercent(-1)
	if heapIsLarge() {
		debug.FreeOSMemory()
	}
	makeRoom()
}

func heapIsLarge() bool {
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(heap)
	return heap[0].Value.Uint64() > smallHeap
}

// makeRoom sets the limit at which the collector runs next, and again whenever it ran:
// with a fixed one it would never stop once more than that is in use.
func makeRoom() {
	used := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(used)
	debug.SetMemoryLimit(int64(used[0].Value.Uint64()-used[1].Value.Uint64()-used[2].Value.Uint64()) + restRoom)
	runtime.AddCleanup(new([64]byte), func(struct{}) { makeRoom() }, struct{}{})
}
