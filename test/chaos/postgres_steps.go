package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Steps that only the postgres-ha scenario has.
const (
	lossLeader    kind = "lose-leader"
	opReplaceNode kind = "replace-node"
)

var (
	primaryFaults = []kind{lossPower, lossNetwork, faultReboot}
	postgresSteps = []kind{faultKill, lossLeader, opUpgrade, opDatabaseRelease, opSwitchover, opReplaceNode, opRestore}
)

// postgresSchedule returns rounds of faults of the primary's node, and then each other step once.
// An event's time is a delay after the previous step, which varies the phase of Patroni's loop.
func postgresSchedule(seed uint64, rounds int) (steps []event) {
	random := rand.New(rand.NewPCG(seed, 0))
	var kinds []kind
	for range rounds {
		for _, i := range random.Perm(len(primaryFaults)) {
			kinds = append(kinds, primaryFaults[i])
		}
	}
	millis := func(limit time.Duration) time.Duration {
		return time.Duration(random.Int64N(limit.Milliseconds())) * time.Millisecond
	}
	for _, k := range append(kinds, postgresSteps...) {
		e := event{kind: k, at: millis(2 * time.Second)}
		if k == faultReboot { // the node may return before or after its lock expires
			e.duration = time.Second + millis(patroniTTL)
		}
		steps = append(steps, e)
	}
	return steps
}

// prepare moves the primary if a step would prove nothing where it is.
func (r *postgresRun) prepare(ctx context.Context, e event) error {
	unsuitable := func() bool {
		switch e.kind {
		case lossLeader:
			return r.cluster.Leader(ctx) == r.primary().Host
		case opDatabaseRelease: // the highest slot is replaced last anyway
			return r.memberWith("leader") == fmt.Sprint("db", postgresReplicas)
		}
		return false
	}
	if unsuitable() {
		return r.step(ctx, event{kind: opSwitchover})
	}
	return nil
}

func (r *postgresRun) do(ctx context.Context, e event) error {
	switch e.kind {
	case lossPower, lossNetwork, faultReboot:
		return r.losePrimary(ctx, e)
	case faultKill, lossLeader:
		return r.killLeader(ctx, e)
	case opUpgrade:
		r.logf("OPERATION gitswarm cluster upgrade")
		return errors.Join(r.gitswarm(ctx, "upgrade", lab.NextBinary), sleep.For(ctx, patroniTTL))
	case opDatabaseRelease:
		r.logf("OPERATION rolling update, while %s is the primary", r.memberWith("leader"))
		commit, err := r.pushEdit("db/patroni.yaml", "\n  parameters:\n", "    work_mem: 8MB\n")
		if err != nil {
			return err
		}
		return r.awaitRollout(ctx, commit)
	case opSwitchover:
		r.logf("OPERATION switchover from %s", r.primary().Name)
		return r.gitswarm(ctx, "exec", postgresService, "--", "patronictl", "switchover", "--force")
	default:
		return r.replaceNode(ctx)
	}
}

// losePrimary takes the primary's node away: for the event's duration, or else until another
// primary serves all clients.
func (r *postgresRun) losePrimary(ctx context.Context, e event) error {
	n := r.primary()
	role := "the primary's node"
	if r.cluster.Leader(ctx) == n.Host {
		role += " and the gitswarm leader"
		r.count("faults that also hit the leader", 1)
	}
	r.logf("FAULT %s of %s, %s", e.kind, n.Name, role)
	n.processes.Lock()
	defer n.processes.Unlock()
	var err error
	end := func() error { return r.boot(ctx, n) }
	if e.kind == lossNetwork {
		others := slices.DeleteFunc(slices.Clone(r.cluster.Hosts), func(h *lab.Host) bool { return h == n.Host })
		end, err = r.cluster.Partition([]*lab.Host{n.Host}, others)
	} else {
		err = n.Crash()
	}
	if err != nil {
		return err
	}
	if e.duration > 0 {
		err = sleep.For(ctx, e.duration)
	} else {
		err = r.awaitWrites(ctx, time.Now().Add(batchTimeout)) // later than any write that was in flight
	}
	r.logf("%s returns", n.Name)
	return errors.Join(err, end())
}

