package compose

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// startupTime is how long a job or a service with a health check works before it is done or ready,
// so that a dependent service that does not wait for it starts too early.
const startupTime = 500 * time.Millisecond

// A probe is the connection to one start of a container.
type probe struct {
	Hello
	order   Facts // the state of each dependency when it started
	conn    net.Conn
	replies chan Facts // closed when the process exits

	asking sync.Mutex
	ready  bool // guarded by probes.mu
	exited bool // likewise
}

// probes accepts the connections of one project's containers on one host.
type probes struct {
	project  *project
	listener net.Listener

	mu  sync.Mutex
	all []*probe
}

func listenForProbes(p *project, dir string) *probes {
	must(os.MkdirAll(dir, 0o755))
	socket := filepath.Join(dir, SocketName)
	listener, err := net.Listen("unix", socket)
	must(err)
	must(os.Chmod(socket, 0o666))
	ps := &probes{project: p, listener: listener}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go ps.serve(conn)
		}
	}()
	return ps
}

func (ps *probes) serve(conn net.Conn) {
	defer conn.Close()
	p, in := &probe{conn: conn, replies: make(chan Facts, 1), order: Facts{}}, json.NewDecoder(conn)
	if in.Decode(&p.Hello) != nil || p.Service == "" {
		return
	}
	s := ps.project.service(p.Service)
	ps.locked(func() {
		for name, condition := range s.needs {
			p.order["order "+name] = ps.state(name, condition)
		}
		ps.all = append(ps.all, p)
	})
	if s.job || s.checked {
		time.AfterFunc(startupTime, func() {
			ps.locked(func() { p.ready = true })
			if s.job {
				p.ask(Request{Exit: new(0)})
			} else {
				p.ask(Request{Ready: true})
			}
		})
	}
	for {
		var facts Facts
		if in.Decode(&facts) != nil {
			break
		}
		p.replies <- facts
	}
	ps.locked(func() { p.exited = true })
	close(p.replies)
}

func (ps *probes) locked(f func()) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	f()
}

// state says whether a service is ready. That it has merely started is judged later, by the clock,
// because two probes that start in order may connect in either order.
func (ps *probes) state(service, condition string) string {
	if condition == "service_started" {
		return ""
	}
	ready := 0
	for _, p := range ps.all {
		if p.Service == service && p.ready {
			ready++
		}
	}
	return fmt.Sprint(ready, " ready")
}

// of returns the probes of a service that have connected since the last reset.
func (ps *probes) of(service string) (all, running []*probe) {
	ps.locked(func() {
		all = slices.DeleteFunc(slices.Clone(ps.all), func(p *probe) bool { return p.Service != service })
		running = slices.DeleteFunc(slices.Clone(all), func(p *probe) bool { return p.exited })
	})
	return all, running
}

// reset forgets all probes, and returns how many of them still respond.
func (ps *probes) reset() (running int) {
	var all []*probe
	ps.locked(func() { all, ps.all = ps.all, nil })
	for _, p := range all {
		if _, ok := p.ask(Request{}); ok {
			running++
		}
	}
	return running
}

// ask returns the response, or false once the process has exited.
func (p *probe) ask(request Request) (Facts, bool) {
	p.asking.Lock()
	defer p.asking.Unlock()
	p.conn.SetDeadline(time.Now().Add(patience))
	defer p.conn.SetDeadline(time.Time{})
	json.NewEncoder(p.conn).Encode(request) // the read fails too
	facts, ok := <-p.replies
	return facts, ok
}
