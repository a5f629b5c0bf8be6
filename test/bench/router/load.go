package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Response body sizes, in bytes.
const (
	small = 1 << 10
	large = 1 << 20
)

// protocol is what the clients speak.
type protocol int

const (
	protocolHTTP1 protocol = iota
	protocolHTTP2          // to the HTTP/1.1 upstream
	protocolGRPC           // unary calls to the h2c upstream
)

const userAgent = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"

// kind describes a workload.
type kind struct {
	protocol protocol
	newConn  bool // open a new connection for each request
	secure   bool // use TLS
	size     int  // response body size
}

func (k kind) String() string {
	text := "kept connections"
	switch {
	case k.protocol == protocolHTTP2:
		text = "HTTP/2"
	case k.protocol == protocolGRPC:
		text = "gRPC"
	case k.newConn:
		text = "new connections"
	}
	if k.secure {
		text += ", TLS"
	}
	if k.size == large {
		return text + ", 1 MB"
	}
	return text + ", 1 KB"
}

func (k kind) path() string {
	if k.size == large {
		return "/large?page=2"
	}
	return "/small?page=2"
}

func (k kind) request() []byte {
	end := "\r\n"
	if k.newConn {
		end = "Connection: close\r\n\r\n"
	}
	return []byte("GET " + k.path() + " HTTP/1.1\r\nHost: " + host + "\r\nUser-Agent: " + userAgent + "\r\n" +
		"Accept: text/html,application/xhtml+xml\r\nAccept-Language: en\r\nAccept-Encoding: gzip\r\nCookie: session=0123456789abcdef\r\n" + end)
}

// sample is the result of one load run against one proxy.
type sample struct {
	perSecond     float64 // requests per second
	cpuPerRequest float64 // proxy CPU time, in µs
	p99           float64 // latency, in ms
	utilization   float64 // fraction of its core that the proxy used
}

// loadClient generates the load of one connection.
type loadClient interface {
	// run sends requests and passes each latency to record. A response is followed by another
	// request if record returns true.
	run(record func(time.Duration) bool) error
	close()
}

// newClients returns clients that together keep o.clients requests in flight.
func (p *proxy) newClients(k kind, o options) (all []loadClient) {
	if k.protocol == protocolHTTP1 {
		for range o.clients {
			all = append(all, &client{proxy: p, kind: k, request: k.request()})
		}
		return all
	}
	for left := o.clients; left > 0; left -= o.streams {
		all = append(all, &http2Client{kind: k, address: p.httpsAddr, streams: min(left, o.streams)})
	}
	return all
}

// runLoad runs a closed-loop load test: each client sends its next request as soon as it has the
// previous response. The measurement includes the requests that are in flight after duration;
// dropping them would count their cost but not their result.
func (p *proxy) runLoad(clients []loadClient, duration time.Duration) (f sample, err error) {
	var ready, done sync.WaitGroup
	begin, stopped := make(chan struct{}), atomic.Bool{}
	latencies, errs := make([][]time.Duration, len(clients)), make([]error, len(clients))
	ready.Add(len(clients))
	for i, c := range clients {
		defer c.close()
		done.Go(func() {
			for n := 0; n < 2 && errs[i] == nil; n++ { // warm up the proxy's upstream connections
				errs[i] = c.run(func(time.Duration) bool { return false })
			}
			ready.Done()
			if errs[i] != nil {
				return
			}
			<-begin
			errs[i] = c.run(func(latency time.Duration) bool {
				latencies[i] = append(latencies[i], latency)
				return !stopped.Load()
			})
		})
	}
	ready.Wait()
	processes := processTree(p.pid)
	before, err1 := cpuTime(processes)
	start := time.Now()
	close(begin)
	time.Sleep(duration)
	stopped.Store(true)
	done.Wait()
	length := time.Since(start)
	after, err2 := cpuTime(processes)
	if err := errors.Join(append(errs, err1, err2)...); err != nil {
		return f, fmt.Errorf("send requests to %s: %w", p.name, err)
	}

	all := slices.Concat(latencies...)
	slices.Sort(all)
	return sample{
		perSecond:     float64(len(all)) / length.Seconds(),
		cpuPerRequest: float64((after - before).Microseconds()) / float64(len(all)),
		p99:           all[len(all)*99/100].Seconds() * 1000,
		utilization:   (after - before).Seconds() / length.Seconds(),
	}, nil
}

// client is a minimal HTTP/1.1 client with at most one open connection.
type client struct {
	*proxy
	kind
	request []byte
	tcp     *net.TCPConn
	conn    io.ReadWriter // tcp or tls; nil if not connected
	tls     session
	in      *bufio.Reader
}

var dialer = net.Dialer{KeepAlive: -1}

func (c *client) open() error {
	address := c.httpAddr
	if c.secure {
		address = c.httpsAddr
	}
	conn, err := dialer.Dial("tcp", address)
	if err != nil {
		return err
	}
	c.tcp = conn.(*net.TCPConn)
	_ = c.tcp.SetLinger(0) // avoid TIME_WAIT, which would exhaust the ephemeral ports
	if c.conn = conn; c.secure {
		c.conn, err = &c.tls, c.tls.open(conn)
	}
	if c.in == nil {
		c.in = bufio.NewReaderSize(nil, 16<<10)
	}
	c.in.Reset(c.conn)
	return err
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.tcp.Close() // no TLS close_notify: the response is complete
		c.conn = nil
	}
}

func (c *client) run(record func(time.Duration) bool) error {
	for {
		sent := time.Now()
		if err := c.roundTrip(); err != nil || !record(time.Since(sent)) {
			return err
		}
	}
}

// roundTrip sends one request and reads the response.
func (c *client) roundTrip() error {
	if c.conn == nil {
		if err := c.open(); err != nil {
			return err
		}
	}
	if _, err := c.conn.Write(c.request); err != nil {
		return err
	}
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(line, []byte("HTTP/1.1 200")) {
		return fmt.Errorf("unexpected status line %q", line)
	}
	length := 0
	for len(line) > 2 {
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return err
		}
		if name, value, _ := bytes.Cut(line, []byte(": ")); bytes.EqualFold(name, []byte("Content-Length")) {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(value)))
		}
	}
	if length != c.size {
		return fmt.Errorf("response has %d bytes, want %d", length, c.size)
	}
	if err := c.discardBody(length); err != nil {
		return err
	}
	if c.newConn {
		c.close()
	}
	return nil
}

// discardBody consumes the response body. For large plaintext bodies it uses MSG_TRUNC, so that the
// kernel drops the data instead of copying it.
func (c *client) discardBody(length int) error {
	if c.secure || length <= c.in.Size() {
		_, err := c.in.Discard(length)
		return err
	}
	read, _ := c.in.Discard(c.in.Buffered())
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return err
	}
	for length -= read; length > 0 && err == nil; {
		var recvErr error
		err = raw.Read(func(fd uintptr) bool {
			n, _, errno := unix.Recvfrom(int(fd), discardBuf[:length], unix.MSG_TRUNC)
			if errno == unix.EAGAIN {
				return false
			}
			if recvErr = errno; errno == nil && n == 0 {
				recvErr = net.ErrClosed
			}
			length -= max(n, 0)
			return true
		})
		err = errors.Join(err, recvErr)
	}
	return err
}

// discardBuf is the buffer that discardBody passes to recvfrom. The kernel never writes to it.
var discardBuf [large]byte
