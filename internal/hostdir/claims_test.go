package hostdir

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var database = &swarm.Service{Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}}}

// cluster replays the uses of /srv/db. Only the service that started last still writes it.
type cluster struct {
	*testing.T
	claims Claims
	uses   []Use
}

func (c *cluster) writes(claim Claim) bool {
	return claim.Service == c.uses[len(c.uses)-1].Task.Service
}

func (c *cluster) start(service swarm.ServiceID, node, dataNode swarm.NodeID, healthy bool) {
	c.Helper()
	for i := range c.uses {
		c.uses[i].Running = false
	}
	task := &swarm.Task{Service: service, Slot: 1, Node: node, DataNode: dataNode, Created: time.Unix(int64(10*len(c.uses)+10), 0)}
	if healthy {
		task.Status.Healthy = task.Created
	}
	c.uses = append(c.uses, Use{Task: task, Path: "/srv/db", Running: true})
	c.observe()
}

func (c *cluster) observe() {
	c.Helper()
	c.claims = c.claims.With(c.claims.Observe(c.uses, c.writes))
	if again := c.claims.Observe(c.uses, c.writes); !again.Empty() {
		c.Fatalf("the same uses change the claims again: %+v", again)
	}
}

func (c *cluster) expectHome(service swarm.ServiceID, want swarm.NodeID) {
	c.Helper()
	if got, _ := c.claims.Home(service, 1, database, func(Claim) bool { return false }); got.Node != want {
		c.Errorf("%s finds its data on %q, want %q; claims: %+v", service, got.Node, want, c.claims)
	}
}

func TestDataFollowsTheLastTaskThatServed(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.start("shop/db", "n2", "", false)
	c.expectHome("shop/db", "n1")
	c.start("shop/db", "n2", "", true)
	c.expectHome("shop/db", "n2")
	c.start("shop/db", "n1", "", true)
	c.expectHome("shop/db", "n1")
	if len(c.claims) != 2 {
		t.Errorf("the files that a drain left on n2 are forgotten: %+v", c.claims)
	}
}

func TestFailoverOnASharedMountMovesTheClaim(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.start("shop/db", "n2", "n1", true)
	if len(c.claims) != 1 || c.claims[0].Node != "n2" {
		t.Errorf("got %+v, want one claim on n2", c.claims)
	}
}

func TestServiceThatReturnsFindsTheDataWhereItsSuccessorLeftIt(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.expectHome("store/db", "n1")
	c.start("store/db", "n1", "n1", true)
	c.start("store/db", "n2", "", true)
	c.expectHome("shop/db", "n2")
}

func TestOwnClaimComesBeforeThatOfAnUnrelatedService(t *testing.T) {
	c := &cluster{T: t}
	c.start("prod/db", "n1", "", true)
	c.start("staging/db", "n2", "", true)
	c.expectHome("prod/db", "n1")
	if claim, found := c.claims.Home("test/db", 1, database, func(Claim) bool { return true }); found {
		t.Errorf("a new service follows one that keeps its directory: %+v", claim)
	}
}

func TestOnlyANewStartRevivesAnAbandonedClaim(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.uses[0].Running, c.claims[0].Released, c.claims[0].Abandoned = false, true, time.Unix(15, 0)
	if c.observe(); c.claims[0].HasData() {
		t.Fatal("a task that has ended revived the claim")
	}
	if c.start("shop/db", "n1", "", true); !c.claims[0].HasData() || c.claims[0].Abandoned.IsZero() {
		t.Errorf("got %+v, want a claim with data that remembers the abandonment", c.claims[0])
	}
}

func TestOnlyDirectoriesThatMayHoldDataAreWatched(t *testing.T) {
	for _, test := range []struct {
		mount swarm.Mount
		want  bool
	}{
		{swarm.Mount{Source: "/srv/example.com", Target: "/uploads"}, true},
		{swarm.Mount{Source: "/usr/local/pgsql", Target: "/data"}, true},
		{swarm.Mount{Source: "/srv/db", Target: "/data", ReadOnly: true}, false},
		{swarm.Mount{Source: "/home/me/app/db", Target: "/data", WorkTree: true}, false},
		{swarm.Mount{Source: "/run/php", Target: "/sockets"}, false},
		{swarm.Mount{Source: "/srv/sockets", Target: "/run/php"}, false},
		{swarm.Mount{Source: "/srv/scratch", Target: "/tmp"}, false},
		{swarm.Mount{Source: "/srv/app.sock", Target: "/app.sock"}, false},
	} {
		if test.mount.Kind = swarm.MountBind; Watched(test.mount, []string{"/data"}) != test.want {
			t.Errorf("%+v: want watched to be %t", test.mount, test.want)
		}
	}
}

func TestFilesThatARenamedServiceLeftBehindAreOutdated(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	task := &swarm.Task{Service: "shop/postgres", Slot: 1, Node: "n2", Created: time.Unix(20, 0)}
	c.uses = append(c.uses, Use{Task: task, Path: "/srv/db", Running: true, StartedEmpty: true})
	if c.observe(); len(c.claims.Outdated("n2")) != 1 {
		t.Errorf("the files on n1 count as a shared mount: %+v", c.claims)
	}
}

func TestAbandonedFilesStayOutdatedAfterATaskThatWaitedForThem(t *testing.T) {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.claims[0].Released, c.claims[0].Abandoned = true, time.Unix(15, 0)
	if c.start("shop/db", "n2", "n1", true); len(c.claims.Outdated("n2")) != 1 {
		t.Errorf("the files on n1 count as a shared mount: %+v", c.claims)
	}
}

// abandonAndContinue gives up the files of shop/db on n1, and starts a service on n2.
func abandonAndContinue(t *testing.T, service swarm.ServiceID, healthy bool) *cluster {
	c := &cluster{T: t}
	c.start("shop/db", "n1", "", true)
	c.claims[0].Released, c.claims[0].Abandoned = true, time.Unix(15, 0)
	c.start(service, "n2", "", healthy)
	return c
}

func TestAbandonedFilesAreSupersededOnceTheReplicaServesElsewhere(t *testing.T) {
	for _, service := range []swarm.ServiceID{"shop/db", "shop/renamed", "store/db"} {
		if got := abandonAndContinue(t, service, false).claims.Superseded(database, 1); len(got) != 0 {
			t.Errorf("%s has never served on n2, and cannot return to %+v", service, got)
		}
		c := abandonAndContinue(t, service, true)
		if got := c.claims.Superseded(database, 1); len(got) != 1 || got[0].Node != "n1" {
			t.Errorf("%s has served on n2: got %+v, want the claim on n1", service, got)
		}
		if got := c.claims.Obsolete(); len(got) != 0 {
			t.Errorf("after a rename, %+v would be forgotten", got)
		}
	}
}

func TestFilesThatAreInUseAgainAreNotSuperseded(t *testing.T) {
	for _, service := range []swarm.ServiceID{"shop/db", "shop/renamed"} {
		c := abandonAndContinue(t, "shop/db", true)
		if c.start(service, "n1", "", true); len(c.claims.Where(func(claim Claim) bool { return claim.Released })) != 0 {
			t.Errorf("%s runs on n1, which still counts as abandoned: %+v", service, c.claims)
		}
	}
}

func TestTaskOnAReturningNodeDoesNotReviveSupersededFiles(t *testing.T) {
	c := abandonAndContinue(t, "shop/renamed", true)
	c.uses[0].Running = true
	if c.observe(); len(c.claims.Superseded(database, 1)) != 1 {
		t.Errorf("got %+v, want the claim on n1 to stay superseded", c.claims)
	}
}
