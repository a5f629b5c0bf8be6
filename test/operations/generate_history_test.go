package operations

import (
	"math/rand/v2"
	"slices"
)

const withMode = "commit set shop/{shop-service} mode\n"

// historyOperations take back code, variables or data, and then make a change that has nothing to do with it.
var historyOperations = []operation{
	{4, withGit, withMode + "gitswarm var set shop MODE=crash --wait\n" + unrelatedChange},
	{2, withGit, withMode + "gitswarm var set shop MODE=crash --wait\ncommit bump shop/{shop-service}"},
	{4, withGit, withMode + "commit bump shop/{shop-service}\ngitswarm var set shop MODE=mode{n} --wait\n" +
		"gitswarm rollback shop {PARENT|RELEASE} --wait\n" + unrelatedChange},
	{2, withGit, "commit bump shop/{shop-service}\ngitswarm var set shop PASSWORD={password} --wait\n" +
		"gitswarm rollback shop {PARENT|RELEASE} --wait"},
	{2, withGit, "commit bump shop/{shop-service}\ngitswarm rollback shop --wait\ngitswarm rollback shop --wait"},
	{4, withGit, "commit set {=db} pre_start\ncommit bump {=db}\ngitswarm volume restore VOLUME:{=db} --before HEAD\n" +
		"gitswarm {var set shop PASSWORD=hunter2-0|restart shop|retry shop} --wait"},
}

const unrelatedChange = "gitswarm var set shop PASSWORD={password} --wait"

// chooseHistory gives historyOperations to a third of the sequences without previews or a site recovery.
func (g *generator) chooseHistory(seed uint64) {
	if g.local || g.previews != nil || g.sites != nil || rand.New(rand.NewPCG(seed, 1)).IntN(3) > 0 {
		return
	}
	for _, op := range historyOperations {
		g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 4*op.weight)...)
	}
}
