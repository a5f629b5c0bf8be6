package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestVolumeMoveKeepsEveryRow moves PostgreSQL's volume under write load. The first attempt fails
// because the receiving daemon is killed during the transfer.
func TestVolumeMoveKeepsEveryRow(t *testing.T) {
	a := startApplication(t)
	from := a.hostOf("db")
	to := a.others(from)[0]

	a.beginPhase("the volume grows", noFailures)
	a.on(from, 0, "exec", "guestbook/db", "--", "sh", "-c", "head -c 200000000 /dev/urandom >/var/lib/postgresql/data/ballast")
	a.beginPhase("a move is interrupted", anyFailure)
	a.interruptMove(from, to)
	a.waitHealthy()
	if now := a.hostOf("db"); now != from {
		t.Errorf("after a failed move, the database runs on %s, want %s", now.Name, from.Name)
	}
	a.beginPhase("the volume has not moved", noFailures)
	pause(t, time.Second)

	a.beginPhase("the volume moves", anyFailure)
	began := time.Now()
	output := a.on(from, 0, "volume", "move", "guestbook/data", to.Name)
	t.Logf("moved in %s:\n%s", time.Since(began).Round(100*time.Millisecond), output)
	expect(t, "move output", output, "volume guestbook/data is on "+to.Name)
	a.waitHealthy()
	if now := a.hostOf("db"); now != to {
		t.Errorf("the database runs on %s, want %s", now.Name, to.Name)
	}
	a.beginPhase("the volume has moved", noFailures)
	pause(t, time.Second)
	expect(t, "the volumes", a.on(from, 0, "volume", "ls"), "moved to "+to.Name, "removed in 23h")

	a.on(from, 0, "volume", "rm", "guestbook/data", "--node", from.Name)
	a.until("the files from before the move are gone", func() bool { return !globExists(volumePath(from, "guestbook/data")) })
	a.expectNoCrash("")
	a.expectEveryRow(a.stopLoad(t))
}

// interruptMove starts a move and kills the receiving daemon once the transfer has begun. It returns
// when that node is back.
func (a *application) interruptMove(from, to *lab.Host) {
	a.t.Helper()
	type result struct {
		output string
		exit   int
	}
	ended := make(chan result, 1)
	go func() {
		output, exit := from.Run(a.t.Context(), "volume", "move", "guestbook/data", to.Name)
		ended <- result{output, exit}
	}()
	partial := volumePath(to, ".standby/guestbook%2Fdata")
	// The receiver first pulls the database's image, so this may take as long as a deployment.
	must(a.t, lab.Poll(a.t.Context(), 4*time.Minute, "the transfer has started", func() bool {
		return globExists(partial) || len(ended) > 0
	}))
	if len(ended) > 0 {
		a.t.Fatalf("the move ended before it was interrupted:\n%s", (<-ended).output)
	}
	to.Kill()
	end := <-ended
	if end.exit != 1 {
		a.t.Errorf("interrupted move exited with %d, want 1", end.exit)
	}
	expect(a.t, "output of the interrupted move", end.output, "was not moved", " on "+from.Name)

	must(a.t, to.StartDaemon(a.t.Context()))
	a.until(to.Name+" has reconnected", func() bool { return a.connected(to) })
	a.waitNodeState(to, "ready")
	a.until("the partial copy is removed", func() bool {
		return !globExists(partial) && !globExists(volumePath(to, "guestbook/data"))
	})
}

// volumePath joins pattern to the volumes directory of h.
func volumePath(h *lab.Host, pattern string) string {
	return filepath.Join(h.Dir, "data", "volumes", pattern)
}

func globExists(pattern string) bool {
	found, err := filepath.Glob(pattern)
	if err != nil || len(found) == 0 {
		return false
	}
	_, err = os.Lstat(found[0])
	return err == nil
}
