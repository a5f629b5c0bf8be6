package daemon

import (
	"context"
	"errors"

	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// InLocalCluster reports whether a node whose daemon is stopped manages a cluster that `gitswarm up`
// created. It is false if the state cannot be read.
func (c Config) InLocalCluster() bool {
	unlock, err := c.lock()
	if err != nil {
		return false
	}
	defer unlock()
	keyring, err := seal.Open(c.keysFile(), nil)
	if err != nil {
		return false
	}
	cluster, _, err := store.ClusterIn(store.Config{Dir: c.raftDir(), Keyring: keyring})
	return err == nil && cluster.Settings.Local
}

// copyHostDirectory lets the manager reach the volumes of its own host.
func (d *daemon) copyHostDirectory(ctx context.Context, stack swarm.StackName, c hostmounts.Seed) error {
	containers := d.containers.Load()
	if containers == nil {
		return errors.New("cannot copy " + c.Source + " until this node's container runtime has started")
	}
	return containers.CopyHostDirectory(ctx, stack, c)
}

// managesLocalCluster is InLocalCluster for the running daemon.
func (d *daemon) managesLocalCluster() bool {
	running := d.manager()
	if running == nil {
		return false
	}
	cluster, _ := running.Store.View().Cluster()
	return cluster.Settings.Local
}
