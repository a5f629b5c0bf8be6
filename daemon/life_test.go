package daemon

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// newTestDaemon returns a daemon in no cluster. A daemon releases its port before its manager
// listens, so the port is not one that the kernel could assign to another socket meanwhile.
func newTestDaemon(t *testing.T) *daemon {
	t.Helper()
	address, err := lab.FreeAddress()
	must(t, err)
	return &daemon{config: Config{DataDir: t.TempDir(), RunDir: t.TempDir(), Listen: address, Log: slog.New(slog.DiscardHandler)}}
}

// beginner is a daemon that has begun a cluster on the disk and runs nothing.
func beginner(t *testing.T) (*daemon, membership, swarm.Cluster) {
	t.Helper()
	d := newTestDaemon(t)
	place, err := d.config.place().settle("")
	if err != nil {
		t.Fatal(err)
	}
	now, err := d.found(place, "", swarm.ClusterSettings{})
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := d.config.founding(now.keyring)
	if err != nil {
		t.Fatal(err)
	}
	return d, now, *cluster
}

// again is what the machine is after the next start of its daemon.
func again(t *testing.T, d *daemon) membership {
	t.Helper()
	now, err := d.readMembership()
	if err != nil {
		t.Fatal(err)
	}
	return now
}

func absent(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there (%v)", filepath.Base(path), err)
		}
	}
}

func TestALeaveThatWasCutShortIsCarriedThrough(t *testing.T) {
	d, _, _ := beginner(t)
	if err := errors.Join(os.Mkdir(d.config.raftDir(), 0o700), os.WriteFile(d.config.leavingFile(), nil, 0o600),
		os.RemoveAll(d.config.identityDir())); err != nil { // the crash
		t.Fatal(err)
	}
	if now := again(t, d); now.self != nil {
		t.Errorf("the machine that left is %+v again", now.self.Peer())
	}
	absent(t, append(d.config.managerPaths(), d.config.placeFile(), d.config.leavingFile())...)
}

func TestAJoinThatWasCutShortAsksAgainAsTheSameNode(t *testing.T) {
	d := newTestDaemon(t)
	ask := func() swarm.NodeID {
		_, csr, err := d.config.request()
		if err != nil {
			t.Fatal(err)
		}
		node, err := identity.NodeOf(csr)
		if err != nil {
			t.Fatal(err)
		}
		return node
	}
	first := ask()
	if now := again(t, d); now.self != nil { // the crash, before the answer came
		t.Fatalf("the machine is %+v", now.self.Peer())
	}
	if second := ask(); second != first {
		t.Errorf("the cluster sees %s, and then %s", first, second)
	}
}

func TestAnInitThatWasCutShortLeavesNothingToTheNextCluster(t *testing.T) {
	d, _, _ := beginner(t)
	if err := os.RemoveAll(d.config.identityDir()); err != nil { // the crash
		t.Fatal(err)
	}
	if now := again(t, d); now.self != nil {
		t.Errorf("the machine is %+v", now.self.Peer())
	}
	absent(t, d.config.managerPaths()...)
}

func TestACrashDuringAPromotionLeavesAManager(t *testing.T) {
	d, now, _ := beginner(t)
	if err := errors.Join(now.self.Seal(nil), os.Remove(d.config.keysFile()), os.Remove(d.config.foundingFile())); err != nil { // the crash
		t.Fatal(err)
	}
	for range 2 {
		if now := again(t, d); !now.manages() {
			t.Errorf("the machine with a manager's certificate is none: %+v", now)
		}
	}
}

func TestACrashDuringADemotionLeavesAWorker(t *testing.T) {
	d, now, cluster := beginner(t)
	take(t, now.self, cluster, swarm.RoleWorker) // its key still sealed by the manager's, as a crash leaves it
	for range 2 {
		now := again(t, d)
		if now.manages() || now.self == nil || now.self.Peer().Role != swarm.RoleWorker {
			t.Errorf("the machine with a worker's certificate is %+v", now)
		}
		absent(t, d.config.managerPaths()...)
	}
}

