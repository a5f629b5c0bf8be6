package supervisor

import (
	"errors"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// hang suspends the process and sets how long the Keeper waits for it.
func (d *desk) hang(timeout time.Duration) (pid int) {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	pid, d.now.timeout = d.now.pid(), timeout
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		d.t.Fatal(err)
	}
	if err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WSTOPPED, nil); err != nil {
		d.t.Fatal(err)
	}
	return pid
}

func TestAHungProcessIsReplaced(t *testing.T) {
	d := newDesk(t)
	d.hang(50 * time.Millisecond)
	if _, err := d.AskAll([]byte("lost")); !errors.Is(err, errHung) {
		t.Errorf("a query to a hung process returned %v", err)
	}
	d.want("after the timeout", "first")
	if response, err := d.Ask([]byte("next"), false); err != nil || string(response) != "next!" {
		t.Errorf("the next query returned %q, %v", response, err)
	}
}

func TestSocketLookupsDoNotWaitForAHungProcess(t *testing.T) {
	d := newDesk(t)
	pid := d.hang(patience)
	queried := make(chan error)
	go func() {
		_, err := d.AskAll(nil)
		queried <- err
	}()
	for d.mu.TryLock() { // until the query is in progress
		d.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
	if names := d.Names(); !slices.Equal(names, []string{"a"}) {
		t.Errorf("Names() = %q", names)
	}
	if !d.Socket("a", func(int) {}) {
		t.Error("the socket was not found")
	}
	_ = unix.Kill(pid, unix.SIGCONT)
	if err := <-queried; err != nil {
		t.Errorf("the lookups returned only after the query had timed out: %v", err)
	}
}
