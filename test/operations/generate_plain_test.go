package operations

import (
	"math/rand/v2"
	"slices"
)

// plainOperations release servers and workers, and take the releases back.
var plainOperations = []operation{
	{3, withGit, "{commit|deploy} set {site|port-server|plain-worker} tag={version|bad}"},
	{2, withGit, "commit set {site|port-server|plain-worker} tag=bad"},
	{2, withGit, "commit bump {site}\ngitswarm rollback {site-stack} --wait"},
	{2, withGit, "commit set {port-server|plain-worker} tag={version}\ngitswarm rollback shop --wait"},
	{2, withGit, "edit bump {site|port-server|plain-worker}\ncommit set {service} tag=bad"},
	{1, withGit, hurry + "commit set {=port-server|plain-worker} tag={version|bad}\n" +
		"commit bump {=port-server|plain-worker}"},
	{1, withGit, "gitswarm restart {site|port-server|plain-worker} --wait"},
}

// choosePlain gives plain Compose files to a third of the sequences that have no replicas, which need deploy. It has
// its own random stream, so that it does not change the other sequences.
func (g *generator) choosePlain(seed uint64) {
	if g.local || g.sites != nil || g.replicated || !*plainFlag && rand.New(rand.NewPCG(seed, 2)).IntN(3) > 0 {
		return
	}
	g.features = slices.DeleteFunc(g.features, func(name string) bool { return name == "canary" || name == "start-first" })
	var ops []operation
	for _, op := range plainOperations {
		ops = append(ops, slices.Repeat([]operation{op}, op.weight)...)
	}
	g.enabled = append(g.enabled, slices.Repeat(ops, 1+len(g.enabled)/3/len(ops))...)
	g.step("edit plain on")
}

// addPortServer adds a service that has only an image and a published port to the first commit.
func (g *generator) addPortServer() {
	if g.tree.plain {
		g.n++
		g.play("edit add shop/app{n} " + g.attribute("override", ""))
	}
}

func (g *generator) fromRoles(kind string) []string {
	services := g.tree.services()
	return slices.DeleteFunc(sortedKeys(services), func(name string) bool {
		if kind == "plain-worker" {
			return g.tree.roleOf(name) != workerRole
		}
		return g.tree.roleOf(name) != serverRole || !services[name].has("override")
	})
}
