package operations

import (
	"slices"
	"strings"
)

const hurry = "hurry {0s|200ms|1s} "

// deliveryOperations are what a team does whose members do not wait for each other.
var deliveryOperations = []operation{
	{2, withGit, "deploy bump {service}"},
	{2, withGit, "deploy set {service} tag={version|bad}"},
	{1, withGit, "deploy readme {n}"},
	{2, withGit, "force-push"},
	{2, withGit, "commit bump {service}\nforce-push"},
	{1, withGit, "force-push bump {service}"},
	{3, withGit, hurry + "commit bump {service}\ncommit bump {service}"},
	{3, withGit, hurry + "commit set {service} tag={version|bad}\ncommit readme {n}"},
	{2, withGit, hurry + "commit set {=service} tag=bad\ndeploy set {=service} tag={version}"},
	{2, withGit, hurry + "commit set {service} tag={version|bad}\nforce-push"},
	{2, withGit, hurry + "commit set {db} volume=other{n} was-\n" + hurry + "gitswarm approve PLAN\ncommit bump {service}"},
	{2, withGit, "commit set {db} volume=other{n} was-\n" + hurry + "commit bump {service}\ngitswarm approve REVIEWED"},
	{2, withGit, "commit remove {db}\n" + hurry + "commit set {db} volume=other{n} was-\ngitswarm approve REVIEWED"},
	{2, withGit, "gitswarm scale {=app}={0|3} --wait\ncommit set {=app} tag=bad"},
	{1, withGit, "commit set {service} {cron|cron-}"},

	{3, withGit, "commit rename {site} renamed{n}"},
	{1, withGit, "edit set {=site} tag=bad\ncommit rename {=site} renamed{n}"},
	{2, withGit, "commit set {site} tag={version|bad}"},
	{2, withGit, "commit move {site} {other-stack}"},
	{4, withGit, "edit add {=other-stack}/app{n} web tag={1|bad}\ncommit domain {=other-stack}/app{n} www"},
	{2, withGit, "commit domain {web} www"},
	{1, withGit, hurry + "commit rename {site} renamed{n}\ncommit {revert|readme 0}"},
}

// errorOperations release a web service that is healthy, but responds with 500.
var errorOperations = []operation{
	{3, withGit, "{commit|deploy} set {site} tag=500"},
	{2, withGit, "commit set {site} tag=500\ngitswarm {retry|rollback|restart} {site-stack} --wait"},
	{2, withGit, "edit set {=site} tag=500\n{commit|deploy} rename {=site} renamed{n}"},
	{2, withGit, "edit set {=site} tag=500\n{commit|deploy} move {=site} {other-stack}"},
	{1, withGit, "edit set {site} tag=500\ncommit rename {site-stack} stack{n}"},
	{1, withGit, "edit set {site} tag=500\ncommit rename {site-stack} stack{n} was"},
	{3, withGit, "edit add {=other-stack}/app{n} web tag=500\n{commit|deploy} domain {=other-stack}/app{n} www"},
	{1, withGit, "edit set {=web} tag=500\ncommit domain {=web} www"},
	{2, withGit, "gitswarm stop {=site-stack} --wait\ncommit set {site} tag=500\ngitswarm start {=site-stack} --wait"},
	{2, withGit, "commit set {site} tagvar\ngitswarm var set {site-stack} TAG=500 --wait"},
	{2, withGit, "hurry {1s|20s} commit set {site} tag=500\ncommit {revert|readme 0}"},
	{3, withGit, "commit set {site} tag={version}"},
}

// leaderOperations change the leader of three managers, mostly in the middle of a change.
var leaderOperations = []operation{
	{2, withGit, "restart-daemon LEADER {1s|8s}"},
	{3, withGit, hurry + "commit set {service} tag={version|bad}\nrestart-daemon LEADER {1s|8s}"},
	{2, withGit, hurry + "commit rename {site} renamed{n}\nrestart-daemon LEADER {1s|8s}"},
	{1, withGit, "commit set {db} volume=other{n} was-\n" + hurry + "gitswarm approve PLAN\nrestart-daemon LEADER 1s"},
}

// header chooses the cluster for a seed. The moduli are coprime with those of clusterSize.
func header(seed uint64, isReal bool) string {
	text := clusterSize(seed, isReal)
	nodes, local := parseHeader(text)
	if local || isOffsite(text) {
		return text
	}
	if hasWorker := len(nodes) > 3; len(nodes) >= 3 && seed%5 == 0 && (hasWorker || !*copiesFlag) {
		text += " managers"
	}
	if !isReal && wantsEnvironments(seed) {
		return text + " environments"
	}
	always := *previewsFlag || *seededFlag
	if seed%3 != 0 || always {
		text += " forge"
	}
	if hasForge(text) && seed%11 > 5 && !*copiesFlag || always {
		text += " previews"
	}
	return text
}

// managersOf returns the number of managers in a script's cluster. They are its first nodes.
func managersOf(header string) int {
	if nodes, _ := parseHeader(header); len(nodes) >= 3 && strings.Contains(header, " managers") {
		return 3
	}
	return 1
}

func hasForge(header string) bool { return strings.Contains(header, " forge") }

// chooseDelivery gives about a third of the steps to deliveryOperations if the sequence has a forge.
func (g *generator) chooseDelivery() {
	for _, op := range deliveryOperations {
		if g.forge != nil && g.chance(50) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 2*op.weight)...)
		}
	}
	for _, op := range leaderOperations {
		if g.managers > 1 {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 4*op.weight)...)
		}
	}
	if g.forge != nil && g.cluster.hasFeature("500") && g.chance(50) {
		for _, op := range errorOperations {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 4*op.weight)...)
		}
	}
}

// addSite adds a service with a domain to the first commit.
func (g *generator) addSite() {
	if !g.tree.plain && (g.forge == nil || !g.chance(70) && g.previews == nil) {
		return
	}
	line := "edit add {shop|site}/app{n} web domain=www"
	for _, feature := range []string{"mode", "pre_start", "build", "canary", "stamped", "tuned"} {
		if slices.Contains(g.features, feature) && g.chance(50) {
			line += " " + g.attribute(feature, "")
		}
	}
	if g.chance(20) {
		line += " cron"
	}
	g.play(line)
}
