package cutover

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/internal/migrate/migrationlock"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// twoNodes is a migration that node w1 coordinates for a stack whose data is on w2.
type twoNodes struct {
	*testing.T
	coordinator
	swarm       *fakeSwarm
	participant participant
	done        chan error // result of the command on w2
}

func newTwoNodes(t *testing.T) *twoNodes {
	swarm := &fakeSwarm{services: []docker.Service{dockerService("shop", "shop_db")}}
	g := newFakeMigration(t, phaseNone)
	a := &twoNodes{
		T: t, swarm: swarm, done: make(chan error),
		coordinator: coordinator{engine: swarm.manager(t, "w1"), stack: "shop", participants: []string{"w2"}, timeout: time.Minute},
		participant: participant{migration: g.migration, engine: swarm.manager(t, "w2")},
	}
	a.must(errors.Join(os.RemoveAll(g.volumes[0].gitswarmDir), g.savePhase(phaseNone), a.engine.claim(t.Context(), "shop")))
	return a
}

func (a *twoNodes) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

// startParticipant runs the command on w2 as soon as w1 lists it as a participant.
func (a *twoNodes) startParticipant(back bool) {
	go func() {
		for {
			if state, err := a.participant.engine.readClaim(a.Context(), "shop"); err != nil || len(state.Parts) > 0 {
				a.done <- errors.Join(err, a.participant.run(a.Context(), back))
				return
			}
			_ = sleep.For(a.Context(), pollInterval)
		}
	}()
}

func (a *twoNodes) checkRows(dir, want string, wantBlocked bool) {
	a.Helper()
	rows, err := os.ReadFile(filepath.Join(dir, "rows"))
	a.must(err)
	blocked, err := migrationlock.Locked(a.participant.dataDir, "shop")
	if err != nil || string(rows) != want || blocked != wantBlocked {
		a.Errorf("w2: rows = %q, want %q; blocked = %v, err = %v", rows, want, blocked, err)
	}
}

func TestMigratesVolumesOnMultipleNodes(t *testing.T) {
	a := newTwoNodes(t)
	dockerDir, gitswarmDir := a.participant.volumes[0].dockerDir, a.participant.volumes[0].gitswarmDir
	a.startParticipant(false)
	a.must(a.call(t.Context(), reqCopy))
	a.checkRows(gitswarmDir, "old", true)
	writeFile(t, filepath.Join(dockerDir, "rows"), "last")
	a.must(a.call(t.Context(), reqRest))
	a.checkRows(gitswarmDir, "last", true)
	a.must(a.call(t.Context(), reqStart))
	a.checkRows(gitswarmDir, "last", false)
	_, err := a.send(t.Context(), reqStay)
	a.must(errors.Join(err, <-a.done))

	a.startParticipant(true)
	a.must(a.call(t.Context(), reqFetch))
	writeFile(t, filepath.Join(gitswarmDir, "rows"), "newer")
	a.must(a.call(t.Context(), reqReturn))
	a.checkRows(dockerDir, "newer", false)
	a.must(errors.Join(a.engine.unclaim(t.Context(), "shop"), <-a.done))
	if a.participant.record.Phase != phaseNone {
		t.Errorf("w2 is in phase %q, want none", a.participant.record.Phase)
	}
}

// TestReverseSurvivesRepeatedRequests simulates a coordinator that is killed and restarted while
// the participant keeps running.
func TestReverseSurvivesRepeatedRequests(t *testing.T) {
	a := newTwoNodes(t)
	a.startParticipant(false)
	a.must(errors.Join(a.call(t.Context(), reqCopy), a.call(t.Context(), reqRest), a.call(t.Context(), reqStart)))
	_, err := a.send(t.Context(), reqStay)
	a.must(errors.Join(err, <-a.done))
	dockerDir, gitswarmDir := a.participant.volumes[0].dockerDir, a.participant.volumes[0].gitswarmDir
	writeFile(t, filepath.Join(gitswarmDir, "rows"), "newer")

	a.startParticipant(true)
	for range 3 {
		a.must(errors.Join(a.call(t.Context(), reqFetch), a.call(t.Context(), reqReturn)))
		a.checkRows(dockerDir, "newer", false)
	}
	a.must(errors.Join(a.engine.unclaim(t.Context(), "shop"), <-a.done))
}

// TestParticipantErrorFailsMigration uses a participant whose gitswarm volume has data that is not
// in Docker.
func TestParticipantErrorFailsMigration(t *testing.T) {
	a := newTwoNodes(t)
	writeFile(t, filepath.Join(a.participant.volumes[0].gitswarmDir, "rows"), "by hand")
	past := time.Now().Add(-time.Hour)
	a.must(errors.Join(a.participant.watermark.touch(), os.Chtimes(a.participant.watermark.file(), past, past)))
	a.startParticipant(false)
	checkError(t, a.call(t.Context(), reqCopy), "node two: gitswarm volume data has data that is not in Docker")
	checkError(t, <-a.done, "data that is not in Docker")
	a.checkRows(a.participant.volumes[0].gitswarmDir, "by hand", false)
}

