package peers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/swarm"
)

// large is more than one message, or one answer to an agent, may have.
const large = 100 << 20

// TestALargeBlobComesInPieces from one manager to another, both ways: neither
// has it in memory as a whole.
func TestALargeBlobComesInPieces(t *testing.T) {
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	if err != nil {
		t.Fatal(err)
	}
	content := func() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), large) }
	sum := sha256.New()
	if _, err := io.Copy(sum, content()); err != nil {
		t.Fatal(err)
	}
	digest := swarm.Digest("sha256:" + hex.EncodeToString(sum.Sum(nil)))

	far, err := blobs.Open(t.TempDir(), keyring)
	if err != nil {
		t.Fatal(err)
	}
	way := serve(t, far)
	near, err := blobs.New(blobs.Config{Dir: t.TempDir(), Keyring: keyring, Peers: func() []blobs.Peer { return []blobs.Peer{way} }})
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	most := watchMemory(t)
	if err := way.Take(t.Context(), digest, content()); err != nil {
		t.Fatal(err)
	}
	if came, err := near.Fill(t.Context(), []swarm.Digest{digest}); came != 1 || err != nil {
		t.Fatalf("%d came, %v", came, err)
	}
	if more := most(); more > large/2 {
		t.Errorf("%d MiB of memory were in use for a blob of %d MiB", more>>20, large>>20)
	}
	if err := near.Give(t.Context(), digest, io.Discard); err != nil {
		t.Errorf("what came is not whole: %v", err)
	}
}

func TestCallAfterCloseOpensNoConnection(t *testing.T) {
	others := New(Config{DialWire: func(context.Context, string) (net.Conn, error) {
		t.Error("a connection was opened")
		return nil, io.EOF
	}})
	if err := others.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := others.ReadIndex(t.Context(), "m2"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, want %v", err, net.ErrClosed)
	}
}

// serve answers for a manager's blobs, and returns the way to them.
func serve(t *testing.T, kept *blobs.Blobs) content {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "wire")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- wire.Serve(ctx, listener, wire.Services{Managers: Answers{Content: kept}}) }()
	others := New(Config{DialWire: func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", address)
	}})
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		_ = others.Close()
	})
	return content{peers: others, address: socket}
}

// watchMemory returns by how many bytes the heap has grown at most since.
func watchMemory(t *testing.T) (most func() uint64) {
	t.Helper()
	before := debug.SetGCPercent(10)
	runtime.GC()
	heap := func() uint64 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	began, peak := heap(), uint64(0)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			peak = max(peak, heap())
			select {
			case <-stop:
				return
			case <-tick.C:
			}
		}
	}()
	return func() uint64 {
		close(stop)
		<-stopped
		debug.SetGCPercent(before)
		return max(peak, began) - began
	}
}
