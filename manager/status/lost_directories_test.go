package status

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestHostDirectoryOnADeadNodeHasAWayOut(t *testing.T) {
	e := newEstate()
	e.db().Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}
	e.down(1)
	next := swarm.Task{Service: "shop/db", Slot: 1, Node: "w2", DataNode: "w1", Created: noon.Add(-time.Minute)}
	next.Status = swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Since: noon}
	e.Tasks["shop"] = append(e.Tasks["shop"], next)
	want := []string{"gitswarm node inspect w1", "gitswarm volume abandon /srv/db --node w1"}
	if got := e.lostDirectoryProblems(); len(got) != 1 || !slices.Equal(commandsOf(got[0]), want) {
		t.Fatalf("got %+v, want the commands %q", got, want)
	}
	for _, p := range New(e.Snapshot).Problems {
		if p.Code == codeTaskRejected || p.Code == codeStackDown && p.Cause == "" {
			t.Errorf("got %+v, want the lost node as the only cause", p)
		}
	}
	next.Created, next.Status = noon, swarm.TaskStatus{State: swarm.TaskHealthy, Started: noon}
	e.Tasks["shop"] = append(e.Tasks["shop"], next)
	if got := e.lostDirectoryProblems(); len(got) != 0 {
		t.Errorf("got %+v after the service has found its files on another node", got)
	}
}

func TestRemovalWarnsOnlyOfHostDirectoriesWithData(t *testing.T) {
	claims := hostdir.Claims{{Node: "w1", Path: "/srv/db"}, {Node: "w1", Path: "/srv/cache", Empty: true}, {Node: "w2", Path: "/srv/other"}}
	if got := newEstate().HostDirectoryWarnings("w1", claims); len(got) != 1 {
		t.Errorf("got %q, want one warning about /srv/db", got)
	}
}
