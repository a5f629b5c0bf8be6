package supervisor

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"
)

func TestSIGTERMIsNotACrashButSIGKILLIs(t *testing.T) {
	for sig, want := range map[syscall.Signal]int{syscall.SIGTERM: 0, syscall.SIGKILL: 1} {
		d := newDesk(t)
		crashes := 0
		d.mu.Lock()
		d.config.Crashed = func([]byte) { crashes++ }
		process := d.now
		d.mu.Unlock()
		if err := process.process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		<-process.over
		d.serve("second")
		if d.End(); crashes != want {
			t.Errorf("%s: got %d reports, want %d", sig, crashes, want)
		}
	}
}

func TestACrashIsReportedOnceWithItsStack(t *testing.T) {
	for name, withDaemon := range map[string]bool{"with a daemon": true, "without a daemon": false} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			outputs := make(chan string, 10)
			reopen := func() {
				k, err := Open(Config{
					Dir: d.dir, Arguments: []string{"proxy", "one"}, Build: "one", Log: slog.New(slog.DiscardHandler),
					Crashed: func(output []byte) { outputs <- string(output) },
				})
				if err != nil {
					t.Fatal(err)
				}
				d.Keeper = k
			}
			process := d.now
			if d.Close(); withDaemon {
				reopen()
			}
			if err := process.process.Signal(syscall.SIGQUIT); err != nil {
				t.Fatal(err)
			}
			if <-process.over; !withDaemon {
				reopen()
			}
			d.serve("second")
			d.End()
			if len(outputs) != 1 {
				t.Fatalf("got %d reports, want 1", len(outputs))
			}
			if output := <-outputs; !strings.Contains(output, "supervisor.Run") {
				t.Errorf("the report lacks the stack:\n%s", output)
			}
		})
	}
}
