package main

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Operations and faults that only the builds scenario has.
const (
	opBrokenBuild kind = "broken-build"
	opSupersede   kind = "supersede"
	opRollback    kind = "rollback"
	opPrune       kind = "prune"

	lossImages    kind = "lose-images"
	lossAllImages kind = "lose-all-images"
)

var (
	buildOperations = []kind{opRelease, opBrokenBuild, opSupersede, opRollback, opPrune}
	buildFaults     = []kind{
		faultKill, faultKill, faultReboot, faultReboot, faultPartition, faultPartition,
		faultFreeze, faultRebootAll, faultRegistry, lossPower, lossImages, lossAllImages,
	}
)

// A moment is what the cluster is doing when a fault begins.
type moment string

const (
	duringBuild    moment = "during a build"
	duringTransfer moment = "during a transfer"
	afterRollout   moment = "after a rollout"
)

// stepDuration is how long the Dockerfile's RUN step sleeps.
const stepDuration = 2 * time.Second

// A buildTrial is an operation, and a fault that waits for its moment.
type buildTrial struct {
	operation kind
	moment    moment
	fault     event // at counts from the moment; anyNode means one that builds, transfers or holds the image
}

// newBuildSchedule generates one trial for each moment in each round.
func newBuildSchedule(seed uint64, rounds int, without []kind) (trials []buildTrial) {
	random := rand.New(rand.NewPCG(seed, 2<<32))
	upTo := func(limit time.Duration) time.Duration {
		return time.Duration(random.Int64N(int64(limit))).Truncate(10 * time.Millisecond)
	}
	draw := func(m moment, within time.Duration, faults []kind, operations ...kind) {
		trial := buildTrial{operations[random.IntN(len(operations))], m, event{
			kind: faults[random.IntN(len(faults))], at: upTo(within), duration: minFault + upTo(maxFault-minFault),
			role: []role{anyNode, anyNode, leaderNode}[random.IntN(3)], variant: random.IntN(1 << 20),
		}}
		if !slices.Contains(without, trial.operation) && !slices.Contains(without, trial.fault.kind) {
			trials = append(trials, trial)
		}
	}
	for range rounds {
		draw(duringBuild, stepDuration, buildFaults, opRelease, opBrokenBuild, opSupersede)
		draw(duringTransfer, transferDuration/4, buildFaults, opRelease)
		draw(afterRollout, time.Second, []kind{lossPower, lossImages, lossAllImages, faultReboot, faultPartition}, opRollback, opPrune)
	}
	return trials
}