// TestAManagerThatIsDemotedAndPromotedAtOnceStartsAgain holds that no manager
// still writes where the next one begins: a key that was sealed by a keyring
// that is gone opens never again.
func TestAManagerThatIsDemotedAndPromotedAtOnceStartsAgain(t *testing.T) {
	d, now, cluster := beginner(t)
	d.now = now
	defer manage(t, d)()
	ctx := t.Context()
	if m, err := d.awaitManager(ctx); err != nil {
		t.Fatal(err)
	} else if _, err := m.awaitCluster(ctx); err != nil {
		t.Fatal(err)
	}

	for _, role := range []string{swarm.RoleWorker, swarm.RoleManager, swarm.RoleWorker, swarm.RoleManager} {
		take(t, now.self, cluster, role)
		if err := d.takeRole(ctx, now); err != nil {
			t.Fatal(err)
		}
		if now, _ = d.membership(); now.manages() != (role == swarm.RoleManager) {
			t.Fatalf("with the certificate of a %s it is %+v", role, now)
		}
		if next, err := d.readMembership(); err != nil || next.manages() != now.manages() { // as after a crash
			t.Fatalf("after a crash as a %s it is %+v, %v", role, next, err)
		}
	}
	if _, err := d.awaitManager(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestAManagerThatDoesNotStartIsTriedAgainAndEndsNothing(t *testing.T) {
	t.Parallel() // it waits for the next attempt
	d, now, _ := beginner(t)
	taken, err := net.Listen("tcp", now.place.Listen)
	must(t, err)
	defer taken.Close()
	d.now = now
	defer manage(t, d)()
	if _, err := d.awaitManager(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Fatalf("the manager whose port is taken: %v", err)
	}
	if standing := d.Standing(); standing.Membership != api.IsJoining || !strings.Contains(standing.Why, "address already in use") {
		t.Errorf("the machine says that it is %+v", standing)
	}

	must(t, taken.Close())
	for d.manager() == nil {
		time.Sleep(10 * time.Millisecond)
	}
}

// manage runs a machine's manager, whenever it is one, until stop.
func manage(t *testing.T, d *daemon) (stop func()) {
	t.Helper()
	d.changed = make(chan struct{})
	d.socket = api.NewSocket(d.nonManagerAPI())
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- d.keepManager(ctx) }()
	return sync.OnceFunc(func() {
		end()
		must(t, <-ended)
	})
}

func TestNoManagerGoesOnAloneWhileTheOthersStillAgree(t *testing.T) {
	privileges.Require(t, privileges.Programs("runc"))
	t.Parallel() // it waits for quorumPatience
	first, now, cluster := beginner(t)
	first.now = now
	second := newTestDaemon(t)
	stopFirst, stopSecond := manage(t, first), manage(t, second)
	defer stopSecond()
	defer stopFirst()
	m, err := first.awaitManager(t.Context())
	must(t, err)
	_, err = m.awaitCluster(t.Context())
	must(t, err)
	_, err = m.Store.Propose(t.Context(), store.Command{At: time.Now(), PutNode: &swarm.Node{ // as its agent would: who is no node loses its vote
		ID: now.node(), Role: swarm.RoleManager, Description: swarm.NodeDescription{Address: m.address},
	}})
	must(t, err)
	must(t, second.Join(t.Context(), api.Joining{Token: cluster.Tokens.Manager, Manager: m.address}, ""))
	votes := func(member store.Member) bool { return member.Voter && member.Node != now.node() }
	for !slices.ContainsFunc(second.manager().Store.Members(), votes) {
		time.Sleep(10 * time.Millisecond)
	}

	for name, d := range map[string]*daemon{"first": first, "second": second} {
		if _, err := d.Begin(t.Context(), api.Beginning{ForceNew: true}, ""); err == nil || !strings.Contains(err.Error(), "still have a quorum") {
			t.Errorf("the %s manager of two goes on alone while both answer: %v", name, err)
		}
	}
	stopFirst()
	begun, err := second.Begin(t.Context(), api.Beginning{ForceNew: true}, "")
	if err != nil || begun.Cluster != cluster.ID {
		t.Errorf("what is left of two managers goes on with %q, %v, want cluster %s", begun.Cluster, err, cluster.ID)
	}
}

// TestAPartBeginsAnewHoweverSoonTheMachineChanges: a certificate may be another's
// before the part that it was looked up for has begun.
func TestAPartBeginsAnewHoweverSoonTheMachineChanges(t *testing.T) {
	for range 200 {
		d := &daemon{changed: make(chan struct{})}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		var role atomic.Int32
		began := 0
		measure := func(membership) int32 {
			runtime.Gosched() // the part may be faster
			return role.Load()
		}
		err := follow(ctx, d, measure, func(ctx context.Context, now membership) error {
			if began++; began == 2 {
				stop()
			}
			role.Store(1)
			d.become(now)
			<-ctx.Done()
			return nil
		})
		if err != nil || began != 2 {
			t.Fatalf("the part began %d times: %v", began, err)
		}
	}
}

// take gives a node a certificate of that role.
func take(t *testing.T, self *identity.Node, cluster swarm.Cluster, role string) {
	t.Helper()
	key, csr, err := identity.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := identity.Issue(cluster.Authority, csr, identity.Peer{Node: self.Peer().Node, Role: role, Cluster: cluster.ID}, time.Hour, time.Now())
	if err == nil {
		err = self.Save(key, chain, cluster.Authority.Trust) // as the manager before had it sealed
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestANodeBelievesThatItWasRemovedFromOtherManagersAlone(t *testing.T) {
	d, now, _ := beginner(t)
	d.changed = make(chan struct{})
	d.become(now)
	for _, c := range []struct {
		manager string
		want    api.Membership
	}{
		{d.config.agentSocket(), api.IsJoining}, // its own, which is starting
		{"10.0.0.1:2377", api.IsRemoved},
	} {
		d.removedBy(c.manager)
		if got := d.Standing().Membership; got != c.want {
			t.Errorf("after the word of %s it is %s, want %s", c.manager, got, c.want)
		}
	}
	if now := again(t, d); !now.removed || managerNeedOf(now).yes {
		t.Errorf("after a restart it goes on as %+v", now)
	}
	if err := d.config.forget(); err != nil {
		t.Fatal(err)
	}
	if now := again(t, d); now.removed || now.self != nil {
		t.Errorf("after it left it is %+v", now)
	}
}

func TestAManagerWithoutItsKeysSaysSo(t *testing.T) {
	d, _, _ := beginner(t)
	log := filepath.Join(d.config.raftDir(), "log")
	if err := errors.Join(os.Mkdir(d.config.raftDir(), 0o700), os.WriteFile(log, []byte{1}, 0o600), os.RemoveAll(d.config.identityDir()), os.Remove(d.config.keysFile())); err != nil {
		t.Fatal(err)
	}
	if now, err := d.readMembership(); err == nil {
		t.Errorf("it goes on as %+v beside a log that nobody can read", now)
	}
}

func TestADaemonIsWhereItWasUnlessItsFlagsChange(t *testing.T) {
	flags := place{Listen: "127.0.0.1:0"}
	kept := place{Listen: "127.0.0.1:4000", Advertise: "10.0.0.7:4000", Flags: &flags, Managers: []string{"10.0.0.1:2377"}}
	for _, c := range []struct {
		flags                    place
		changed                  bool
		listen, advertise, error string
	}{
		{flags: flags, listen: "127.0.0.1:4000", advertise: "10.0.0.7:4000"},
		{flags: place{}, listen: "127.0.0.1:4000", advertise: "10.0.0.7:4000"},
		{flags: place{Listen: "127.0.0.1:0", Advertise: "10.0.0.8"}, changed: true, listen: "127.0.0.1:4000", advertise: "10.0.0.8:4000"},
	} {
		moved, changed, err := kept.moved(c.flags)
		if err != nil || changed != c.changed || moved.Listen != c.listen || moved.Advertise != c.advertise || len(moved.Managers) != 1 {
			t.Errorf("with %+v: %+v, %v, %v", c.flags, moved, changed, err)
		}
	}
	moved, changed, err := kept.moved(place{Listen: "127.0.0.2:0"})
	if err != nil || !changed || moved.Listen == kept.Listen || moved.Advertise == kept.Advertise {
		t.Errorf("listens on another port: %+v, %v, %v", moved, changed, err)
	}
}
