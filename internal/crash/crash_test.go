package crash

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const secret = "hunter2"

// endings are the ways in which a child process ends its session.
var endings = map[string]func(*Session){
	"clean": func(s *Session) { s.End(nil) },
	"error": func(s *Session) { s.End(errors.New(secret + "\npanic: " + secret)) },
	"exit":  func(*Session) { os.Exit(3) },
	"kill":  func(*Session) { syscall.Kill(os.Getpid(), syscall.SIGKILL); time.Sleep(time.Hour) },
	"quit":  func(*Session) { syscall.Kill(os.Getpid(), syscall.SIGQUIT); time.Sleep(time.Hour) },
	"panic": plantPanic,
	"fatal": unlockTwice,
}

func plantPanic(*Session) { panic(secret + "\n\ngoroutine 1 [running]:\n" + secret + "()\n") }

func unlockTwice(*Session) { new(sync.Mutex).Unlock() }

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "recover without space" {
		syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{})
		Dir(os.Args[2]).Recover()
		Dir(os.Args[2]).Begin("test")
		return
	}
	if len(os.Args) == 3 && endings[os.Args[1]] != nil {
		session, err := Dir(os.Args[2]).Begin("test")
		if err != nil {
			panic(err)
		}
		endings[os.Args[1]](session)
		return
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheNextStartSaysHowADaemonEnded(t *testing.T) {
	for ending, want := range map[string]struct{ summary, details string }{
		"clean": {},
		"error": {"the daemon exited with an error", secret},
		"exit":  {"the daemon was killed", "journalctl"},
		"kill":  {"the daemon was killed", "journalctl"},
		"quit":  {"the daemon was ended by SIGQUIT", "goroutine"},
		"panic": {"the daemon panicked in crash.plantPanic", "crash_test.go:"},
		"fatal": {"the daemon crashed in sync.(*Mutex).Unlock", "crash.unlockTwice"},
	} {
		t.Run(ending, func(t *testing.T) {
			dir := In(t.TempDir())
			exec.Command(os.Args[0], ending, string(dir)).Run()
			if _, pending := dir.Pending(); pending != (want.summary != "") {
				t.Errorf("pending before the next start: %t", pending)
			}
			_, err := dir.Recover()
			must(t, err)
			reports, err := dir.List()
			must(t, err)
			if want.summary == "" && len(reports) == 0 {
				return
			}
			if want.summary == "" || len(reports) != 1 {
				t.Fatalf("got reports %+v, want %+v", reports, want)
			}
			r := reports[0]
			if !strings.HasPrefix(r.Summary, want.summary) || strings.Contains(r.Summary, secret) || !strings.Contains(r.Details, want.details) {
				t.Errorf("got %+v, want %+v and no secret in the summary", r, want)
			}
			if info, err := os.Stat(r.Path); err != nil || info.Mode() != 0o600 {
				t.Errorf("the report is not private: %v, %v", info, err)
			}
		})
	}
}

func TestAnExitWithoutOutputIsExplainedByTheHost(t *testing.T) {
	dir := Dir(t.TempDir())
	then := header{build: "v1 (abc)", pid: 7, boot: "first", oomKills: 2}
	must(t, os.WriteFile(dir.sessionPath(), []byte(then.String()), 0o600))
	for want, now := range map[string]header{
		"without a message": {boot: "first", oomKills: 2},
		"OOM killer":        {boot: "first", oomKills: 3},
		"lost power":        {boot: "second", oomKills: 3},
	} {
		if r, err := dir.readSession(now); err != nil || !strings.Contains(r.Summary, want) {
			t.Errorf("on %+v: got %q (error %v), want %q", now, r.Summary, err, want)
		}
	}
}

func TestARunningDaemonIsNotACrash(t *testing.T) {
	dir := In(t.TempDir())
	session, err := dir.Begin("test")
	must(t, err)
	defer session.End(nil)
	if r, pending := dir.Pending(); pending {
		t.Errorf("got %+v", r)
	}
}

func TestTheStackSurvivesAStartWithoutDiskSpace(t *testing.T) {
	dir := In(t.TempDir())
	exec.Command(os.Args[0], "panic", string(dir)).Run()
	must(t, exec.Command(os.Args[0], "recover without space", string(dir)).Run())
	reports, err := dir.List()
	must(t, err)
	if len(reports) != 1 || reports[0].Summary != "the daemon panicked in crash.plantPanic" || !reports[0].Unsent ||
		!strings.Contains(reports[0].Details, "crash_test.go:") {
		t.Errorf("got %+v", reports)
	}
}

func TestARestartLoopKeepsTheCrashThatStartedIt(t *testing.T) {
	dir, start := Dir(t.TempDir()), time.Now()
	_, err := dir.save(newReport(Daemon, start, "panic: first\n"))
	must(t, err)
	for i := range 3 * maxReports {
		_, err := dir.save(newReport(Daemon, start.Add(time.Duration(i+1)*time.Second), string(ErrorOutput(errors.New("again")))))
		must(t, err)
	}
	_, err = dir.save(newReport(Daemon, start.Add(time.Hour), string(ErrorOutput(errors.New("later")))))
	must(t, err)
	reports, err := dir.List()
	must(t, err)
	var unsent string
	for _, r := range reports {
		if r.Unsent {
			unsent += r.Details
		}
	}
	if want := "panic: first\nexit error: again\nexit error: later\n"; len(reports) != maxReports || unsent != want {
		t.Errorf("got %d reports, with events for %q; want events for %q", len(reports), unsent, want)
	}
}

func TestACrashLoopIsBoundedAndKeepsOtherReports(t *testing.T) {
	dir, start := Dir(t.TempDir()), time.Now()
	_, err := dir.save(newReport(Daemon, start, strings.Repeat("x", 2*maxOutput)))
	must(t, err)
	for i := range 3 * maxReports {
		_, err := dir.save(newReport("floating-ip", start.Add(time.Duration(i+1)*time.Second), fmt.Sprint(i)))
		must(t, err)
	}
	reports, err := dir.List()
	must(t, err)
	if files, _ := os.ReadDir(string(dir)); len(reports) != maxReports+1 || len(files) != len(reports)+2 {
		t.Fatalf("got %d reports in %d files", len(reports), len(files))
	}
	if r := reports[0]; r.Process != Daemon || len(r.Details) != maxOutput || !strings.HasSuffix(r.Details, truncated) {
		t.Errorf("the first report is about the %s and has %d bytes", r.Process, len(r.Details))
	}
	if r := reports[maxReports]; r.Process != "floating-ip" || r.Details != fmt.Sprint(3*maxReports-1) {
		t.Errorf("the newest report is %+v", r)
	}

	must(t, reports[0].MarkSent())
	if reports, _ = dir.List(); reports[0].Unsent || !reports[1].Unsent {
		t.Error("MarkSent did not mark exactly one report")
	}
}
