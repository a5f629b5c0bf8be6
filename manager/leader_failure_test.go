package manager

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
)

type brokenHosts struct{ starts atomic.Int32 }

func (h *brokenHosts) Lead(context.Context) error {
	h.starts.Add(1)
	return errors.New("broken")
}

func TestFailingControllerIsRestartedWhileStacksDeploy(t *testing.T) {
	s, hosts := newSite(t), new(brokenHosts)
	s.config.Hosts = hosts
	s.lead()
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.until("a restart", func(*store.View) bool { return hosts.starts.Load() > 1 })
}
