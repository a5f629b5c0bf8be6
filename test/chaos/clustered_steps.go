package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// blockedFor is how long an operation gets the chance to stop a second member.
const blockedFor = 15 * time.Second

// etcdSchedule returns rounds in which a member's node loses power, is cut off and reboots, and then
// each planned operation once. The first two faults overlap with an operation on the other members.
func etcdSchedule(seed uint64, rounds int, without []kind) (steps []clusteredStep) {
	random := rand.New(rand.NewPCG(seed, 0))
	add := func(available int, do func(*clusteredRun, context.Context) error, kinds ...kind) {
		if !slices.ContainsFunc(kinds, func(k kind) bool { return slices.Contains(without, k) }) {
			steps = append(steps, clusteredStep{strings.Trim(fmt.Sprint(kinds), "[]"), available, do})
		}
	}
	for range rounds {
		for _, i := range random.Perm(len(primaryFaults)) {
			fault, member := primaryFaults[i], random.IntN(clusteredMembers)
			if fault == faultReboot {
				off := time.Duration(1+random.IntN(20)) * time.Second
				add(majority, func(r *clusteredRun, ctx context.Context) error {
					return r.withoutNode(ctx, r.nodeOf(member), fault, func() error { return sleep.For(ctx, off) })
				}, fault)
				continue
			}
			operation := []kind{opDatabaseRelease, opDrain}[random.IntN(2)]
			add(majority, func(r *clusteredRun, ctx context.Context) error {
				return r.operateDuringFault(ctx, member, fault, operation)
			}, fault, operation)
		}
	}
	delay := time.Duration(random.IntN(15)) * time.Second
	add(majority, func(r *clusteredRun, ctx context.Context) error { return r.killLeaderDuringUpdate(ctx, delay) }, opDatabaseRelease, faultKill)
	add(majority, (*clusteredRun).failUpdate, opBadRelease)
	add(clusteredMembers, (*clusteredRun).upgrade, opUpgrade)
	return steps
}

// nodeOf returns the node of the member with an index. The application must be complete.
func (r *clusteredRun) nodeOf(member int) *node { return r.node(r.members.running()[member].node) }

// beginUpdate pushes a release, and returns a function that waits until it has replaced every member.
func (r *clusteredRun) beginUpdate(ctx context.Context) (finish func() error) {
	before := r.members.running()
	r.release++
	commit, err := r.push("")
	return func() error {
		if err != nil {
			return err
		}
		if err := r.awaitRollout(ctx, commit); err != nil {
			return err
		}
		if kept := r.kept(before); len(kept) > 0 {
			return fmt.Errorf("the update did not replace %v", kept)
		}
		return nil
	}
}

// failUpdate pushes a release that runs for a while without joining, and reverts it after the rollback.
func (r *clusteredRun) failUpdate(ctx context.Context) error {
	before := r.members.running()
	commit, err := r.push(`entrypoint: [sh, -c, "sleep 10; exit 1"]`)
	if err != nil {
		return err
	}
	const failed = 2
	if err := r.awaitStatus(ctx, commit, failed); err != nil {
		return err
	}
	if err := r.awaitComplete(ctx); err != nil {
		return err
	}
	if commit, err = r.push(""); err != nil {
		return err
	}
	err = r.awaitRollout(ctx, commit)
	r.expectKept(before, majority, "a failed update")
	return err
}

func (r *clusteredRun) upgrade(ctx context.Context) error {
	before := r.members.running()
	if err := r.gitswarm(ctx, "upgrade", lab.NextBinary); err != nil {
		return err
	}
	err := r.awaitComplete(ctx)
	r.expectKept(before, clusteredMembers, "the upgrade")
	return err
}

// withoutNode cuts a node's power or network, and ends the fault once the other members have
// accepted a write and meanwhile has returned.
func (r *clusteredRun) withoutNode(ctx context.Context, n *node, fault kind, meanwhile func() error) (err error) {
	r.logf("FAULT %s of %s", fault, n.Name)
	r.skipManager(n)
	n.processes.Lock()
	defer n.processes.Unlock()
	end := func() error { return r.boot(ctx, n) }
	if fault == lossNetwork {
		others := slices.DeleteFunc(slices.Clone(r.cluster.Hosts), func(h *lab.Host) bool { return h == n.Host })
		end, err = r.cluster.Partition([]*lab.Host{n.Host}, others)
	} else {
		err = n.Crash()
	}
	if err != nil {
		return err
	}
	err = errors.Join(meanwhile(), r.awaitWrites(ctx))
	r.logf("%s returns", n.Name)
	return errors.Join(err, end())
}

// awaitNodes waits until gitswarm has a leader and reports a number of nodes as not ready.
func (r *clusteredRun) awaitNodes(ctx context.Context, down int) error {
	return r.await(ctx, func() error {
		nodes, err := r.manager().Nodes(ctx)
		found := 0
		for _, n := range nodes {
			if n.State == "ready" {
				found++
			}
		}
		if err == nil && found != len(r.nodes)-down {
			err = fmt.Errorf("%d of %d nodes are ready", found, len(r.nodes))
		}
		return err
	})
}

// operateDuringFault begins an update, or drains another member's node, while a member's node is
// lost. The operation must wait, and complete when the node has returned.
func (r *clusteredRun) operateDuringFault(ctx context.Context, member int, fault, operation kind) error {
	before, lost, other := r.members.running(), r.nodeOf(member), r.nodeOf((member+1)%clusteredMembers)
	survivors := slices.Delete(before, member, member+1)
	finish := func() error { return errors.Join(r.drain(ctx, other), r.activate(ctx, other)) }
	err := r.withoutNode(ctx, lost, fault, func() (err error) {
		if err := r.awaitNodes(ctx, 1); err != nil {
			return err
		}
		r.logf("OPERATION %s", operation)
		if operation == opDrain {
			err = r.gitswarm(ctx, "node", "drain", other.Name, "--yes")
		} else {
			finish = r.beginUpdate(ctx)
		}
		err = errors.Join(err, sleep.For(ctx, blockedFor))
		r.expectKept(survivors, majority, fmt.Sprintf("a %s while %s was lost", operation, lost.Name))
		return err
	})
	if err != nil {
		return err
	}
	if err := r.awaitNodes(ctx, 0); err != nil {
		return err
	}
	return finish()
}

func (r *clusteredRun) killLeaderDuringUpdate(ctx context.Context, delay time.Duration) error {
	leader := r.cluster.Leader(ctx)
	if leader == nil {
		return errors.New("the cluster has no leader")
	}
	n := r.node(leader.Name)
	r.skipManager(n)
	finish := r.beginUpdate(ctx)
	return errors.Join(sleep.For(ctx, delay), r.stopProcesses(ctx, event{kind: faultKill, duration: restartDelay}, n), r.awaitNodes(ctx, 0), finish())
}

// drain drains a node, and waits until no member runs there.
func (r *clusteredRun) drain(ctx context.Context, n *node) error {
	if err := r.gitswarm(ctx, "node", "drain", n.Name, "--yes", "--wait"); err != nil {
		return err
	}
	if left := r.members.serversBelow(n.Dir); len(left) > 0 {
		return fmt.Errorf("%s is drained, but still runs %v", n.Name, left)
	}
	return nil
}

func (r *clusteredRun) activate(ctx context.Context, n *node) error {
	return r.gitswarm(ctx, "node", "activate", n.Name)
}
