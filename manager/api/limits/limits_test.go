package limits

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"
)

func TestThrottleBacksOffAndResets(t *testing.T) {
	throttle := NewThrottle(slog.New(slog.DiscardHandler))
	now := time.Unix(1e9, 0)
	last := time.Duration(0)
	for range 6 {
		delay, _ := throttle.recordFailure("10.0.0.1", "unknown", now)
		if delay <= last && last < maxDelay || delay > maxDelay {
			t.Errorf("got delay %v after %v, want it to grow up to maxDelay", delay, last)
		}
		last = delay
	}
	if last != maxDelay {
		t.Errorf("sixth delay = %v, want %v", last, maxDelay)
	}
	if delay, logged := throttle.recordFailure("10.0.0.2", "unknown", now); delay != initialDelay || !logged {
		t.Errorf("other address: got delay %v, logged %v; want initialDelay, true", delay, logged)
	}
	if delay, logged := throttle.recordFailure("10.0.0.1", "unknown", now.Add(2*logInterval)); delay != initialDelay || !logged {
		t.Errorf("after two minutes: got delay %v, logged %v; want initialDelay, true", delay, logged)
	}
	for i := range 3 * maxClients {
		throttle.recordFailure(fmt.Sprint("10.1.", i), "unknown", now)
	}
	if len(throttle.clients) > maxClients {
		t.Errorf("tracking %d addresses, want at most %d", len(throttle.clients), maxClients)
	}
}

// An address that opens as many connections as it can must not lock out other addresses.
func TestListenerLimitsConnectionsPerAddress(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := Listen(inner)
	accepted := make(chan net.Conn, 2*maxConnsPerAddress)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				close(accepted)
				return
			}
			accepted <- conn
		}
	}()
	dialFrom := func(ip string) net.Conn {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	for range maxConnsPerAddress + 5 {
		dialFrom("127.0.0.2")
	}
	dialFrom("127.0.0.3")
	counts := map[string]int{}
	var first net.Conn
	for range maxConnsPerAddress + 1 {
		conn := <-accepted
		if first == nil {
			first = conn
		}
		counts[hostOf(conn.RemoteAddr().String())]++
	}
	if counts["127.0.0.2"] != maxConnsPerAddress || counts["127.0.0.3"] != 1 {
		t.Errorf("accepted %v, want %d from 127.0.0.2 and 1 from 127.0.0.3", counts, maxConnsPerAddress)
	}

	// Closing a connection frees its slot, and closing it twice is harmless.
	first.Close()
	first.Close()
	dialFrom("127.0.0.2")
	if conn := <-accepted; hostOf(conn.RemoteAddr().String()) != "127.0.0.2" {
		t.Errorf("accepted %v", conn.RemoteAddr())
	}
	listener.Close()
	for conn := range accepted {
		conn.Close()
	}
}

func TestLimitedConnectionCanBeHalfClosed(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	defer client.Close()
	server, err := Listen(listener).Accept()
	check(err)
	defer server.Close()

	check(server.(interface{ CloseWrite() error }).CloseWrite())
	_, err = io.ReadAll(client)
	check(err)
	_, err = client.Write([]byte("x"))
	check(err)
	_, err = server.Read(make([]byte, 1))
	check(err)
}
