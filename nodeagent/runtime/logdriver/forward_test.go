package logdriver

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// taskLog is a log that a test writes and forwards.
type taskLog struct {
	t      *testing.T
	dir    string
	writer *tasklog.Writer
	to     Forwarding
}

func newLog(t *testing.T) *taskLog { return newLogWithOptions(t, tasklog.Options{}) }

func newLogWithOptions(t *testing.T, options tasklog.Options) *taskLog {
	dir := t.TempDir()
	writer, err := tasklog.Create(filepath.Join(dir, "log"), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { writer.Close() })
	ended := make(chan struct{})
	close(ended)
	return &taskLog{t, dir, writer, Forwarding{
		Dir: filepath.Join(dir, "log"), Bookmark: filepath.Join(dir, "sent"), Ended: ended,
		From: Origin{ID: "shop-web-1-x", Name: "shop_web.1.x", Image: "web:1", ImageID: "sha256:0123456789abcdef", Command: "serve", Extra: map[string]string{"team": "blue"}},
	}}
}

func (l *taskLog) write(text string, stderr bool) {
	l.t.Helper()
	if err := l.writer.Copy(strings.NewReader(text), stderr); err != nil {
		l.t.Fatal(err)
	}
}

// forward sends all unsent lines.
func (l *taskLog) forward(to swarm.LogReceiver) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	l.to.To = to
	if err := l.to.Run(ctx); err != nil || ctx.Err() != nil {
		l.t.Fatal("forward:", err, ctx.Err())
	}
}

// startReceiver starts a GELF TCP server and returns a channel of the short_message fields it
// receives.
func startReceiver(t *testing.T, address string) (at string, lines <-chan string, stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1000)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { conn.Close() })
			go func() {
				in := bufio.NewReader(conn)
				for {
					data, err := in.ReadBytes(0)
					if err != nil {
						return
					}
					var message struct {
						Short string `json:"short_message"`
					}
					_ = json.Unmarshal(data[:len(data)-1], &message) // on error Short is empty, which fails the test
					got <- message.Short
				}
			}()
		}
	}()
	stop = func() { listener.Close(); cancel() }
	t.Cleanup(stop)
	return listener.Addr().String(), got, stop
}

func expect(t *testing.T, lines <-chan string, want ...string) {
	t.Helper()
	for _, line := range want {
		select {
		case got := <-lines:
			if got != line {
				t.Fatalf("received %q, want %q", got, line)
			}
		case <-time.After(time.Minute):
			t.Fatalf("%q did not arrive", line)
		}
	}
}

func TestForwardingResumesFromCheckpoint(t *testing.T) {
	address, lines, _ := startReceiver(t, "127.0.0.1:0")
	to := swarm.LogReceiver{Driver: swarm.LogGELF, Network: "tcp", Address: address}
	log := newLog(t)
	log.write("one\ntwo\nthree\n", false) // all with the same timestamp
	log.forward(to)
	expect(t, lines, "one", "two", "three")

	log.write("four\n", false)
	log.forward(to)
	log.forward(to)
	expect(t, lines, "four")
	if len(lines) > 0 {
		t.Errorf("%q was sent twice", <-lines)
	}
}

func TestUnreachableReceiverIsReportedAndRetried(t *testing.T) {
	t.Parallel()
	address, lines, stop := startReceiver(t, testutil.ReservePort(t).String())
	log := newLog(t)
	ended := make(chan struct{})
	problems := make(chan string, 10)
	log.to.Ended, log.to.Tell = ended, func(problem string) { problems <- problem }
	log.to.To = swarm.LogReceiver{Driver: swarm.LogGELF, Network: "tcp", Address: address}
	done := make(chan error, 1)
	go func() { done <- log.to.Run(t.Context()) }()
	log.write("before\n", false)
	expect(t, lines, "before")

	stop()
	problem := ""
	for i := 0; problem == ""; i++ { // the sender takes a moment to notice the closed connection
		log.write(fmt.Sprintf("while it is away %d\n", i), false)
		select {
		case problem = <-problems:
		case <-time.After(50 * time.Millisecond):
		}
	}
	if want := "cannot send logs to gelf " + address + ": connection refused"; problem != want {
		t.Errorf("got problem %q, want %q", problem, want)
	}
	log.write("last\n", false)
	_, lines, _ = startReceiver(t, address)
	for line := range lines {
		if line == "last" {
			break
		}
	}
	if problem = <-problems; problem != "" {
		t.Errorf("got problem %q after recovery, want none", problem)
	}
	close(ended)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestReceiverIsNotifiedOfRotatedLines(t *testing.T) {
	t.Parallel()
	address := testutil.ReservePort(t).String()
	log := newLogWithOptions(t, tasklog.Options{Size: 200, Files: 2})
	problems := make(chan string, 10)
	log.to.Tell = func(problem string) { problems <- problem }
	log.to.To = swarm.LogReceiver{Driver: swarm.LogGELF, Network: "tcp", Address: address}
	log.write("first\n", false)
	done := make(chan error, 1)
	go func() { done <- log.to.Run(t.Context()) }()
	<-problems
	for i := range 100 {
		log.write(fmt.Sprintf("line %d\n", i), false)
	}

	_, lines, _ := startReceiver(t, address)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	sawGap, last := false, ""
	for last != "line 99" {
		last = <-lines
		sawGap = sawGap || strings.HasPrefix(last, "gitswarm: lines before this one were not sent")
	}
	if !sawGap {
		t.Error("the receiver was not notified of the gap")
	}
}
