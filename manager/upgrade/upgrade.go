// Package upgrade performs a rolling upgrade of the daemons in a cluster, one node at a time. It
// stores no progress: each node reports which build it runs.
package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	requestTimeout        = 30 * time.Second // for a node to read two binaries and run one
	connectTimeout        = 20 * time.Second // to reach a node, whose session may be moving to another manager
	restartTimeout        = 2 * time.Minute  // for a daemon to restart with the new build
	budgetTimeout         = 2 * time.Minute  // for the quorum groups of a node to become whole
	pollInterval          = 250 * time.Millisecond
	lockedHintDelay       = 10 * time.Second // before suggesting that a manager needs unlocking; its tasks are rescheduled soon after this delay
	maxConcurrentRequests = 16               // during the initial survey
	recentlyDown          = 5 * time.Minute  // a node that went down within this time may have failed because of this upgrade
)

// Config holds the parameters and dependencies of an upgrade.
type Config struct {
	control.Upgrading
	Self     swarm.NodeID                // this manager, the leader
	Agents   Agents                      // sends requests to nodes
	Cluster  func() Cluster              // returns the current state
	HandOver func(context.Context) error // transfers leadership to another manager
	Emit     func(string) error          // reports progress to the user
	Now      func() time.Time

	// Budget returns an error if a quorum group could not spare its members on a node now. It may be nil.
	Budget func(context.Context, swarm.NodeID) error
}

// Agents is the interface to the nodes' daemons.
type Agents interface {
	// Upgrade queries a node about a daemon build, or has the node install it.
	Upgrade(context.Context, swarm.NodeID, swarm.UpgradeRequest) (swarm.UpgradeAnswer, error)
}

// Cluster is the cluster state that an upgrade depends on.
type Cluster struct {
	Nodes    []swarm.Node
	Members  []store.Member // members of the Raft group
	Leader   swarm.NodeID
	Autolock bool
}

// Run upgrades the nodes' daemons to the build on their disks, one at a time: workers first, then
// managers, and the leader last. It checks all nodes first and changes nothing if any of them
// rejects the build. Progress is read from the nodes, so running it again after an interruption
// resumes the upgrade.
func Run(ctx context.Context, config Config) error {
	u := upgrade{Config: config}
	return u.run(ctx)
}

// upgrade is an upgrade in progress.
type upgrade struct {
	Config
	overdrawn bool // a wait for the budget has timed out
}

// target is a node and its response about the build.
type target struct {
	node swarm.Node
	resp swarm.UpgradeAnswer
}

