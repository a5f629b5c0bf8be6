package manager

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
)

const (
	clockEvery = 10 * time.Second // how often the leader looks at the clock on its wall
	clockApart = 2 * time.Second  // what the cluster's time may be behind that
)

// keepTime brings the cluster's time forward when the leader's wall clock was.
// It opens the term anew for that: windows and deadlines that are open begin
// again, instead of ending at once.
func (l *leader) keepTime(ctx context.Context) error {
	behind := l.store.Behind()
	if behind < clockApart {
		return nil
	}
	l.log.Warn("clock jumped forward; restarting the timeouts of running rollouts", "by", behind)
	return l.propose(ctx, store.Command{Lead: &store.Lead{Node: l.config.Node}})
}
