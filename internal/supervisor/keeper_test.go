package supervisor

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "proxy" {
		_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0) // no test leaves it behind
		if err := Run(os.Args[2], new(echo), nil); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// echo answers each datagram with its table.
type echo struct {
	table   atomic.Pointer[string]
	socks   map[string]*net.UDPConn
	readers sync.WaitGroup
}

func (e *echo) Serve(table []byte, sockets map[string]*os.File, closed []string) error {
	if string(table) == "unreadable" {
		return errors.New("this table can't be read")
	}
	if text := string(table); text != "" {
		e.table.Store(&text)
	}
	for _, name := range closed {
		_ = e.socks[name].Close()
		delete(e.socks, name)
	}
	if e.socks == nil {
		e.socks = map[string]*net.UDPConn{}
	}
	for name, file := range sockets {
		c, err := net.FilePacketConn(file)
		_ = file.Close()
		if err != nil {
			return err
		}
		socket := c.(*net.UDPConn)
		e.socks[name] = socket
		e.readers.Go(func() {
			for b := make([]byte, 10); ; {
				_, from, err := socket.ReadFromUDPAddrPort(b)
				if err != nil {
					return
				}
				_, _ = socket.WriteToUDPAddrPort([]byte(*e.table.Load()), from)
			}
		})
	}
	return nil
}

func (e *echo) Answer(question []byte) ([]byte, error) { return append(question, '!'), nil }

func (e *echo) Sockets() map[string]Socket {
	all := map[string]Socket{}
	for name, c := range e.socks {
		all[name] = c
	}
	return all
}

func (e *echo) Leave() map[string]Socket {
	for _, c := range e.socks {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
	e.readers.Wait() // a read that has passed its deadline check still takes a datagram
	return nil
}

func (e *echo) Wait() {}

// desk is a daemon without anything but a proxy.
type desk struct {
	*Keeper
	t       *testing.T
	dir, at string
}

func newDesk(t *testing.T) *desk {
	d := &desk{t: t, dir: t.TempDir()}
	d.open("one")
	t.Cleanup(func() { d.End() })
	c, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	d.at = c.LocalAddr().String()
	if err := d.Add("a", c.(*net.UDPConn)); err != nil {
		t.Fatal(err)
	}
	d.serve("first")
	return d
}

func (d *desk) open(build string) {
	d.t.Helper()
	k, err := Open(Config{Dir: d.dir, Arguments: []string{"proxy", build}, Build: build, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		d.t.Fatal(err)
	}
	d.Keeper = k
}

func (d *desk) serve(table string) {
	d.t.Helper()
	if err := d.Serve(nil, func() ([]byte, error) { return []byte(table), nil }); err != nil {
		d.t.Fatal(err)
	}
}

// hears reports what a client is answered.
func (d *desk) hears() string {
	c, err := net.Dial("udp4", d.at)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 100)
	_, _ = c.Write([]byte("?"))
	n, err := c.Read(b)
	if err != nil {
		return err.Error()
	}
	return string(b[:n])
}

func (d *desk) want(what, table string) {
	d.t.Helper()
	if got := d.hears(); got != table {
		d.t.Errorf("%s: a client hears %q, want %q", what, got, table)
	}
}

// processes are those that serve.
func (d *desk) processes() int {
	sockets, _ := filepath.Glob(filepath.Join(d.dir, "*"+suffix))
	return len(sockets)
}

func TestTheLastTableIsServedWithoutADaemon(t *testing.T) {
	d := newDesk(t)
	d.Close()
	d.want("without a daemon", "first")
	d.open("one")
	d.want("before the next daemon has a table", "first")
	if names := d.Names(); !slices.Equal(names, []string{"a"}) {
		t.Errorf("the next daemon finds the sockets %q", names)
	}
	d.serve("second")
	d.want("after that", "second")
	if d.processes() != 1 {
		t.Errorf("%d processes serve", d.processes())
	}
}

func TestAProcessThatIsKilledIsReplacedWhileClientsWait(t *testing.T) {
	d := newDesk(t)
	for range 3 {
		d.mu.Lock()
		pid := d.now.pid()
		d.mu.Unlock()
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		for unix.Kill(pid, 0) == nil { // what it had read dies with it
			time.Sleep(time.Millisecond)
		}
		d.want("after a kill", "first")
	}
}

// TestEveryBuildReplacesTheOthers: a newer one an older one, and back again.
func TestEveryBuildReplacesTheOthers(t *testing.T) {
	d := newDesk(t)
	for _, build := range []string{"two", "three", "one"} {
		d.Close()
		d.open(build)
		d.want("before build "+build+" has a table", "first")
		d.serve("first")
		d.want("from build "+build, "first")
		if d.now.path == "" || len(d.former) > 0 {
			t.Errorf("build %s serves beside others", build)
		}
	}
	for began := time.Now(); d.processes() != 1; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("%d processes are there", d.processes())
		}
	}
}

// TestADaemonThatDiesDuringAHandOverLeavesNoMess: both processes serve until the
// next daemon has one of them leave.
func TestADaemonThatDiesDuringAHandOverLeavesNoMess(t *testing.T) {
	d := newDesk(t)
	d.Close()
	d.open("two")
	second, err := d.start()
	if err != nil {
		t.Fatal(err)
	}
	if err := second.serve([]byte("first"), d.sockets); err != nil {
		t.Fatal(err)
	}
	second.hangUp()
	d.Close()
	if d.processes() != 2 {
		t.Fatalf("%d processes serve", d.processes())
	}
	d.want("by two", "first")

	d.open("two")
	d.serve("third")
	for range 20 {
		d.want("by the one that is left", "third")
	}
}

func TestATableThatCannotBeReadLeavesTheLastInForce(t *testing.T) {
	d := newDesk(t)
	if err := d.Serve([]byte("unreadable"), func() ([]byte, error) { return []byte("unreadable"), nil }); err == nil {
		t.Error("nobody says that the table was not taken")
	}
	d.want("after that", "first")
	if _, err := d.now.ask(message{Do: "dance"}); err == nil {
		t.Error("an unknown request is answered")
	}
	d.serve("second")
	if answer, err := d.Ask([]byte("there"), false); err != nil || string(answer) != "there!" {
		t.Errorf("it answers %q, %v", answer, err)
	}
}

func TestEndLeavesNothing(t *testing.T) {
	d := newDesk(t)
	pid := d.now.pid()
	d.End()
	if err := unix.Kill(pid, 0); !errors.Is(err, unix.ESRCH) {
		t.Errorf("its process is there: %v", err)
	}
	if left, err := os.ReadDir(d.dir); err != nil || len(left) > 0 {
		t.Errorf("it left %v, %v", left, err)
	}
}

func TestMoreSocketsPassThanTheKernelTakesAtOnce(t *testing.T) {
	d := newDesk(t)
	want := map[string]bool{"a": true}
	for i := range 2*socketsAtOnce + 1 {
		c, err := net.ListenPacket("udp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(i)
		if err := d.Add(name, c.(*net.UDPConn)); err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
		want[name] = true
	}
	d.serve("many")
	d.Close()
	d.open("one")
	if got := d.Names(); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
		t.Errorf("%d of %d sockets are found again", len(got), len(want))
	}
}
