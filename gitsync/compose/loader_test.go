package compose

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
)

// newWorker returns a worker whose child loads all projects of a test, as it would those of a
// commit. Starting a child costs as much as ten loads.
func newWorker(t *testing.T) *worker {
	w := &worker{limits: Limits{Folder: t.TempDir()}.withDefaults()}
	t.Cleanup(w.close)
	return w
}

func TestAChildThatIsReadyServesOneCommit(t *testing.T) {
	l := Loader{Limits: Limits{Folder: t.TempDir()}}
	defer l.Close()
	l.Prepare(t.Context())
	ready := l.ready
	if ready == nil {
		t.Fatal("no child is ready")
	}
	if l.Prepare(t.Context()); l.ready != ready {
		t.Error("a second child was started beside the one that is ready")
	}

	projects := []Project{{Dir: "shop"}, {Dir: "shop"}, {Dir: "shop"}}
	for i, result := range l.LoadAll(t.Context(), simple, projects) {
		if result.Err != nil {
			t.Errorf("project %d: %v", i, result.Err)
		}
	}
	another := l.ready
	l.Close()
	if another != nil || ready.cmd.ProcessState == nil {
		t.Error("the child lives on after the commit that it loaded")
	}
}

func TestAWaitingChildUnmapsMostOfTheBinary(t *testing.T) {
	mapped := func(c *child) (kib int) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid))
		_, rest, _ := strings.Cut(string(status), "RssFile:")
		if _, scanErr := fmt.Sscan(rest, &kib); err != nil || scanErr != nil {
			t.Fatalf("read the child's memory: %v, %v", err, scanErr)
		}
		return kib
	}
	busy := newWorker(t)
	if _, err := busy.load(t.Context(), simple, Project{Dir: "shop"}); err != nil {
		t.Fatal(err)
	}
	limit := mapped(busy.child) / 2
	if limit == 0 {
		t.Skip("the binary is on tmpfs")
	}

	l := Loader{Limits: Limits{Folder: t.TempDir()}}
	defer l.Close()
	l.Prepare(t.Context())
	for mapped(l.ready) > limit { // the test times out if the child keeps its pages
		time.Sleep(10 * time.Millisecond)
	}
}

func TestAReadyChildThatDiedIsNoFaultOfTheNextProject(t *testing.T) {
	l := Loader{Limits: Limits{Folder: t.TempDir()}}
	defer l.Close()
	l.Prepare(t.Context())
	if err := l.ready.cmd.Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for l.ready.alive() {
		runtime.Gosched()
	}
	if result := l.LoadAll(t.Context(), simple, []Project{{Dir: "shop"}})[0]; result.Err != nil {
		t.Error(result.Err)
	}
}

func TestAChildThatDiesOfEarlierProjectsIsNoFaultOfTheNext(t *testing.T) {
	w := worker{limits: Limits{Folder: t.TempDir()}.withDefaults()}
	defer w.close()
	for range 2 {
		if _, err := w.load(t.Context(), simple, Project{Dir: "shop"}); err != nil {
			t.Fatal(err)
		}
		if err := w.child.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyANewChildThatRunsOutOfCPUTimeRefusesAProject(t *testing.T) {
	// Each child loads one project, and runs out of CPU time on the next.
	limits := program(t, `printf '\0\0\0\3\241\4\240'; echo 'out of CPU time' >&2; printf '\377\377\377\377'; exec cat >/dev/null`)
	limits.Wall = time.Minute
	w := worker{limits: limits}
	defer w.close()
	for range 3 {
		if got, err := w.render(t.Context(), &files.Confined{}, Project{Dir: "shop"}); err != nil || len(got.Findings) > 0 {
			t.Fatalf("got %v, %v", got.Findings, err)
		}
	}
}

// TestNoWarningPassesForTheReasonWhyAChildEnded: compose-go writes one about version:.
func TestNoWarningPassesForTheReasonWhyAChildEnded(t *testing.T) {
	w := worker{limits: Limits{Folder: t.TempDir()}.withDefaults()}
	_, err := w.load(t.Context(), treeOf("version: '3'\nservices: {web: {image: web}}\n"), Project{Dir: "shop"})
	c := w.child
	w.close()
	if err != nil {
		t.Fatal(err)
	}
	if said := c.stderr.text(); said != "" {
		t.Errorf("the child said %q", said)
	}
}

func TestNoChildLeavesAFolder(t *testing.T) {
	l := Loader{Limits: Limits{Folder: t.TempDir()}}
	l.Prepare(t.Context())
	l.LoadAll(t.Context(), simple, []Project{{Dir: "shop"}})
	l.Prepare(t.Context())
	l.Close()
	left, err := os.ReadDir(l.Limits.Folder)
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
