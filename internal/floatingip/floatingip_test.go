package floatingip

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyTheRecipientAcceptsAnUnchangedPacket(t *testing.T) {
	dir, config := t.TempDir(), swarm.FloatingIP{Address: "192.0.2.10"}
	for _, id := range []swarm.NodeID{"a", "b", "c"} {
		key, err := loadKey(filepath.Join(dir, string(id)))
		if err != nil {
			t.Fatal(err)
		}
		config.Members = append(config.Members, swarm.FloatingIPMember{Node: id, Address: "192.0.2.1", Key: base64.StdEncoding.EncodeToString(key.PublicKey().Bytes())})
	}
	peers := func(id swarm.NodeID) map[swarm.NodeID]peer {
		key, _ := loadKey(filepath.Join(dir, string(id)))
		return peersOf(id, key, config)
	}
	sent, atB := election.Message{Sent: 7}, peers("b")
	packet, _ := encodePacket("a", peers("a")["b"], sent)
	if got, ok := decodePacket(packet, atB); !ok || got != (envelope{"a", sent}) {
		t.Fatalf("got %+v, %v", got, ok)
	}
	reject := func(what string, packet []byte, at map[swarm.NodeID]peer) {
		if _, ok := decodePacket(packet, at); ok {
			t.Errorf("accepted a %s packet", what)
		}
	}
	reject("reflected", packet, peers("a"))
	reject("misdirected", packet, peers("c"))
	for i := range packet {
		changed := slices.Clone(packet)
		changed[i] ^= 2
		reject("changed", changed, atB)
		reject("truncated", packet[:i], atB)
	}
}

func TestHealthCheckTellsAHungProxyFromARunningOne(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	defer server.Close()
	address := server.Listener.Addr().(*net.TCPAddr).AddrPort()
	probing, cancel := context.WithCancel(t.Context())
	go func() { // like a hung process, it keeps the connection open, until the probe has ended its side
		defer cancel()
		if conn, err := server.Listener.Accept(); err == nil {
			t.Cleanup(func() { conn.Close() })
			_, _ = io.Copy(io.Discard, conn)
		}
	}()
	if accepts(probing, address) {
		t.Error("a socket that nobody serves passed")
	}
	if server.Start(); !accepts(t.Context(), address) {
		t.Error("a running server failed")
	}
}

func TestCommandErrorQuotesTheLastLine(t *testing.T) {
	err := runCommand(t.Context(), []string{"sh", "-c", `seq 10000 >&2; echo "no such IP $0" >&2; exit 3`}, "192.0.2.10")
	if err == nil || !strings.HasSuffix(err.Error(), `exit status 3: "no such IP 192.0.2.10"`) {
		t.Errorf("got %v", err)
	}
}

func TestLosingTheAddressKillsTheCommandsChildren(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	go runCommand(ctx, []string{"sh", "-c", `(sleep 20; echo survived) >"$0" & wait`}, fifo)
	output, err := os.Open(fifo) // returns once the child runs
	if cancel(); err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	if text, _ := io.ReadAll(output); len(text) > 0 {
		t.Errorf("the child wrote %q", text)
	}
}

func TestCommandIsRetriedAndReportedFromTheThirdFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, reported := 0, 0
		err := retryCommand(t.Context(), func() error {
			if calls++; calls < 5 {
				return errors.New("refused")
			}
			return nil
		}, func(error) { reported++ })
		if err != nil || reported != 2 {
			t.Errorf("got %v after %d calls and %d reports", err, calls, reported)
		}
	})
}
