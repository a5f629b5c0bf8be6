package daemon

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// leaveWithoutAgent calls Leave without force, and stands in for the agent that clears the host.
func leaveWithoutAgent(ctx context.Context, d *daemon) error {
	result := make(chan error, 1)
	go func() { result <- d.Leave(ctx, false, "") }()
	for {
		now, changed := d.membership()
		if now.left {
			d.cleared <- nil
			return <-result
		}
		select {
		case err := <-result:
			return err
		case <-changed:
		}
	}
}

func TestManagerWithRecordedRemovalLeavesWithoutForce(t *testing.T) {
	for _, locked := range []bool{false, true} {
		d, now, _ := beginner(t)
		d.now, d.changed = now, make(chan struct{})
		d.removedBy("127.0.0.1:2377")
		if locked {
			d.become(membership{locked: true})
		}
		must(t, leaveWithoutAgent(t.Context(), d))
		absent(t, d.config.identityDir(), d.config.removedFile())
	}
}

// No agent runs here, so the second manager never learns of its demotion.
func TestManagerThatMissedItsRemovalAsksTheOthers(t *testing.T) {
	privileges.Require(t, privileges.Programs("runc"))
	t.Parallel()
	ctx := t.Context()
	eventually := func(what string, holds func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	first, now, cluster := beginner(t)
	first.now = now
	second := newTestDaemon(t)
	defer manage(t, first)()
	defer manage(t, second)()
	m, err := first.awaitManager(ctx)
	must(t, err)
	_, err = m.awaitCluster(ctx)
	must(t, err)
	propose := func(command store.Command) {
		t.Helper()
		command.At = time.Now()
		_, err := m.Store.Propose(ctx, command)
		must(t, err)
	}
	propose(store.Command{PutNode: &swarm.Node{ID: now.node(), Role: swarm.RoleManager, Description: swarm.NodeDescription{Address: m.address}}})
	must(t, second.Join(ctx, api.Joining{Token: cluster.Tokens.Manager, Manager: m.address}, ""))
	if leaveWithoutAgent(ctx, second) == nil {
		t.Fatal("a manager that is still a member left without force")
	}

	id := second.Standing().Node
	propose(store.Command{By: "ana", PutNode: &swarm.Node{ID: id, Role: swarm.RoleWorker}})
	eventually("it has left Raft", func() bool { return len(m.Store.Members()) == 1 })
	propose(store.Command{RemoveNode: &id})

	eventually("status reports the removal", func() bool {
		response := httptest.NewRecorder()
		second.manager().api.Handler().ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/status", nil))
		return strings.Contains(response.Body.String(), "this node was removed")
	})
	if _, err := second.Begin(ctx, api.Beginning{ForceNew: true}, ""); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Fatalf("forcing a new cluster: got %v, want a refusal", err)
	}
	eventually("it leaves", func() bool { return leaveWithoutAgent(ctx, second) == nil })
	must(t, second.Join(ctx, api.Joining{Token: cluster.Tokens.Worker, Manager: m.address}, ""))
}

func TestRemovalInterruptsACertificateRenewal(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	d, now, _ := beginner(t)
	now.place.Managers = []string{silent.Addr().String()}
	d.now, d.changed = now, make(chan struct{})
	renewed := make(chan error, 1)
	go func() { renewed <- d.renew(t.Context()) }()
	conn, err := silent.Accept()
	must(t, err)
	defer conn.Close()

	d.removedBy("127.0.0.1:2377")
	if now, _ := d.membership(); !now.removed {
		t.Error("the node ignored its removal")
	}
	<-renewed
}
