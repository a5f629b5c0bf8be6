// Package supervisor keeps a process that serves sockets while the daemon is away. The
// daemon opens the sockets and has the process serve them by a table; without a
// daemon it serves by the last one. The daemon keeps copies of the sockets: when
// the process dies, clients wait in the kernel's queues for the next one. A daemon
// of another build starts a process of its own with the same sockets, and then has
// the older one leave.
//
// It does not know what is served: sockets have names, tables are bytes. The reasons
// are in nodeagent/network/DESIGN.md.
package supervisor

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Config says which process a Keeper keeps.
type Config struct {
	Dir       string         // required with Arguments: only for the process's socket
	Arguments []string       // that have this program call Run
	Service   func() Service // required without Arguments: it does the work in this process, until Close
	Build     string         // a process of another one is replaced, see Build
	Log       *slog.Logger   // required

	// Crashed is optional. It gets the stderr, which may be empty, of a process that has died or hung.
	// It must not call the Keeper.
	Crashed func(output []byte)
}

// Keeper is the daemon's part.
type Keeper struct {
	config Config

	// socketsMu is held in addition to mu to change sockets, and never while waiting for a process.
	socketsMu sync.Mutex

	mu      sync.Mutex // one change at a time; guards the rest
	sockets map[string]int
	now     *remote   // of this build; nil if none serves
	former  []*remote // others, until now serves
	staying []*remote // those that have left and still have clients, see Stayer
	table   func() ([]byte, error)
	closed  bool
}

// Open finds the processes that earlier daemons have left, with their sockets.
func Open(c Config) (*Keeper, error) {
	k := &Keeper{config: c, sockets: map[string]int{}}
	if len(c.Arguments) == 0 {
		return k, nil
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create proxy directory: %w", err)
	}
	found, err := find(c.Dir, k.reportStack)
	if err != nil {
		return nil, fmt.Errorf("find running proxy: %w", err)
	}
	for _, r := range found {
		k.adopt(r)
	}
	return k, nil
}

// adopt takes over a process of an earlier daemon's, with its sockets.
func (k *Keeper) adopt(r *remote) {
	reply, err := r.ask(message{Do: tell})
	var left refusal
	if errors.As(err, &left) { // it is just about to end
		r.hangUp()
		return
	}
	if err != nil {
		k.config.Log.Warn("killing unresponsive proxy", "socket", r.path, "err", err)
		k.reportCrash(r)
		r.kill()
		return
	}
	r.meet(reply.PID)
	if reply.Left {
		k.staying = append(k.staying, r)
		return
	}
	for i, name := range reply.Sockets {
		r.has[name] = true
		if _, there := k.sockets[name]; there {
			closeAll(reply.sockets[i : i+1])
		} else {
			k.putSocket(name, reply.sockets[i])
		}
	}
	if reply.Build == k.config.Build && k.now == nil {
		k.now = r
		go k.watch(r)
	} else {
		k.former = append(k.former, r)
	}
}

// Names lists the sockets. It does not wait for the process, so a hung one cannot delay the node's
// heartbeats.
func (k *Keeper) Names() []string {
	k.socketsMu.Lock()
	defer k.socketsMu.Unlock()
	return slices.Sorted(maps.Keys(k.sockets))
}

func (k *Keeper) putSocket(name string, fd int) {
	k.socketsMu.Lock()
	defer k.socketsMu.Unlock()
	k.sockets[name] = fd
}

func (k *Keeper) closeSocket(name string) {
	k.socketsMu.Lock()
	defer k.socketsMu.Unlock()
	if socket, there := k.sockets[name]; there {
		closeAll([]int{socket})
		delete(k.sockets, name)
	}
}