// TestDataIsKeptWhenCoordinatorIsLost covers the loss of the coordinator. No other node knows that
// the stack is running in gitswarm.
func TestDataIsKeptWhenCoordinatorIsLost(t *testing.T) {
	a := newTwoNodes(t)
	a.startParticipant(false)
	a.must(errors.Join(a.call(t.Context(), reqCopy), a.call(t.Context(), reqRest), a.call(t.Context(), reqStart)))
	*a.swarm.services[0].Spec.Mode.Replicated.Replicas = 0
	a.must(a.engine.unclaim(t.Context(), "shop")) // like `docker config rm`
	checkError(t, <-a.done, "gitswarm has the latest data")

	past := time.Now().Add(-time.Hour)
	a.must(os.Chtimes(a.participant.watermark.file(), past, past))
	writeFile(t, filepath.Join(a.participant.volumes[0].gitswarmDir, "rows"), "newer")
	a.engine = a.swarm.manager(t, "w3")
	a.startParticipant(false)
	if checkError(t, a.call(t.Context(), reqCopy), "data that is not in Docker"); t.Failed() {
		return // the participant is still waiting for requests
	}
	checkError(t, <-a.done, "data that is not in Docker")
	a.checkRows(a.participant.volumes[0].gitswarmDir, "newer", false)
}

// TestRerunReleasesWaitingParticipants simulates a coordinator that was killed after completing the
// migration but before notifying the participants.
func TestRerunReleasesWaitingParticipants(t *testing.T) {
	a := newTwoNodes(t)
	a.startParticipant(false)
	a.must(errors.Join(a.call(t.Context(), reqCopy), a.call(t.Context(), reqRest), a.call(t.Context(), reqStart)))
	a.engine.record.Away = map[string]string{"data": "w2"}
	first := &migration{stack: "shop", origin: a.engine, record: record{Phase: phaseMoved, Away: a.engine.record.Away}}
	checkError(t, first.forward(t.Context()), "already running in gitswarm")
	a.must(<-a.done)
}

// TestMissingParticipantCausesNoDowntime simulates a participant that was interrupted while
// waiting.
func TestMissingParticipantCausesNoDowntime(t *testing.T) {
	a := newTwoNodes(t)
	_, err := a.engine.updateClaim(t.Context(), "shop", func(n *claimState) { n.Parts = map[string]ack{"w2": {Problem: "ended"}} })
	a.must(err)
	first := &migration{stack: "shop", origin: a.engine, out: io.Discard, timeout: time.Minute, writers: []string{"shop_db"}, record: record{Away: map[string]string{"data": "w2"}}}
	checkError(t, first.cutOver(t.Context()), "node two: ended")
	if isScaledDown(a.swarm.services[0].Spec) {
		t.Error("database was stopped in Docker")
	}
}

// TestUnresponsiveParticipantTimesOut covers the final copy, during which the databases are
// stopped.
func TestUnresponsiveParticipantTimesOut(t *testing.T) {
	a := newTwoNodes(t)
	a.timeout = time.Millisecond
	checkError(t, a.call(t.Context(), reqRest), "node two has volumes of the stack but is not responding")
}

func TestCheckRemoteNodes(t *testing.T) {
	swarm := &fakeSwarm{}
	db := dockerService("shop", "shop_db", mount.Mount{Type: mount.TypeVolume, Source: "shop_data", Target: "/data"})
	d := swarmStack{stack: "shop", node: "w1", services: []docker.Service{db}, remote: map[string]string{"data": "w2"}}
	checkError(t, swarm.manager(t, "w1").checkRemoteNodes(t.Context(), d), "node two, which is not a Swarm manager; run `docker node promote two` here, then run the same command there")
	agent := dockerService("shop", "shop_agent", mount.Mount{Type: mount.TypeVolume, Source: "shop_seen", Target: "/data"})
	agent.Spec.Mode = docker.ServiceMode{Global: &docker.GlobalService{}} // pinned to w1
	both := d
	both.services = []docker.Service{db, agent}
	checkError(t, swarm.manager(t, "w1").checkRemoteNodes(t.Context(), both), "")
	for files, want := range map[string]string{"w3": "", "w4": "node four, which is down", "w5": "has left the Swarm"} {
		d.remote = map[string]string{"data": "w2", "files": files}
		checkError(t, swarm.manager(t, "w1").checkRemoteNodes(t.Context(), d), want)
	}
}
