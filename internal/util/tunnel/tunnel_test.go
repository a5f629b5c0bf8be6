package tunnel

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"
)

// start returns a client whose connections lead to handle. Cleanup waits for Serve to return.
func start(t *testing.T, handle func(net.Conn)) (*Client, net.Listener) {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { handle(conn); conn.Close() })
		}
	})
	running.Go(func() {
		Serve(context.Background(), far, far, func(context.Context) (Conn, error) {
			return net.DialUnix("unix", nil, listener.Addr().(*net.UnixAddr))
		})
	})
	client := NewClient(near, near)
	t.Cleanup(func() { client.Close(); listener.Close(); running.Wait() })
	return client, listener
}

func dial(t *testing.T, client *Client) Conn {
	t.Helper()
	conn, err := client.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestResponsesFollowAHalfClose(t *testing.T) {
	client, _ := start(t, func(conn net.Conn) {
		request, _ := io.ReadAll(conn)
		conn.Write(request)
	})
	var conns []Conn
	for range maxConns {
		conns = append(conns, dial(t, client))
	}
	if _, err := client.Dial(t.Context()); !errors.Is(err, ErrFull) {
		t.Errorf("one connection too many: %v", err)
	}
	var group sync.WaitGroup
	for i, conn := range conns {
		group.Go(func() {
			sent := make([]byte, 3*maxWindow/(i+1))
			rand.Read(sent)
			conn.Write(sent)
			conn.CloseWrite()
			if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("connection %d: got %d of %d bytes, %v", i, len(got), len(sent), err)
			}
		})
	}
	group.Wait()
}

func TestStalledConnectionBlocksNoOther(t *testing.T) {
	ended := make(chan bool, 2)
	client, _ := start(t, func(conn net.Conn) {
		io.Copy(conn, rand.Reader)
		ended <- true
	})
	stalled := dial(t, client)
	if _, err := io.CopyN(io.Discard, dial(t, client), 8*maxWindow); err != nil {
		t.Fatal(err)
	}
	stalled.Close()
	<-ended // the server notices, although it never reads
}

func TestEarlyResponseToAnUploadArrives(t *testing.T) {
	client, _ := start(t, func(conn net.Conn) {
		io.CopyN(io.Discard, conn, 10)
		io.WriteString(conn, "too large")
	})
	conn := dial(t, client)
	io.Copy(conn, rand.Reader)
	if got, _ := io.ReadAll(conn); string(got) != "too large" {
		t.Errorf("got %q", got)
	}
}

func TestRefusalLeavesTheTunnelOpen(t *testing.T) {
	client, listener := start(t, nil)
	listener.Close()
	_, err := client.Dial(t.Context())
	if _, ok := errors.AsType[RefusedError](err); !ok || client.Closed() {
		t.Errorf("got %v, closed: %t", err, client.Closed())
	}
}
