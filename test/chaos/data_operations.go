package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// do runs an operation or injects a fault of the data scenario. The clients keep writing.
func (d *dataRun) do(ctx context.Context, e event) error {
	switch {
	case slices.Contains(nodeLosses, e.kind):
		return d.loseNode(ctx, e)
	case e.kind == faultS3:
		d.count("S3 outages", 1)
		e.duration *= 3
		return d.hold(ctx, e, "the bucket", func() (func() error, error) { return d.cluster.BlockPort(d.bucket.port, e.variant%2 == 0) })
	case slices.Contains(faults, e.kind):
		return d.inject(ctx, e)
	}

	ctx, cancel := context.WithTimeout(ctx, d.operationTimeout())
	defer cancel()
	try := func(name string, args ...string) {
		retryVolumeOp(ctx, func() bool {
			ok := d.command(ctx, append([]string{"volume"}, args...)...)
			if ok && name != "" {
				d.count(name, 1)
			}
			return ok
		})
	}
	switch e.kind {
	case opDatabaseRelease:
		d.logf("OPERATION %s", e.kind)
		return d.push()
	case opDrain:
		e.role = databaseNode
		d.drain(ctx, e)
	case opMove:
		try("moves", "move", volume, d.other(d.databaseNode(), e.variant).Name)
	case opBackup:
		try("", "backup", volume)
	case opDrill:
		try("drills", "backups", "verify", volume)
	case opSync:
		try("", "sync", volume)
	case opSwitchover:
		retryVolumeOp(ctx, func() bool { return d.replaceIfSafe(ctx, "failover", volume) })
	case opRestore:
		retryVolumeOp(ctx, func() bool { return d.replaceIfSafe(ctx, "restore", volume) })
	case opRestoreAt:
		d.atRandomPoint(ctx, func(p point) bool { return d.replaceIfSafe(ctx, "restore", p.args()...) })
	case opOpenAt:
		d.atRandomPoint(ctx, func(p point) bool { return d.openPoint(ctx, p) == nil })
	}
	return nil
}

// replaceIfSafe runs `volume restore` or `volume failover`. Like a careful operator, it does not
// start a second database while the node of one that holds no lease may be unreachable.
func (d *dataRun) replaceIfSafe(ctx context.Context, verb string, args ...string) bool {
	safe := d.Automatic || d.manager().status(ctx).allNodesReady()
	return safe && d.command(ctx, append([]string{"volume", verb}, args...)...)
}

// databaseNode returns the node that holds the volume according to the managers.
func (d *dataRun) databaseNode() *node {
	view := d.view.Load()
	return d.nodes[max(slices.IndexFunc(d.nodes, func(n *node) bool { return view != nil && n.Name == view.Hostname }), 0)]
}

// loseNode takes the database's node away until the database runs on another one, or for the
// event's duration. Unless the node loses power, its containers keep running and clients reach them.
func (d *dataRun) loseNode(ctx context.Context, e event) error {
	n := d.databaseNode()
	if e.kind != lossNetwork {
		n.processes.Lock()
		defer n.processes.Unlock()
	}
	d.logf("FAULT %s of %s for up to %s", e.kind, n.Name, e.duration)
	end, err := d.beginLoss(ctx, e.kind, n)
	if err != nil {
		return err
	}
	lost, deadline := time.Now(), time.Now().Add(e.duration)
	var lastCommand time.Time
	for time.Now().Before(deadline) && sleep.For(ctx, pollInterval) == nil {
		moved := d.databaseNode() != n
		if moved && d.bank.newestInstance().After(lost) {
			_ = sleep.For(ctx, 2*time.Second) // time for the old database to accept a write, if it still can
			break
		}
		if !moved && time.Since(lastCommand) > retryInterval && d.intervene(ctx, e, n, deadline) {
			lastCommand = time.Now()
		}
	}
	if e.duration == maxLoss && d.databaseNode() == n { // other faults can take the quorum or the standby copy
		d.count("long node losses without failover or restore ("+d.view.Load().obstacle(n.Name)+")", 1)
	}
	d.logf("end of %s of %s", e.kind, n.Name)
	return end()
}

func (d *dataRun) beginLoss(ctx context.Context, k kind, n *node) (end func() error, err error) {
	switch {
	case k == lossNetwork:
		rest := slices.DeleteFunc(slices.Clone(d.cluster.Hosts), func(h *lab.Host) bool { return h == n.Host })
		return d.cluster.Partition([]*lab.Host{n.Host}, rest)
	case k == lossPower:
		return func() error { return d.boot(ctx, n) }, n.Crash()
	case !n.On():
		return func() error { return nil }, nil // supervise starts it
	case k == lossDaemon:
		n.Kill()
		return func() error { d.startDaemon(ctx, n); return nil }, nil
	case k == lossAttention:
		return func() error { n.Resume(); return nil }, n.Pause(ctx)
	}
	return nil, fmt.Errorf("unknown loss %s", k)
}

// intervene plays the operator who sees that the database's node is down, and reports whether it
// ran a command. With automatic failover, half of the operators wait, and the others race it.
func (d *dataRun) intervene(ctx context.Context, e event, lost *node, deadline time.Time) bool {
	if d.Automatic && e.variant&1 == 0 || !d.view.Load().nodeDown(lost.Name) || d.view.Load().busy() {
		return false
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if e.variant>>1%3 == 0 {
		d.command(ctx, "volume", "restore", volume)
	} else {
		d.command(ctx, "volume", "failover", volume, "--yes")
	}
	return true
}
