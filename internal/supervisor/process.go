package supervisor

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Service is what a process does with its sockets. Its methods but Wait are
// called one at a time.
type Service interface {
	// Serve serves by a table from now on, with further sockets and without those
	// that are closed. Without a table the last one stays in force; if nothing is
	// closed either, a former process has left, and the sockets are what it returned.
	Serve(table []byte, sockets map[string]*os.File, closed []string) error

	// Answer answers a question that only this service and its daemon understand.
	Answer(question []byte) ([]byte, error)

	// Sockets are all that it was given and still serves.
	Sockets() map[string]Socket

	// Leave takes no client any more: a successor does, on the same sockets. That
	// one also goes on with those that Leave returns, which the caller closes.
	Leave() map[string]Socket

	// Wait returns once all clients are served that were there before Leave.
	Wait()
}

// Stayer is a Service with clients that stay for long after Leave, such as websockets.
// Until Wait returns it still gets tables, without sockets, and questions.
type Stayer interface {
	Service
	Stays()
}

// Socket is one that can be copied.
type Socket interface {
	syscall.Conn
	io.Closer
}

// Build tells this program's file from others, also after another took its place.
func Build() string {
	var s unix.Stat_t
	if err := unix.Stat("/proc/self/exe", &s); err != nil {
		return ""
	}
	return fmt.Sprintf("%x-%x-%x", s.Ino, s.Mtim.Nano(), s.Size)
}

// listenerFile is where a process finds the socket that daemons call it by.
const listenerFile = 3

// lookAround is how often a process looks whether its own socket is still in its
// folder. Once that is gone nobody can call it any more.
const lookAround = 10 * time.Second

// Run is what the process does: it serves until a daemon has it leave. It fails
// at once in a process that no Keeper has started. confine is called before anybody is
// served, and may take all files and privileges away; nil leaves them.
func Run(build string, s Service, confine func() error) error {
	file := os.NewFile(listenerFile, "daemons")
	listener, err := net.FileListener(file)
	_ = file.Close()
	calls, ok := listener.(*net.UnixListener)
	if err != nil || !ok {
		return errors.New("this process is started by the daemon and cannot be run manually")
	}
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP, syscall.SIGINT) // the daemon's terminal may go
	exitOnSIGTERM()
	path := calls.Addr().String()
	place, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open control socket: %w", err)
	}
	release := MemoryReleaser()
	if confine != nil {
		if err := confine(); err != nil {
			return err
		}
	}
	p := &process{build: build, service: s, over: make(chan struct{}), tidy: thrifty(release)}
	go p.accept(calls)

	around := time.NewTicker(lookAround)
	for there := true; there; {
		select {
		case <-around.C:
			if removed(place) {
				p.leave()
			}
		case <-p.over:
			there = false
		}
	}
	if _, stays := s.(Stayer); stays {
		s.Wait()
	}
	forget(path)
	_ = calls.Close()
	s.Wait()
	return nil
}

// removed reports whether a file has no name any more. The process may not be allowed to
// look for the name.
func removed(file int) bool {
	var s unix.Stat_t
	return unix.Fstat(file, &s) == nil && s.Nlink == 0
}

// process answers daemons.
type process struct {
	build   string
	service Service
	tidy    *time.Timer // nil where the process does other work too

	mu   sync.Mutex // one request at a time
	left bool
	over chan struct{} // closed once it has left
}

func (p *process) accept(calls *net.UnixListener) {
	for {
		c, err := calls.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // no file is free: some may be in a moment
			time.Sleep(lookAround / 100)
			continue
		}
		go p.talk(c)
	}
}

// talk answers one daemon until it hangs up.
func (p *process) talk(c *net.UnixConn) {
	defer c.Close()
	for {
		m, err := receive(c)
		if err != nil {
			return
		}
		reply := p.answer(m)
		err = send(c, reply)
		closeAll(reply.sockets)
		if m.Do == leave {
			p.leave()
		}
		if err != nil {
			return
		}
	}
}

func (p *process) answer(m message) (reply message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	reply = message{Build: p.build, PID: os.Getpid()}
	_, reply.Stays = p.service.(Stayer)
	reply.Left = p.left
	var err error
	switch {
	case p.left && !reply.Stays:
		err = errors.New("proxy has already handed over its sockets")
	case p.left && m.Do == serve:
		err = p.service.Serve(m.body, nil, nil)
	case p.left && m.Do != ask: // it has no sockets any more
	case m.Do == tell:
		reply.Sockets, reply.sockets = copies(p.service.Sockets())
	case m.Do == serve:
		sockets := map[string]*os.File{}
		for i, name := range m.Sockets {
			sockets[name] = os.NewFile(uintptr(m.sockets[i]), name)
		}
		m.sockets = nil
		err = p.service.Serve(m.body, sockets, m.Closed)
		if p.tidy != nil {
			p.tidy.Reset(rest)
		}
	case m.Do == ask:
		reply.body, err = p.service.Answer(m.body)
	case m.Do == leave:
		p.left = true
		left := p.service.Leave()
		reply.Sockets, reply.sockets = copies(left)
		closeSockets(left)
	default:
		err = fmt.Errorf("command %q is not supported by this build", m.Do)
	}
	closeAll(m.sockets)
	if err != nil {
		reply.Err = err.Error()
	}
	return reply
}

// leave ends the process once its clients are served.
func (p *process) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.left {
		p.left = true
		closeSockets(p.service.Leave())
	}
	select {
	case <-p.over:
	default:
		close(p.over)
	}
}
