package main

import (
	"bufio"
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

//go:embed clustered_client.py
var clusteredClient string

const (
	scanInterval = time.Second           // for new servers
	exitInterval = 20 * time.Millisecond // etcd restarts in less than a second
)

// An incarnation is one server process of a member.
//
// If it has joined, it was available at most from notBefore until notAfter. Both bounds come from
// evidence that it was unavailable, so a slow client or scan cannot cause a violation.
type incarnation struct {
	id, member, node    string // the ID is that of lab.Process, and the member is its hostname
	joined, exited      bool
	notBefore, notAfter time.Time // notAfter is zero while it serves
}

func (i incarnation) String() string { return i.member + " on " + i.node }

func (i incarnation) pid() string {
	pid, _, _ := strings.Cut(i.id, ":")
	return pid
}

func (i incarnation) availableAt(t time.Time) bool {
	return i.joined && !t.Before(i.notBefore) && (i.notAfter.IsZero() || t.Before(i.notAfter))
}

// fewestAvailable returns the smallest set of members that was available at any time since a given one.
func fewestAvailable(history []incarnation, since time.Time) (fewest []string, at time.Time) {
	available := func(t time.Time) (members []string) {
		for _, i := range history {
			if i.availableAt(t) && !slices.Contains(members, i.member) {
				members = append(members, i.member)
			}
		}
		return members
	}
	fewest, at = available(since), since
	for _, i := range history {
		if members := available(i.notAfter); i.notAfter.After(since) && len(members) < len(fewest) {
			fewest, at = members, i.notAfter
		}
	}
	return fewest, at
}

// A memberWatch finds an application's servers in /proc, and attaches a writing client to each. It
// never asks gitswarm.
type memberWatch struct {
	run *run
	app clusteredApp
	log commitLog

	mu           sync.Mutex
	incarnations []*incarnation
}

func (w *memberWatch) history() (all []incarnation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range w.incarnations {
		all = append(all, *i)
	}
	return all
}

// running returns the processes that exist, sorted by member.
func (w *memberWatch) running() []incarnation {
	running := slices.DeleteFunc(w.history(), func(i incarnation) bool { return i.exited })
	slices.SortFunc(running, func(a, b incarnation) int { return strings.Compare(a.member, b.member) })
	return running
}

// watch blocks until the context is canceled.
func (w *memberWatch) watch(ctx context.Context) {
	var clients sync.WaitGroup
	defer clients.Wait()
	detach := map[*incarnation]context.CancelFunc{}
	for sleep.For(ctx, scanInterval) == nil {
		servers := w.serversBelow(filepath.Dir(w.run.nodes[0].Dir))
		for i, stop := range detach {
			if _, runs := servers[i.id]; runs {
				delete(servers, i.id)
				continue
			}
			stop()
			delete(detach, i)
			w.record(i, "exited", time.Now())
		}
		for _, i := range w.locate(servers) {
			attached, stop := context.WithCancel(ctx)
			detach[i] = stop
			clients.Go(func() { w.write(attached, i) })
			clients.Go(func() { w.awaitExit(attached, i) })
		}
	}
}

func (w *memberWatch) awaitExit(ctx context.Context, i *incarnation) {
	executable := filepath.Join("/proc", incarnation{id: i.id}.pid(), "exe")
	for sleep.For(ctx, exitInterval) == nil {
		if _, err := os.Readlink(executable); err != nil {
			w.record(i, "exited", time.Now())
			return
		}
	}
}

// startOf returns the start time in the ID of a lab.Process, which counts clock ticks since the boot.
func startOf(id string) time.Time {
	const tick = 10 * time.Millisecond // USER_HZ
	var pid, ticks int64
	_, _ = fmt.Sscanf(id, "%d:%d", &pid, &ticks) // without them, the start is too early, which is safe
	var uptime unix.Timespec
	now := time.Now()
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) // it fails only for an unknown clock
	return now.Add(time.Duration(ticks)*tick - time.Duration(uptime.Nano()))
}

// serversBelow maps the IDs of the servers in a directory's containers to their hostnames.
func (w *memberWatch) serversBelow(dir string) map[string]string {
	processes, err := lab.Processes(w.app.executable, dir)
	w.run.expect(checkHarness, err)
	servers := map[string]string{}
	for _, p := range processes {
		if p.First {
			servers[p.ID] = p.Hostname
		}
	}
	return servers
}

// locate finds the nodes of new servers, and adds them to the history.
func (w *memberWatch) locate(servers map[string]string) (added []*incarnation) {
	for _, n := range w.run.nodes {
		if len(added) == len(servers) {
			break
		}
		for id := range w.serversBelow(n.Dir) {
			if member, isNew := servers[id]; isNew {
				added = append(added, &incarnation{id: id, member: member, node: n.Name, notBefore: startOf(id)})
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.incarnations = append(w.incarnations, added...)
	return added
}

// record notes an event of clustered_client.py, or that the process has exited.
func (w *memberWatch) record(i *incarnation, event string, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch event {
	case "joining":
		i.notBefore = at
	case "joined":
		i.joined = true
		w.run.logf("%s has joined", i)
	case "closed", "exited":
		i.exited = i.exited || event == "exited"
		if i.notAfter.IsZero() {
			i.notAfter = time.Now()
			w.run.logf("%s has stopped", i)
		}
	}
}

// client returns a command that runs clustered_client.py next to a server. Debian's Python has the drivers.
func (w *memberWatch) client(ctx context.Context, i incarnation, args ...string) *exec.Cmd {
	enter := []string{"--target", i.pid(), "--net", "/usr/bin/python3", "-c", clusteredClient, w.app.name}
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = new(bytes.Buffer)
	return cmd
}

// ask runs a client to its end, and returns the words that it printed.
func (w *memberWatch) ask(ctx context.Context, i incarnation, command string) ([]string, error) {
	cmd := w.client(ctx, i, command)
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w: %s", command, i, err, lastLine(fmt.Sprint(cmd.Stderr)))
	}
	return strings.Fields(string(output)), nil
}

// write writes through one server until the context is canceled.
func (w *memberWatch) write(ctx context.Context, i *incarnation) {
	cmd := w.client(ctx, incarnation{id: i.id}, "write", i.id)
	output, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		if ctx.Err() == nil {
			w.run.failf(checkHarness, "start a client: %v", err)
		}
		return
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var event, value string
		var nanoseconds int64
		_, _ = fmt.Sscan(lines.Text(), &event, &nanoseconds, &value) // most events have no value
		if event == "acknowledged" {
			w.log.add(commit{note: value, client: attachedClient, node: i.node, acked: time.Unix(0, nanoseconds)})
		} else {
			w.record(i, event, time.Unix(0, nanoseconds))
		}
	}
	if err := cmd.Wait(); ctx.Err() == nil { // the server may have exited before the client started
		w.run.logf("the client of %s has exited: %v: %s", i.member, err, lastLine(fmt.Sprint(cmd.Stderr)))
	}
}
