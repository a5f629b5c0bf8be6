package operations

import (
	"fmt"
	"slices"
	"strings"
)

// replicaOperations are what users do besides operations if they run replicas and quorum groups.
var replicaOperations = []operation{
	{5, anywhere, "commit bump {replicated}"},
	{2, anywhere, "commit set {replicated} tag={version|bad}"},
	{2, anywhere, "commit set {member} replicas={1|2|3}"},
	{1, anywhere, "commit set {replicated} {start-first|start-first-|zones|zones-}"},
	{2, anywhere, "commit rename {replicated} renamed{n}"},
	{1, anywhere, "commit move {member} {other-stack} {was}"},
	{4, anywhere, "gitswarm scale {member}={0|1|2|3} --yes --wait"},
	{3, anywhere, "gitswarm scale {=member}={0|1} --yes --wait\ngitswarm scale {=member}=3 --yes --wait"},
	{3, anywhere, "gitswarm restart {replicated|stack} --wait"},
	{2, anywhere, "gitswarm rollback shop --wait"},
	{2, anywhere, "gitswarm stop shop --wait\ngitswarm start shop --wait"},
	{4, multiNode, "gitswarm node drain {=node} --yes\ngitswarm node activate {=node}"},
	{2, multiNode, "gitswarm node drain {node} --yes"},
	{2, multiNode, "gitswarm node drain {node} --keep-volumes --yes"},
	{3, multiNode, "gitswarm node activate {node}"},
	{2, multiNode, "gitswarm node label {node} zone={a|b|c}"},
	{2, multiNode, "gitswarm stack rebalance"},
	{3, multiNode, "gitswarm volume move {move}"},
	{3, multiNode, "gitswarm volume backup {member-volume}"},
	{2, multiNode, "gitswarm volume backup {=member-volume}\ngitswarm volume restore {=member-volume}"},
	{2, multiNode, "gitswarm volume backup {=member-volume}\ngitswarm volume restore {=member-volume} --backup BACKUP"},
	{1, multiNode, "gitswarm volume backup {=member-volume}\ngitswarm stop shop --wait\ngitswarm volume restore {=member-volume}\ngitswarm start shop --wait"},
	{1, multiNode, "gitswarm volume failover {copy} --yes"},
	{4, multiNode, "follow {crowded}"},
	{2, multiNode, "gitswarm plan --without {node}"},

	{3, multiNode, "meanwhile {0s|1s|3s} gitswarm node drain {node} --yes\ncommit bump {replicated}"},
	{2, multiNode, "meanwhile {0s|1s|3s} gitswarm node drain {node} --yes\ngitswarm restart shop --wait"},
	{3, multiNode, "meanwhile {0s|1s} gitswarm node drain {node} --yes\ngitswarm node drain {node} --yes"},
	{2, multiNode, "meanwhile {0s|1s} gitswarm node drain {node} --yes\ngitswarm volume backup {member-volume}"},
	{3, multiNode, "meanwhile {0s|1s|3s} gitswarm volume backup {member-volume}\ncommit bump {replicated}"},
	{2, multiNode, "meanwhile {0s|1s} gitswarm volume backup {member-volume}\ngitswarm volume backup {member-volume}"},
	{2, multiNode, "meanwhile {0s|1s} gitswarm volume backup {member-volume}\ngitswarm volume move {move}"},
}

// chooseReplicas decides whether a sequence has replicas, and then gives their operations about half of its steps.
func (g *generator) chooseReplicas() {
	wanted := *replicasFlag || g.chance(min(20*len(g.nodes), 50))
	if g.replicated = wanted && !g.local && g.sites == nil && g.cluster.hasFeature("quorum"); !g.replicated {
		return
	}
	unsupported := func(args []string) bool { return !g.cluster.hasCommand(args) }
	for _, op := range replicaOperations {
		if g.chance(60) && (op.where == anywhere || len(g.nodes) > 1) && !slices.ContainsFunc(op.commands(), unsupported) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 2*op.weight)...)
		}
	}
}

// addReplicas labels the nodes, and adds replicated services to the first commit.
func (g *generator) addReplicas() {
	if !g.replicated {
		return
	}
	if g.chance(40) {
		for _, node := range g.nodes {
			g.play("gitswarm node label " + node + " zone={a|b|c}")
		}
	}
	kind := g.rand.IntN(3)
	if kind != 0 {
		g.addReplicated("member", "quorum", "quorum", "zones", "start-first", "backup", "backup")
	}
	if kind == 0 || g.chance(15) {
		for range 3 {
			g.addReplicated("db", "backup", "backup", "standby")
		}
	}
	if g.chance(50) {
		g.addReplicated("app", "start-first", "start-first", "zones", "quorum")
	}
}

// addReplicated adds a service that has each of the attributes with a chance of one half.
func (g *generator) addReplicated(image string, attributes ...string) {
	words := strings.Fields(g.newService("shop", image))
	for _, attribute := range attributes {
		needsNodes := attribute == "backup" || attribute == "standby"
		if g.chance(50) && !slices.Contains(words, attribute) && (!needsNodes || len(g.nodes) > 1) {
			words = append(words, attribute)
		}
	}
	switch {
	case image == "db":
		words = append(words, "quorum=ring")
	case image == "app":
		words = append(words, "replicas="+g.pick([]string{"2", "3"}))
	case len(g.nodes) < 3 || g.chance(65):
		words = append(words, "slots")
	}
	g.step("edit add " + strings.Join(words, " "))
}

func (g *generator) fromReplicas(kind string) (list []string) {
	services := g.tree.services()
	for _, name := range sortedKeys(services) {
		s := services[name]
		if kind == "member" && s["image"] == "member" || kind == "replicated" && (s.has("replicas") || s.has("quorum")) {
			list = append(list, name)
		}
	}
	for _, c := range g.running {
		volume := g.data.nameOf(c.volume)
		switch {
		case c.slot == "" || c.dir == "" || strings.HasPrefix(volume, "/"):
		case kind == "member-volume":
			list = append(list, volume)
		case kind == "copy":
			list = append(list, volume+" --node "+c.node)
		case kind == "move":
			list = append(list, fmt.Sprint(volume, " ", g.pick(g.nodes), " --from ", c.node), c.replica()+" "+g.pick(g.nodes))
		}
	}
	if kind == "crowded" {
		for _, set := range g.crowded() {
			list = append(list, set.stack())
		}
	}
	return list
}
