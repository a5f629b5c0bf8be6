package operations

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	setSecret  = "gitswarm secret set api_key <" + secretPrefix + "secret-"
	setConfig  = "gitswarm secret set --config settings <config-"
	ownValues  = setSecret + "staging-{n} --env staging\n" + setConfig + "staging-{n} --env staging"
	addStaging = "gitswarm source add --env staging --yes"

	resources = networkGrant + "|" + stackNetworkGrant + "|" + volumeGrant + "|" + pathGrant + "|" +
		secretGrant + "|" + configGrant
	restoreData = "gitswarm volume backup data\ngitswarm volume restore "
	applyBranch = "branch topic-{n}\ngitswarm preview apply --name ci-{1|2} --ref topic-{n} --wait "

	releaseToPreviews = "gitswarm volume backup data\ngitswarm policy grant data {masked-data|unmasked-data} previews"
)

// anyEnvironmentOperations need no staging.
var anyEnvironmentOperations = []operation{
	{2, withGit, "commit"},
	{1, withGit, "commit bad on"},
	{1, withGit, "commit mask {on|off}"},
	{1, withGit, "commit rename {shop|web} renamed{n}"},
	{1, withGit, "gitswarm rollback {SHOP|data} --wait"},
	{1, withGit, setSecret + "production-{n}"},
	{1, withGit, setConfig + "production-{n}"},
	{1, withGit, "restart-daemon LEADER"},
}

var stagingOperations = []operation{
	{5, withGit, "gitswarm policy grant staging {" + resources + "}"},
	{4, withGit, "gitswarm policy grant staging {" + resources + "}\n" +
		"gitswarm policy revoke staging {" + resources + "}"},
	{2, withGit, "gitswarm rollback {SHOP|data}-staging --wait"},
	{1, withGit, "gitswarm restart SHOP-staging --wait"},
	{1, withGit, ownValues},
	{2, withGit, "gitswarm policy grant {SHOP|data} unmasked-data staging"},
	{2, withGit, restoreData + "{data-staging --from data|data --env staging --from production}{ | --mask}"},
	{1, withGit, restoreData + "data-staging/rows --from data/rows{ | --mask}"},
	{1, withGit, "gitswarm policy grant data unmasked-data staging\n" + restoreData + "data-staging --from data"},
	{1, withGit, "gitswarm volume backup data-staging\ngitswarm volume restore data --from data-staging"},
	{1, withGit, "gitswarm volume backup SHOP\ngitswarm volume restore SHOP-staging --from SHOP{ | --mask}"},
	{1, withGit, "gitswarm volume restore media@staging --from media"},
	{1, withGit, "gitswarm source rm --env staging --purge --yes"},
	{1, withGit, "gitswarm source rm --env staging"},
}

var environmentPreviewOperations = []operation{
	{3, withGit, applyBranch + "--source SOURCE"},
	{2, withGit, "branch topic-{n}\ngitswarm preview apply --name ci-3 --ref topic-{n} --wait --env staging"},
	{1, withGit, "gitswarm preview rm ci-{1|2|3}"},
	{1, withGit, releaseToPreviews},
}

// wantsEnvironments chooses a fifth of the simulated sequences, unless a flag asks for another kind. It has its own
// random stream, so that it is independent of the cluster's size.
func wantsEnvironments(seed uint64) bool {
	other := *replicasFlag || *previewsFlag || *seededFlag || *copiesFlag || *mountsFlag || *plainFlag
	return *environmentsFlag || !other && rand.New(rand.NewPCG(seed, 3)).IntN(5) == 0
}

// playEnvironments deploys production, adds staging at a random point, and ends with both on a good commit.
func (g *generator) playEnvironments(steps int) {
	s, anytime := g.separation, anyEnvironmentOperations
	options := map[string]int{"mask": 50}
	if g.chance(60) {
		anytime = slices.Concat(anytime, environmentPreviewOperations)
		options["overrides"], options["secrets"], options["seeds"] = 90, 50, 30
	}
	for _, option := range sortedKeys(options) {
		if g.chance(options[option]) {
			g.step("edit " + option + " on")
		}
	}
	g.playLines("gitswarm network create backend\ngitswarm volume create media\n" + setSecret + "production-0\n" +
		setConfig + "production-0\ncommit\ngitswarm source add --repo REPO --yes")
	if s.app.options["seeds"] && g.chance(80) {
		g.playLines(releaseToPreviews)
	}
	for step, stagingAt := 0, g.rand.IntN(4); step < steps && !g.done(); step++ {
		switch grants := sortedKeys(s.granted); {
		case step == stagingAt:
			if g.chance(80) {
				g.playLines(ownValues)
			}
			g.playLines("commit staging on\n" + addStaging)
		case step < stagingAt:
			g.playOneOf(anytime)
		case !s.staged && g.chance(50):
			g.playLines(addStaging)
		case !s.stagingHasValues() && g.chance(60):
			g.playLines(ownValues)
		case s.app.options["bad"] && g.chance(40):
			g.playLines("commit bad off")
		case len(grants) > 0 && !s.detached && g.chance(20):
			g.revoke(g.pick(grants))
		case g.chance(45):
			g.playOneOf(anytime)
		default:
			g.playOneOf(stagingOperations)
		}
	}
	if !s.staged && s.app.options[staging] {
		g.playLines(addStaging)
	}
	if !s.stagingHasValues() {
		g.playLines(ownValues)
	}
	g.playLines("commit bad off")
}

func (g *generator) revoke(grant string) {
	if strings.HasPrefix(grant, "shared-") {
		grant = staging + " " + grant
	}
	g.step("gitswarm policy revoke " + grant)
}

func (g *generator) playOneOf(ops []operation) {
	var weighted []operation
	for _, op := range ops {
		weighted = append(weighted, slices.Repeat([]operation{op}, op.weight)...)
	}
	g.playLines(weighted[g.rand.IntN(len(weighted))].template)
}

// playLines is like play, but its choices stand for themselves, and equal ones get the same value.
func (g *generator) playLines(template string) {
	g.n++
	chosen := map[string]string{"{n}": fmt.Sprint(g.n)}
	text := variable.ReplaceAllStringFunc(template, func(choices string) string {
		chosen[choices] = cmp.Or(chosen[choices], g.pick(strings.Split(strings.Trim(choices, "{}"), "|")))
		return chosen[choices]
	})
	for line := range strings.SplitSeq(text, "\n") {
		if !g.done() {
			g.step(strings.TrimSpace(line))
		}
	}
}
