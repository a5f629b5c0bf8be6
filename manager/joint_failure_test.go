package manager

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// failingPulls are agents that cannot pull until they are repaired.
type failingPulls struct {
	fakeCopier
	repaired atomic.Bool
	attempts atomic.Int32
}

func (f *failingPulls) Pull(_ context.Context, node swarm.NodeID, request swarm.PullRequest) error {
	if f.attempts.Add(1); !f.repaired.Load() || node != "n1" || !strings.Contains(request.Image, "/db:") {
		return errors.New("no route to the registry")
	}
	return nil
}

func TestDatabaseStaysUntilItsNodeHasTheImage(t *testing.T) {
	s, agents := siteBeforeMove(t, withDatabase("{}")), new(failingPulls)
	s.config.Agents = agents
	s.lead()
	s.join("spare")
	first := liveDatabases(s.config.Store.View())[0]
	s.pushAndApprove(map[string]string{"shop/compose.yaml": withDatabase(""), "db/compose.yaml": withDatabase(wasShopVolume)})
	s.heldFor("shop", "pull the image of db on one: no route to the registry")
	s.stop()
	agents.attempts.Store(0)
	s.lead()
	s.until("the new leader pulls", func(*store.View) bool { return agents.attempts.Load() > 0 })
	s.databaseRunsIn("shop", "shop")
	if task, _ := s.config.Store.View().Task(first.ID); task.Desired != swarm.DesiredRun {
		t.Fatal("the database was stopped")
	}
	agents.repaired.Store(true)
	s.databaseRunsIn("db", "db")
	s.moveIsOver()
}