// killLeader kills the gitswarm leader's daemon, which is restarted at once, or cuts the power of its
// host. It returns after any lock that was affected would have expired.
func (r *postgresRun) killLeader(ctx context.Context, e event) error {
	leader := r.cluster.Leader(ctx)
	if leader == nil {
		return errors.New("the cluster has no leader")
	}
	n := r.node(leader.Name)
	r.logf("the gitswarm leader is %s, and the primary is on %s", n.Name, r.primary().Name)
	if e.kind == lossLeader {
		e.duration = patroniTTL + 5*time.Second
		return r.stopProcesses(ctx, e, n)
	}
	e.duration = restartDelay
	return errors.Join(r.stopProcesses(ctx, e, n), sleep.For(ctx, patroniTTL+5*time.Second))
}

// replaceNode destroys the primary's node with its disk, and follows the guide to replace it.
func (r *postgresRun) replaceNode(ctx context.Context) error {
	n := r.primary()
	r.logf("FAULT %s, the primary's node, is lost with its disk", n.Name)
	r.skipManager(n)
	n.processes.Lock()
	defer n.processes.Unlock()
	err := n.Crash()
	files, _ := filepath.Glob(filepath.Join(n.Dir, "data", "*")) // the pattern is valid
	for _, file := range files {
		err = errors.Join(err, os.RemoveAll(file))
	}
	if err := errors.Join(err, r.awaitWrites(ctx, time.Now().Add(batchTimeout))); err != nil {
		return err
	}
	r.logf("OPERATION replace %s", n.Name)
	return errors.Join(
		r.gitswarm(ctx, "volume", "release", databaseStack+"/data", "--node", n.Name, "--yes"),
		r.gitswarm(ctx, "node", "demote", n.Name),
		r.gitswarm(ctx, "node", "rm", n.Name),
		r.boot(ctx, n),
		n.Join("manager", r.manager().Host, lab.Typed(ctx)),
	)
}

// restore follows the guide to back up and restore the database, which must be idle.
func (r *postgresRun) restore(ctx context.Context) error {
	const volume, unwanted = databaseStack + "/data", "after the backup"
	r.logf("OPERATION backup and restore, while %s is the primary", r.memberWith("leader"))
	file := filepath.Join(r.manager().Dir, "app.dump")
	err := errors.Join(
		r.gitswarm(ctx, "volume", "backup", volume),
		r.post(ctx, r.nodes[0], unwanted),
		r.gitswarm(ctx, "volume", "backups", "download", volume, "-o", file),
	)
	dump, readErr := os.ReadFile(file)
	if err := errors.Join(err, readErr); err != nil {
		return err
	}
	load := func(dump []byte) (string, int) {
		return r.manager().RunWith(ctx, strings.NewReader(string(dump)), "exec", "-i", postgresService, "--", "sh", "/etc/patroni/restore.sh")
	}
	expectNotes := func(want int) error {
		rows, err := r.rows(ctx, r.primary(), "SELECT id FROM notes WHERE note = '"+unwanted+"'")
		if err == nil && len(rows) != want {
			r.failf(checkCorrupt, "the note from after the backup is stored %d times instead of %d", len(rows), want)
		}
		return err
	}
	if _, exit := load(dump[:len(dump)/2]); exit == 0 {
		r.failf(checkCorrupt, "half a backup was restored")
	}
	if err := expectNotes(1); err != nil {
		return err
	}
	if text, exit := load(dump); exit != 0 {
		return errors.New(text)
	}
	r.count("restores", 1)
	return errors.Join(expectNotes(0), r.post(ctx, r.nodes[0], "after the restore"))
}
