package supervisor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// remote is a process as its daemon sees it.
type remote struct {
	*net.UnixConn
	path    string          // of its socket; empty where this process does the work
	line    *net.UnixConn   // a second connection, that tells of its end
	process *os.Process     // nil until it is known
	has     map[string]bool // the sockets that it serves
	told    bool            // it has a table of this daemon's
	over    chan struct{}   // closed once the process has ended
	timeout time.Duration   // for a response; 0 means patience
	hung    atomic.Bool     // it was killed by the watchdog
	crashed bool            // Config.Crashed was called; guarded by Keeper.mu
}

const (
	patience   = 30 * time.Second // with an answer; a machine that has just started is slow
	suffix     = ".sock"
	mostWords  = 2000 // bytes of what a process said before it died
	endingTime = 3 * time.Second
)

// find connects to all processes that serve, and calls ended with the socket of each other one.
func find(dir string, ended func(path string)) ([]*remote, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"+suffix))
	if err != nil {
		return nil, err
	}
	var all []*remote
	for _, path := range paths {
		r, err := call(path)
		if errors.Is(err, unix.ECONNREFUSED) {
			ended(path)
			forget(path)
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

// forget removes what a process that has died left of itself.
func forget(path string) {
	_ = os.Remove(path)
	_ = os.Remove(path + ".log")
}

// call connects to a process.
func call(path string) (*remote, error) {
	at := &net.UnixAddr{Name: path, Net: "unix"}
	c, err := net.DialUnix("unix", nil, at)
	if err != nil {
		return nil, err
	}
	line, err := net.DialUnix("unix", nil, at)
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return &remote{UnixConn: c, path: path, line: line, over: make(chan struct{}), has: map[string]bool{}}, nil
}

// meet notes which process it is, and waits for its end.
func (r *remote) meet(pid int) {
	r.process, _ = os.FindProcess(pid) // never fails here
	go func() {
		_, _ = r.line.Read(make([]byte, 1)) // it says nothing there
		_ = r.line.Close()
		_, _ = r.process.Wait() // fails at once for another's child
		close(r.over)
	}()
}

func (r *remote) pid() int {
	if r.process == nil {
		return 0
	}
	return r.process.Pid
}

// start starts a process that does not serve yet.
func (k *Keeper) start() (*remote, error) {
	if len(k.config.Arguments) == 0 {
		return k.startHere()
	}
	path := filepath.Join(k.config.Dir, fmt.Sprintf("%x%s", time.Now().UnixNano(), suffix))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("open proxy socket: %w", err)
	}
	defer listener.Close()
	listener.SetUnlinkOnClose(false)
	calls, err := listener.File()
	if err != nil {
		return nil, fmt.Errorf("open proxy socket: %w", err)
	}
	defer calls.Close()
	words, err := os.OpenFile(path+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open proxy log: %w", err)
	}
	defer words.Close()

	cmd := exec.Command("/proc/self/exe", k.config.Arguments...) // what runs, not what lies at its path by now
	cmd.Args[0] = os.Args[0]
	cmd.Dir, cmd.Env, cmd.Stderr = "/", []string{"PATH=" + os.Getenv("PATH")}, words
	cmd.ExtraFiles = []*os.File{calls}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what ends the daemon must not end it
	if err := cmd.Start(); err != nil {
		forget(path)
		return nil, fmt.Errorf("start proxy: %w", err)
	}
	r, err := call(path)
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		forget(path)
		return nil, fmt.Errorf("connect to proxy: %w", err)
	}
	r.meet(cmd.Process.Pid)
	return r, nil
}

// startHere has this process do the work.
func (k *Keeper) startHere() (*remote, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("create socket pair: %w", err)
	}
	near, err := connectionOf(os.NewFile(uintptr(pair[0]), "proxy"))
	far, failed := connectionOf(os.NewFile(uintptr(pair[1]), "daemon"))
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	p := &process{build: k.config.Build, service: k.config.Service(), over: make(chan struct{})}
	r := &remote{UnixConn: near, over: make(chan struct{}), has: map[string]bool{}}
	go func() {
		defer close(r.over)
		p.talk(far)
		p.leave()
		p.service.Wait()
	}()
	return r, nil
}

// refusal is the error of a process that goes on as before.
type refusal string

func (r refusal) Error() string { return string(r) }

// ask sends a message and returns the answer. It kills a process that does not respond in time.
func (r *remote) ask(m message) (message, error) {
	stop := r.startWatchdog()
	reply, err := r.roundTrip(m)
	stop()
	if err != nil && r.hung.Load() {
		err = errHung
	}
	return reply, err
}

func (r *remote) roundTrip(m message) (message, error) {
	if err := send(r.UnixConn, m); err != nil {
		return message{}, err
	}
	reply, err := receive(r.UnixConn)
	if err == nil && reply.Err != "" {
		closeAll(reply.sockets)
		return message{}, refusal(reply.Err)
	}
	return reply, err
}

// serve gives the process a table, and the sockets that it has not.
func (r *remote) serve(table []byte, sockets map[string]int) error {
	m := message{Do: serve, body: table}
	for name, socket := range sockets {
		if !r.has[name] {
			m.Sockets, m.sockets = append(m.Sockets, name), append(m.sockets, socket)
		}
	}
	for name := range r.has {
		if _, there := sockets[name]; !there {
			m.Closed = append(m.Closed, name)
		}
	}
	r.told = false
	if _, err := r.ask(m); err != nil {
		return err
	}
	r.told, r.has = true, map[string]bool{}
	for name := range sockets {
		r.has[name] = true
	}
	return nil
}

// forgetEnded removes what a process left of itself that had no right to.
func (r *remote) forgetEnded() {
	select {
	case <-r.over:
		forget(r.path)
	default:
	}
}

// hangUp leaves the process to itself.
func (r *remote) hangUp() { _ = r.Close() }

// kill ends a process that does not do as it is told. One that has not even said
// which it is ends once it finds its socket gone.
func (r *remote) kill() {
	if r.process != nil {
		_ = r.process.Kill()
	}
	r.hangUp()
	if r.path != "" {
		forget(r.path)
	}
}

// end ends a process that serves nobody any more, and waits until it has ended.
func (r *remote) end() {
	r.kill()
	if r.path == "" {
		return // what it had begun it ends by itself
	}
	select {
	case <-r.over:
	case <-time.After(endingTime):
	}
}

// lastWords are those that a process said before it died, as a rule why.
func (r *remote) lastWords() string {
	if r.hung.Load() {
		return errHung.Error()
	}
	text, _ := os.ReadFile(r.path + ".log")
	forget(r.path)
	return strings.TrimSpace(string(text[:min(len(text), mostWords)]))
}