// Add gives the process a copy of a socket, with the next table.
func (k *Keeper) Add(name string, from syscall.Conn) error {
	socket, err := Copy(from)
	if err != nil {
		return fmt.Errorf("duplicate socket %s: %w", name, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.remove(name)
	k.putSocket(name, socket)
	return nil
}

// Socket has do look at a socket. It reports whether there is one of that name. Like Names, it
// does not wait for the process.
func (k *Keeper) Socket(name string, do func(fd int)) bool {
	k.socketsMu.Lock()
	defer k.socketsMu.Unlock()
	socket, there := k.sockets[name]
	if there {
		do(socket)
	}
	return there
}

// Remove closes sockets, in the process too.
func (k *Keeper) Remove(names ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.remove(names...)
}

func (k *Keeper) remove(names ...string) {
	var served []string
	for _, name := range names {
		k.closeSocket(name)
		if k.now != nil && k.now.has[name] {
			served = append(served, name)
			delete(k.now.has, name)
		}
	}
	if len(served) == 0 {
		return
	}
	if _, err := k.now.ask(message{Do: serve, Closed: served}); err != nil {
		k.config.Log.Warn("proxy failed to close sockets; restarting it", "err", err)
		k.reportCrash(k.now)
		k.now.kill()
	}
}

// Serve has the process serve by a table, and returns once it does. change is
// enough for one that has the table before this one; nil means that nothing is.
func (k *Keeper) Serve(change []byte, table func() ([]byte, error)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.table, k.closed = table, false
	defer k.tellStaying(change)
	if k.now != nil && k.now.told && change != nil {
		err := k.now.serve(change, k.sockets)
		if err == nil {
			return nil
		}
		k.config.Log.Warn("proxy failed to apply an update; sending the full table", "err", err)
	}
	return k.serve()
}

// serve has a process of this build serve by the whole table, and former ones
// leave.
func (k *Keeper) serve() error {
	table, err := k.table()
	if err != nil {
		return err
	}
	if k.now != nil {
		var refused refusal
		if err = k.now.serve(table, k.sockets); errors.As(err, &refused) {
			return fmt.Errorf("configure proxy: %w", err)
		}
		if err != nil {
			k.reportCrash(k.now)
			k.now.kill()
			k.now = nil
		}
	}
	if k.now == nil {
		started, failed := k.start()
		if failed != nil {
			return errors.Join(err, failed)
		}
		if err := started.serve(table, k.sockets); err != nil {
			k.reportStack(started.path)
			started.kill()
			return fmt.Errorf("configure proxy: %w", err)
		}
		k.now = started
		go k.watch(started)
	}
	for _, r := range k.former {
		if err := k.succeed(r); err != nil {
			k.config.Log.Warn("killing previous proxy and dropping its connections", "pid", r.pid(), "err", err)
			k.reportStack(r.path)
			r.kill()
		}
	}
	k.former = nil
	return nil
}

// tellStaying gives the table to processes that have left. One that does not take it ends
// its clients by the last one.
func (k *Keeper) tellStaying(change []byte) {
	staying := k.staying[:0]
	for _, r := range k.staying {
		table, err := change, error(nil)
		if !r.told || change == nil {
			table, err = k.table()
		}
		if err == nil {
			_, err = r.ask(message{Do: serve, body: table})
		}
		if err != nil {
			r.hangUp()
			k.reportStack(r.path)
			r.forgetEnded()
			continue
		}
		r.told = true
		staying = append(staying, r)
	}
	clear(k.staying[len(staying):])
	k.staying = staying
}

// succeed has a former process leave, and the one of now go on with what it had
// begun.
func (k *Keeper) succeed(former *remote) error {
	reply, err := former.ask(message{Do: leave})
	if err != nil {
		return err
	}
	defer closeAll(reply.sockets)
	if reply.Stays {
		k.staying = append(k.staying, former)
	} else {
		former.hangUp()
	}
	k.config.Log.Info("new proxy took over", "pid", k.now.pid(), "former", former.pid())
	_, err = k.now.ask(message{Do: serve, Sockets: reply.Sockets, sockets: reply.sockets})
	return err
}

// Ask has the process that serves at present answer a question: during a change of
// builds the former one. If there is none, start says whether to start one; else
// there is no answer.
func (k *Keeper) Ask(question []byte, start bool) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	asked := k.now
	if len(k.former) > 0 {
		asked = k.former[0]
	}
	if asked == nil && start {
		started, err := k.start()
		if err != nil {
			return nil, err
		}
		k.now, asked = started, started
		go k.watch(started)
	}
	if asked == nil {
		return nil, nil
	}
	reply, err := asked.ask(message{Do: ask, body: question})
	return reply.body, err
}

// AskAll has all processes answer a question that have clients: also those that have left.
func (k *Keeper) AskAll(question []byte) (answers [][]byte, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range slices.Concat([]*remote{k.now}, k.former, k.staying) {
		if r == nil {
			continue
		}
		reply, failed := r.ask(message{Do: ask, body: question})
		if failed == nil {
			answers = append(answers, reply.body)
		} else if !slices.Contains(k.staying, r) { // which ends when its last client does
			err = errors.Join(err, failed)
		}
	}
	return answers, err
}

// How long a Keeper waits before it starts another process in place of one that
// has died: at first, and at most.
const (
	soon  = 50 * time.Millisecond
	later = 10 * time.Second
)

// watch starts another process when this one has ended by itself.
func (k *Keeper) watch(r *remote) {
	<-r.over
	for pause := soon; k.replace(r); pause = min(2*pause, later) {
		time.Sleep(pause)
	}
}

// replace reports whether it has to be tried again.
func (k *Keeper) replace(died *remote) (again bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now == died {
		k.now = nil
		k.reportCrash(died)
		k.config.Log.Warn("proxy exited; restarting it", "pid", died.pid(), "said", died.lastWords())
	}
	if k.closed || k.now != nil || k.table == nil {
		return false
	}
	err := k.serve()
	if err != nil {
		k.config.Log.Error("failed to start proxy; retrying", "err", err)
	}
	return err != nil
}

// Close leaves the process to itself. One that is no process of its own ends.
func (k *Keeper) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.close(len(k.config.Arguments) == 0)
}

// End ends the process with all that it serves.
func (k *Keeper) End() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.close(true)
}

func (k *Keeper) close(end bool) {
	k.closed = true
	for _, r := range slices.Concat(k.former, k.staying, []*remote{k.now}) {
		if r == nil {
			continue
		}
		if end {
			reply, _ := r.ask(message{Do: leave}) // it may have ended
			cutOff(reply.sockets)
			r.end()
		}
		r.hangUp()
	}
	for name := range k.sockets {
		k.closeSocket(name)
	}
	k.now, k.former, k.staying, k.table = nil, nil, nil, nil
}
