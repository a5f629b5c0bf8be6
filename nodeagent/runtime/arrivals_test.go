package runtime

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/internal/sockdiag"
)

func TestWhoWasNotAcceptedYetIsSeen(t *testing.T) {
	ownNetwork(t) // on the host's, others may wait too
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Skipf("this machine has no %s: %v", address, err)
		}
		defer listener.Close()
		caller, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Close()
		if !callersOf(unix.Gettid()).waiting {
			t.Errorf("at %s nobody seems to wait, and one does", address)
		}
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		if callersOf(unix.Gettid()).waiting {
			t.Errorf("at %s somebody seems to wait, and all were accepted", address)
		}
	}
}

// ownNetwork has the test's goroutine in a network of its own until the test ends.
func ownNetwork(t *testing.T) {
	t.Helper()
	privileges.Require(t, privileges.Namespaces)
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err == nil {
		err = unix.Unshare(unix.CLONE_NEWNET)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		defer home.Close()
		if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
			t.Fatal(err) // the thread stays locked, and ends with the goroutine
		}
		runtime.UnlockOSThread()
	})
	if err := exec.Command("ip", "link", "set", "lo", "up").Run(); err != nil {
		t.Fatal(err)
	}
}

func TestSockDiagAndProcAgreeOnCallers(t *testing.T) {
	ownNetwork(t)
	if err := exec.Command("ip", "address", "add", "192.0.2.1/32", "dev", "lo").Run(); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", "192.0.2.1"} {
		for _, network := range []string{"tcp4", "tcp"} { // the second has IPv4-mapped addresses
			listener, err := net.Listen(network, ":0")
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			_, port, _ := net.SplitHostPort(listener.Addr().String())
			caller, err := net.Dial("tcp", net.JoinHostPort(host, port))
			if err != nil {
				t.Fatal(err)
			}
			defer caller.Close()
		}
		if got, want := callersOf(unix.Gettid()).connected, host != "127.0.0.1"; got != want {
			t.Errorf("with callers from %s, connected = %t, want %t", host, got, want)
		}
	}

	queried, err := querySockets(unix.Gettid())
	if err != nil {
		t.Skipf("this kernel has no sock_diag: %v", err)
	}
	describe := func(sockets []sockdiag.Socket) (lines []string) {
		for _, s := range sockets {
			lines = append(lines, fmt.Sprint(s.State, s.Port, s.Remote, s.Queued))
		}
		slices.Sort(lines)
		return lines
	}
	if got, want := describe(readSockets(unix.Gettid())), describe(queried); !slices.Equal(got, want) {
		t.Errorf("/proc has %q, sock_diag has %q", got, want)
	}
}

// echoes is a server that drops connections without a request when it is asked to
// stop. It says so once it listens.
const echoes = `trap 'exit 0' TERM; busybox nc -ll -p 8080 -e /bin/cat &
until grep -q ':1F90 .* 0A ' /proc/net/tcp /proc/net/tcp6; do sleep 0.01; done; echo ready; wait`

// TestWhoHasJustConnectedHasTimeForItsRequest before the container is asked to stop.
// Who has no callers is asked at once.
func TestWhoHasJustConnectedHasTimeForItsRequest(t *testing.T) {
	for name, calls := range map[string]bool{"somebody": true, "nobody": false} {
		c := named(t, name)
		c.Spec, c.NetNS = shell(t, echoes), namespacePath(t)
		start(t, c)
		waitLog(t, c.ID, "ready")
		if calls {
			dialInside(t, c.NetNS, 8080)
		}
		l, err := shared.runtime.alive(c.ID)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) { // its clock counts no time that the machine takes
			began := time.Now()
			awaitCallers(t.Context(), int(l.task.Pid()))
			if took := time.Since(began); calls != (took >= requestTime) {
				t.Errorf("with %s connected it is asked after %s", name, took)
			}
		})
	}
}

// TestCallersAreWaitedForWhereverTheFirstThreadIs: it may be at work in the
// container's own network, which is not the host's for that.
func TestCallersAreWaitedForWhereverTheFirstThreadIs(t *testing.T) {
	privileges.Require(t, privileges.Namespaces)
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		var host func()
		host = func() {
			runtime.LockOSThread() // and never unlocks: the thread ends with the goroutine
			if unix.Gettid() == os.Getpid() {
				defer runtime.UnlockOSThread()
				go host() // on another thread, as this one is taken
				<-done
				return
			}
			defer close(done)
			err := unix.Unshare(unix.CLONE_NEWNET)
			began := time.Now()
			awaitCallers(t.Context(), os.Getpid()) // whose network is that of the first thread
			if err != nil || time.Since(began) == 0 {
				t.Errorf("the network of the first thread was taken for the host's: %v", err)
			}
		}
		go host()
		<-done
	})
}

// TestAStopLetsWhoHasJustConnectedSendItsRequest and get its answer.
func TestAStopLetsWhoHasJustConnectedSendItsRequest(t *testing.T) {
	c := named(t, "web")
	c.Spec, c.NetNS = shell(t, echoes), namespacePath(t)
	start(t, c)
	waitLog(t, c.ID, "ready")
	caller := dialInside(t, c.NetNS, 8080)
	began := time.Now()
	stopped := make(chan error, 1)
	go func() { stopped <- shared.runtime.Stop(t.Context(), c.ID, "", 10*time.Second) }()

	time.Sleep(requestTime / 5) // the caller's own time
	_ = caller.SetDeadline(time.Now().Add(5 * time.Second))
	_, err := caller.Write([]byte("hello"))
	answer := make([]byte, 5)
	_, e := caller.Read(answer)
	late := time.Since(began) >= requestTime // the machine was busy: nobody waits for it any more
	if (err != nil || e != nil || string(answer) != "hello") && !late {
		t.Errorf("it got %q: %v", answer, errors.Join(err, e))
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took < requestTime {
		t.Errorf("it ended after %s, and its caller has %s", took, requestTime)
	}
}

// dialInside connects to a port within a network, from an address of its own.
func dialInside(t *testing.T, network string, port int) net.Conn {
	t.Helper()
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result)
	go func() {
		runtime.LockOSThread() // and never unlocks: the thread ends with the goroutine
		file, err := os.Open(network)
		if err == nil {
			defer file.Close()
			err = unix.Setns(int(file.Fd()), unix.CLONE_NEWNET)
		}
		for _, args := range []string{"link set lo up", "addr replace 192.0.2.1/32 dev lo"} {
			if err == nil {
				err = exec.Command("ip", strings.Fields(args)...).Run()
			}
		}
		var conn net.Conn
		if err == nil {
			conn, err = net.Dial("tcp", fmt.Sprintf("192.0.2.1:%d", port))
		}
		done <- result{conn, err}
	}()
	r := <-done
	if r.err != nil {
		t.Fatal(r.err)
	}
	t.Cleanup(func() { r.conn.Close() })
	return r.conn
}