func (u *upgrade) run(ctx context.Context) error {
	cluster := u.Cluster()
	nodes, down, err := order(cluster, u.Nodes, u.Now())
	if err != nil {
		return fmt.Errorf("upgrade not started: %w", err)
	}
	surveyed, err := u.survey(ctx, nodes)
	if err == nil {
		err = checkSameBuild(surveyed)
	}
	if err != nil {
		return fmt.Errorf("upgrade not started: %w", err)
	}
	for _, node := range down {
		if err := u.Emit(nameOf(node) + " is down: skipped"); err != nil {
			return err
		}
	}

	for _, c := range surveyed {
		if err := u.step(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// order returns the nodes to upgrade, in upgrade order, and the nodes that are skipped because they
// are down. If no IDs are given, all nodes are selected.
func order(cluster Cluster, ids []swarm.NodeID, now time.Time) (up, down []swarm.Node, err error) {
	for _, node := range cluster.Nodes {
		switch {
		case len(ids) > 0 && !slices.Contains(ids, node.ID):
		case node.State != swarm.NodeDown:
			up = append(up, node)
		case now.Sub(node.Since) < recentlyDown:
			return nil, nil, fmt.Errorf("%s went down %s ago: bring it back first, or select the other nodes with --node",
				nameOf(node), now.Sub(node.Since).Round(time.Second))
		default:
			down = append(down, node)
		}
	}
	rank := func(node swarm.Node) int {
		switch {
		case node.ID == cluster.Leader:
			return 2
		case node.Role == swarm.RoleManager:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(up, func(a, b swarm.Node) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(nameOf(a), nameOf(b)), cmp.Compare(a.ID, b.ID))
	})
	return up, down, nil
}

func nameOf(node swarm.Node) string { return cmp.Or(node.Description.Hostname, string(node.ID)) }

// survey queries all nodes about the build without installing it.
func (u *upgrade) survey(ctx context.Context, nodes []swarm.Node) ([]target, error) {
	surveyed := make([]target, len(nodes))
	var group errgroup.Group
	group.SetLimit(maxConcurrentRequests)
	for i, node := range nodes {
		group.Go(func() (err error) {
			surveyed[i].node = node
			if surveyed[i].resp, err = u.callWithRetry(ctx, node, false); err != nil {
				return fmt.Errorf("%s: %w", nameOf(node), err)
			}
			return nil
		})
	}
	return surveyed, group.Wait()
}

func (u *upgrade) call(ctx context.Context, node swarm.Node, install bool) (swarm.UpgradeAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := u.Agents.Upgrade(ctx, node.ID, swarm.UpgradeRequest{Binary: u.Binary, Digest: swarm.Digest(u.Digest), Install: install})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no response within %s: check the node's load and run gitswarm cluster upgrade again", requestTimeout)
	}
	return response, err
}

// callWithRetry retries a request until the node responds. It makes at least two attempts, because
// the response can be lost when the daemon exits. Retrying is safe: a node does not install the
// same build twice.
func (u *upgrade) callWithRetry(ctx context.Context, node swarm.Node, install bool) (swarm.UpgradeAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout+requestTimeout)
	defer cancel()
	began := u.Now()
	for retried := false; ; retried = true {
		resp, err := u.call(ctx, node, install)
		switch {
		case err == nil && resp.Refused != "":
			return resp, errors.New(resp.Refused)
		case err == nil || retried && u.Now().Sub(began) > connectTimeout:
			return resp, err
		}
		if sleep.For(ctx, pollInterval) != nil {
			return resp, err
		}
	}
}

// checkSameBuild returns an error if nodes of the same platform have different binaries. It does
// not compare data levels, because each node rejects a downgrade itself. Also, a new build may
// report less than its real level to an old node; see swarm.LevelFor.
func checkSameBuild(surveyed []target) error {
	first := make(map[string]target) // keyed by platform
	for _, c := range surveyed {
		platform := c.node.Description.OS + "/" + c.node.Description.Arch
		other, known := first[platform]
		if known && other.resp.Digest != c.resp.Digest {
			return fmt.Errorf("%s has a different binary at that path (%s) than %s (%s): install the same one on both",
				nameOf(c.node), c.resp.Digest, nameOf(other.node), other.resp.Digest)
		}
		first[platform] = c
	}
	return nil
}

// step upgrades one node, unless it already runs the build.
func (u *upgrade) step(ctx context.Context, c target) error {
	name := nameOf(c.node)
	if c.resp.Current() {
		return u.Emit(fmt.Sprintf("%s runs %s", name, c.resp.Version))
	}
	if u.Check {
		return u.Emit(fmt.Sprintf("%s would get %s", name, c.resp.Version))
	}
	cluster := u.Cluster()
	if cluster.Leader != u.Self {
		return control.ErrGoOn
	}
	if c.node.ID == u.Self && successors(cluster) > 0 {
		return u.handOver(ctx, name)
	}
	if err := u.awaitBudget(ctx, c.node); err != nil {
		return err
	}
	if text := quorumWarning(cluster, c.node); text != "" {
		if err := u.Emit(text); err != nil {
			return err
		}
	}

	if err := u.Emit(fmt.Sprintf("%s gets %s", name, c.resp.Version)); err != nil {
		return err
	}
	if _, err := u.callWithRetry(ctx, c.node, true); err != nil {
		return fmt.Errorf("upgrade: %s and the nodes after it were not upgraded: %w", name, err)
	}
	if err := u.await(ctx, c); err != nil {
		return err
	}
	return u.Emit(fmt.Sprintf("%s runs %s", name, c.resp.Version))
}

// awaitBudget waits until the quorum groups with a member on the node are whole. Containers keep running
// while a daemon restarts, but nothing supervises them, and a daemon that does not return takes its node
// down. Nodes that were selected by name are upgraded after the timeout, in case a member is permanently lost.
func (u *upgrade) awaitBudget(ctx context.Context, node swarm.Node) error {
	if u.Budget == nil {
		return nil
	}
	name := nameOf(node)
	for began, told := u.Now(), false; ; told = true {
		blocked := u.Budget(ctx, node.ID)
		if blocked == nil {
			return nil
		}
		if u.overdrawn = u.overdrawn || u.Now().Sub(began) > budgetTimeout; u.overdrawn && len(u.Nodes) > 0 {
			return u.Emit(fmt.Sprintf("%s is upgraded although %v", name, blocked))
		}
		if u.overdrawn {
			return fmt.Errorf("upgrade: %s and the nodes after it were not upgraded: %w; "+
				"bring that member back, or accept the risk with `gitswarm cluster upgrade --node %[1]s`", name, blocked)
		}
		if !told {
			if err := u.Emit(fmt.Sprintf("%s waits up to %s: %v", name, budgetTimeout, blocked)); err != nil {
				return err
			}
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return err
		}
		if u.Cluster().Leader != u.Self {
			return control.ErrGoOn
		}
	}
}

// successors returns the number of other managers that could become the leader.
func successors(cluster Cluster) (n int) {
	for _, member := range cluster.Members {
		if member.Node != cluster.Leader && member.Voter && member.Reachable {
			n++
		}
	}
	return n
}

// handOver transfers leadership to another manager, which then upgrades this one.
func (u *upgrade) handOver(ctx context.Context, name string) error {
	if err := u.Emit(name + " transfers leadership to another manager, which continues the upgrade"); err != nil {
		return err
	}
	if err := u.HandOver(ctx); err != nil {
		return fmt.Errorf("upgrade: %s was not upgraded: %w", name, err)
	}
	return control.ErrGoOn
}

// quorumWarning returns a warning if the cluster loses quorum while node restarts, and ""
// otherwise.
func quorumWarning(cluster Cluster, node swarm.Node) string {
	voters, reachable := 0, 0
	for _, member := range cluster.Members {
		if !member.Voter {
			continue
		}
		voters++
		if member.Reachable && member.Node != node.ID {
			reachable++
		}
	}
	if node.Role != swarm.RoleManager || reachable >= voters/2+1 {
		return ""
	}
	return fmt.Sprintf("%s is needed for quorum: the cluster accepts no writes until its daemon is back", nameOf(node))
}

// await waits until the node runs the new build and is fully operational again.
func (u *upgrade) await(ctx context.Context, c target) error {
	timeout := time.NewTimer(restartTimeout)
	defer timeout.Stop()
	locked := time.NewTimer(lockedHintDelay)
	defer locked.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	notReady := errors.New("no response yet")
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return u.restartError(c, notReady)
		case <-locked.C:
			if text := u.lockedHint(c); text != "" {
				if err := u.Emit(nameOf(c.node) + " is not back yet: " + text); err != nil {
					return err
				}
			}
		case <-tick.C:
		}
		if notReady = u.checkReady(ctx, c); notReady == nil {
			return nil
		}
		if u.Cluster().Leader != u.Self {
			return control.ErrGoOn
		}
	}
}

