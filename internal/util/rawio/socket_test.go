package rawio

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func TestSocketTransfersMoreThanItsBuffersHold(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, size := range []int{1, 8 << 20} {
		c, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() {
			peer, _ := listener.Accept()
			defer peer.Close()
			request, _ := io.ReadAll(io.LimitReader(peer, int64(size)))
			peer.Write(request)
		}()
		var s Socket
		s.Init(c)
		c.SetDeadline(time.Now().Add(time.Millisecond))
		if _, err := s.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read without data: got %v, want a timeout", err)
		}
		c.SetDeadline(time.Now().Add(time.Minute))
		want := make([]byte, size)
		rand.Read(want)
		if n, err := s.WriteRequest(want); n != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
		}
		if got, err := io.ReadAll(&s); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %d bytes, %v; want the echo of %d", len(got), err, size)
		}
	}
}
