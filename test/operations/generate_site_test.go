package operations

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api"
)

// offsiteOperations are what users do besides operations if the cluster has a backup target.
var offsiteOperations = []operation{
	{4, anywhere, "gitswarm cluster backup --offsite"},
	{8, anywhere, "gitswarm volume backup {volume}"},
	{2, anywhere, "gitswarm volume restore {backed-up}"},
	{1, anywhere, "gitswarm backup rm {backed-up} BACKUP"},
	{2, anywhere, "gitswarm backup target set offsite --pulled-images"},
	// A restore must bring these back, and a short sequence would rarely have them otherwise.
	{3, anywhere, "gitswarm var set {stack} PASSWORD={password} --wait"},
	{3, anywhere, "gitswarm scale {app}={0|2|3} --wait"},
	{2, anywhere, "gitswarm stack suspend {stack} --reason freeze"},
	{1, anywhere, "gitswarm stop {stack} --wait"},
	{2, anywhere, "gitswarm policy grant {stack} privileged"},
	{2, anywhere, "gitswarm cluster set --task-history {1|3}"},
	{2, anywhere, "tag {version}"},
}

// planDisasters chooses the points of a sequence at which the site is lost and restored, which
// happens at least once, and at which a recovery is rehearsed and the old site returns. A point is
// the number of operations that remain.
func (g *generator) planDisasters(steps int) map[int][]func() {
	plan := map[int][]func(){}
	if g.sites == nil {
		return plan
	}
	add := func(percent, earliest, latest int, event func()) {
		if point := latest + g.rand.IntN(earliest-latest+1); g.chance(percent) {
			plan[point] = append(plan[point], event)
		}
	}
	loss := 1 + g.rand.IntN(max(1, steps-1))
	add(40, steps, steps, func() {
		if args := "backup target set offsite --pulled-images"; g.cluster.hasCommand(strings.Fields(args)) {
			g.step("gitswarm " + args)
		}
	})
	add(100, steps, steps, g.backUpVolumes)
	add(40, steps, loss, g.rehearse)
	add(50, min(loss+1, steps), min(loss+1, steps), func() { g.play("gitswarm cluster backup --offsite") }) // production moves on before the loss
	add(100, loss, loss, g.loseSite)
	add(50, loss, 0, g.backUpVolumes)
	add(60, loss, 0, func() { g.play("return-site") })
	add(10, loss, 0, g.rehearse)
	add(10, loss, 0, g.loseSite)
	return plan
}

// backUpVolumes stands in for the schedules, which are too slow for a sequence.
func (g *generator) backUpVolumes() {
	for _, v := range g.volumeList() {
		inUse := slices.ContainsFunc(g.running, func(c container) bool { return c.volume == storedName(v) })
		if wantsBackup(v) && inUse && g.chance(90) {
			g.play("gitswarm volume backup " + v.ID)
		}
	}
}

func wantsBackup(v api.Volume) bool { return v.Protection != nil && v.Protection.WantsBackup }

func (g *generator) rehearse() { g.play("rehearse {git-up|git-up|git-down}") }

func (g *generator) loseSite() {
	if g.chance(75) {
		g.backUpVolumes()
	}
	g.play("lose-site {power|power|network}\nrestore {git-up|git-down}")
}