// lockedHint returns a hint that a manager may be waiting for its unlock key, or "" if that is
// impossible. The old daemon normally passes the key to the new one. The key is lost if the old
// build lacks that feature or if the new daemon was restarted.
func (u *upgrade) lockedHint(c target) string {
	if c.node.Role != swarm.RoleManager || !u.Cluster().Autolock {
		return ""
	}
	return "if gitswarm status on that node shows that it is locked, run gitswarm cluster unlock there"
}

// restartError returns the error for a node that did not come back after its upgrade.
func (u *upgrade) restartError(c target, cause error) error {
	err := fmt.Errorf("upgrade: %s did not come back with %s within %s: %w; the remaining nodes were not upgraded; check its log: journalctl -u gitswarm",
		nameOf(c.node), c.resp.Version, restartTimeout, cause)
	if text := u.lockedHint(c); text != "" {
		err = fmt.Errorf("%w; %s", err, text)
	}
	return fmt.Errorf("%w; to roll back, run on that node: mv %s %s && systemctl restart gitswarm", err, c.resp.Own+".previous", c.resp.Own)
}

// checkReady returns an error that describes why an upgraded node is not ready yet, or nil.
func (u *upgrade) checkReady(ctx context.Context, c target) error {
	resp, err := u.call(ctx, c.node, false)
	switch {
	case err != nil:
		return err
	case resp.Refused != "":
		return errors.New(resp.Refused)
	case resp.Running != c.resp.Digest:
		return errors.New("its daemon still runs the old build")
	}
	cluster := u.Cluster()
	for _, node := range cluster.Nodes {
		if node.ID == c.node.ID && node.State != swarm.NodeReady {
			return fmt.Errorf("the node is %s", node.State)
		}
	}
	for _, member := range cluster.Members {
		if member.Node == c.node.ID && !member.Reachable {
			return errors.New("its manager is unreachable")
		}
	}
	return nil
}
