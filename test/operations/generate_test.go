package operations

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// operation is a kind of step. Words in braces are replaced at random; see generator.value.
// {=KIND} has the same value throughout a template.
type operation struct {
	weight   int
	where    scope
	template string
}

type scope int

const (
	anywhere scope = iota
	withGit
	multiNode
	localOnly
)

// operations lists what users do. In a local project, a commit becomes an edit and `up`.
var operations = []operation{
	{6, anywhere, "commit bump {service}"},
	{4, anywhere, "commit set {service} tag={version}"},
	{4, anywhere, "commit set {service} tag=bad"},
	{4, anywhere, "commit set {service} {toggle}"},
	{4, anywhere, "commit add {new-service}"},
	{3, anywhere, "commit remove {service}"},
	{3, anywhere, "commit rename {service} renamed{n}"},
	{3, anywhere, "commit set {db} volume=other{n} was-"},
	{1, anywhere, "commit set {db} volume=/mnt/other{n} was-"},
	{3, anywhere, "commit set {renamed-volume}"},
	{4, withGit, "commit move {db} {other-stack} external"},
	{3, withGit, "commit move {db} {other-stack} {was}"},
	{1, withGit, "commit move {service} {other-stack}"},
	{2, withGit, "commit remove {git-stack}"},
	{2, withGit, "commit add rivals/db{n} rival volume={owned-volume}"},
	{2, withGit, "commit add store/app{n} network=shop\ncommit remove shop"},
	{2, withGit, "commit rename {git-stack} stack{n}"},
	{2, withGit, "commit rename {git-stack} stack{n} was"},
	{3, anywhere, "commit revert"},
	{1, anywhere, "commit typo {git-stack|none}"},
	{2, withGit, "commit window {closed|open}"},
	{2, withGit, "commit staging {on|off}"},
	{2, withGit, "edit bump {service}\ngitswarm stack apply TREE --source SOURCE --reason urgent --wait"},
	{2, withGit, "edit set {service} {toggle}\ngitswarm stack apply TREE --source SOURCE --reason urgent --wait"},
	{2, withGit, "edit set {db} volume=other{n} was-\ngitswarm stack apply TREE --source SOURCE --reason urgent --wait"},
	{3, anywhere, "tag {version|bad}\ngitswarm restart {stack} --pull --wait"},
	{3, anywhere, "outage on"},
	{3, anywhere, "restart-daemon {node} {1s|8s}"},

	{6, anywhere, "gitswarm rollback {stack} --wait"},
	{2, anywhere, "gitswarm retry {stack} --wait"},
	{2, anywhere, "gitswarm restart {stack|running} --wait"},
	{1, anywhere, "gitswarm restart {stack} --wait"},
	{4, anywhere, "gitswarm scale {app}={0|2|3} --wait"},
	{1, anywhere, "gitswarm scale {running}={0|1} --wait"},
	{2, anywhere, "gitswarm stop {stack} --wait"},
	{1, anywhere, "gitswarm start {stack} --wait"},
	{2, withGit, "gitswarm stack suspend {stack} --reason freeze"},
	{1, withGit, "gitswarm stack resume {stack}"},
	{1, withGit, "gitswarm stack expedite {stack} --reason urgent --wait"},
	{1, withGit, "gitswarm canary promote {stack}"},
	{1, withGit, "gitswarm approve PLAN"},
	{2, anywhere, "gitswarm run {running} -- /busybox true"},
	{4, withGit, "gitswarm release {released}:{version} --repo REPO --downgrade --wait"},
	{6, anywhere, "gitswarm var set {stack} PASSWORD={password} --wait"},
	{2, anywhere, "gitswarm var set {stack} MODE={crash|ok} --wait"},
	{3, anywhere, "gitswarm var set {tagged-stack} TAG={version} --wait"},
	{3, anywhere, "gitswarm var set {location} --wait"},
	{2, anywhere, "gitswarm var import {stack} - --replace --wait <PASSWORD={password}"},
	{1, anywhere, "gitswarm var rm {stack} {PASSWORD|MODE|TAG} --wait"},
	{1, anywhere, "gitswarm var revert {stack}"},
	{1, anywhere, "gitswarm var expose {stack} TAG"},
	{2, anywhere, "gitswarm secret set api_key <{password}"},
	{1, anywhere, "gitswarm secret rm api_key"},
	{1, withGit, "gitswarm secret rotate-key"},
	{1, withGit, "gitswarm secret refresh"},
	{2, anywhere, "gitswarm policy grant {stack} privileged"},
	{6, anywhere, "gitswarm policy revoke {granted} privileged"},
	{2, withGit, "gitswarm source rm SOURCE"},
	{1, withGit, "gitswarm source rm --env staging"},
	{1, withGit, "gitswarm source rm --env staging --purge --yes"},
	{1, withGit, "gitswarm source add --env staging --yes"},
	{1, withGit, "gitswarm source set SOURCE --poll 1m"},
	{1, withGit, "gitswarm source sync SOURCE"},
	{1, anywhere, "gitswarm kv set {stack} color blue{n}"},
	{1, anywhere, "gitswarm kv rm {stack} color"},

	{5, anywhere, "gitswarm volume prune --yes"},
	{2, anywhere, "gitswarm volume rm {volume}"},
	{1, anywhere, "gitswarm volume prune --purge --yes"},
	{5, anywhere, "gitswarm volume undo {set-aside}"},
	{1, anywhere, "gitswarm volume create media{n}\ncommit set {db} volume=media{n} external was-"},
	{3, multiNode, "gitswarm volume move {volume} {node}"},
	{4, multiNode, "gitswarm volume backup {volume}"},
	{4, multiNode, "gitswarm volume restore {backed-up}"},
	{1, multiNode, "gitswarm backup rm {backed-up} BACKUP"},
	{1, multiNode, "gitswarm backup verify {backed-up}"},
	{1, multiNode, "gitswarm volume sync {volume}"},
	{2, multiNode, "gitswarm volume failover {volume} --yes"},
	{1, multiNode, "gitswarm volume abandon {volume} --yes"},
	{1, multiNode, "gitswarm volume adopt {volume} --node {node}"},
	{3, multiNode, "gitswarm node drain {node} --yes"},
	{1, multiNode, "gitswarm node drain {node} --keep-volumes --yes"},
	{1, multiNode, "gitswarm node pause {node}"},
	{2, multiNode, "gitswarm node activate {node}"},
	{1, multiNode, "gitswarm node label {node} zone=z{n}"},
	{2, multiNode, "gitswarm node rm {worker}"},
	{3, multiNode, "on {worker} gitswarm leave"},
	{1, multiNode, "gitswarm stack rebalance"},

	{1, withGit, "gitswarm network create edge"},
	{1, withGit, "gitswarm network rm edge"},
	{1, withGit, "gitswarm user add ana --role viewer"},
	{1, withGit, "gitswarm user rm ana"},
	{1, withGit, "gitswarm cluster set --task-history {1|5}"},
	{1, withGit, "gitswarm cluster rotate-keys"},
	{1, withGit, "gitswarm cluster rotate-ca"},
	{1, withGit, "gitswarm image prune"},

	{8, localOnly, "in {git-stack} gitswarm up"},
	{3, localOnly, "in shop gitswarm up {shop-service}"},
	{3, localOnly, "in shop gitswarm down {shop-service}"},
	{4, localOnly, "in {git-stack} gitswarm down"},
	{2, localOnly, "in {git-stack} gitswarm down --volumes"},
	{4, localOnly, "in {git-stack} gitswarm down -f compose.test.yaml --volumes"},
}

// features are the attributes that services combine at random, by image.
var features = map[string][]string{
	"":    {"mode", "tagvar", "tag=moving", "privileged", "encrypted", "secret", "pre_start", "build", "needy", "kv", "start-first", "override", "files"},
	"app": {"canary", "shares"},
	"db":  {"location", "backup", "standby", "failover", "host"},
}

// localFeatures are those that only `up` has: a mount of the project, and a database in one of its
// directories. Half of the local projects use each.
var localFeatures = map[string][]string{"": {"source"}, "db": {"directory"}}

// generator chooses each step from what the user sees. A seed uses a random subset of the operations and
// features, so that those meet often: see Groce et al., "Swarm Testing", ISSTA 2012.
type generator struct {
	*world
	rand     *rand.Rand
	enabled  []operation // repeated by weight
	features []string
	mounts   []string // of mountKinds; nil if all data is in named volumes or has the feature "host"
	n        int      // makes names unique

	mortal     bool // nodes die and return
	hasBuckets bool // backup targets come and go
	seeded     bool // previews start with data
	replicated bool // the sequence has replicas and quorum groups
}

// clusterSize chooses the nodes for a seed, and whether they have a backup target.
func clusterSize(seed uint64, isReal bool) string {
	switch {
	case (*replicasFlag || *copiesFlag) && isReal:
		return "nodes 3"
	case *replicasFlag:
		return []string{"nodes 1", "nodes 3", "nodes 4", "nodes 3", "nodes 4", "nodes 3", "nodes 2"}[seed%7]
	case *copiesFlag:
		return []string{"nodes 3", "nodes 4"}[seed%2]
	case *previewsFlag && isReal:
		return []string{"nodes 1", "nodes 3"}[seed%2]
	case !isReal && seed%4 == 3:
		return "nodes 4"
	case isReal && (*recoveryFlag || seed%8 == 3 || seed%8 == 6):
		return []string{"nodes 1", "nodes 2", "nodes 1", "nodes 1", "nodes 3"}[seed%5] + " offsite" // a restore doubles the hosts
	case isReal && seed%8 == 0:
		return "local"
	}
	return []string{"nodes 1", "nodes 3"}[seed%2]
}

// generate plays a random sequence, until a check fails.
func generate(w *world, seed uint64, steps int) {
	g := &generator{world: w, rand: rand.New(rand.NewPCG(seed, 0))}
	if w.separation != nil {
		g.playEnvironments(steps)
		return
	}
	g.chooseSubset()
	g.chooseReplicas()
	g.chooseDelivery()
	g.choosePreviews()
	g.chooseSeeds(seed)
	g.chooseCopies()
	g.chooseMounts()
	g.chooseHistory(seed)
	g.choosePlain(seed)
	g.begin()
	g.makeCopies()
	g.releaseData()
	g.openFirstPull()
	disasters := g.planDisasters(steps)
	for ; steps >= 0 && !w.done(); steps-- {
		for _, event := range disasters[steps] {
			event()
		}
		for tries := 0; steps > 0 && tries < 1000 && !w.done(); tries++ {
			if g.react() || g.play(g.enabled[g.rand.IntN(len(g.enabled))].template) {
				break
			}
		}
	}
	if g.refreshStaging(seed); !w.done() {
		w.step("recover")
	}
}

func (g *generator) chance(percent int) bool { return g.rand.IntN(100) < percent }

func (g *generator) pick(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[g.rand.IntN(len(list))]
}

func (g *generator) chooseSubset() {
	fits := map[scope]bool{anywhere: true, withGit: !g.local, multiNode: len(g.nodes) > 1, localOnly: g.local}
	unsupported := func(args []string) bool { return !g.cluster.hasCommand(args) }
	for i, op := range operations {
		wanted := g.chance(15+5*op.weight) || i == 0 || op.where == localOnly
		if wanted && fits[op.where] && !slices.ContainsFunc(op.commands(), unsupported) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	for _, op := range offsiteOperations {
		if g.sites != nil && !slices.ContainsFunc(op.commands(), unsupported) {
			g.enabled = append(g.enabled, slices.Repeat([]operation{op}, 2*op.weight)...)
		}
	}
	for _, feature := range slices.Concat(features[""], features["app"], features["db"]) {
		needsNodes := slices.Contains([]string{"backup", "standby", "failover"}, feature) && len(g.nodes) == 1
		needsGit := slices.Contains([]string{"encrypted", "secret", "privileged", "canary", "files"}, feature) && g.local
		unsaved := feature == "host" && g.sites != nil && g.chance(70) // a restore cannot bring back a stack with a host directory
		if g.chance(30) && g.cluster.hasFeature(feature) && !needsNodes && !needsGit && !unsaved {
			g.features = append(g.features, feature)
		}
	}
	for _, feature := range slices.Concat(localFeatures[""], localFeatures["db"]) {
		if g.local && g.chance(50) && g.cluster.hasFeature(feature) {
			g.features = append(g.features, feature)
		}
	}
}

// commands returns the arguments of the commands that an operation runs.
func (op operation) commands() (all [][]string) {
	for line := range strings.Lines(op.template) {
		if _, args, ok := strings.Cut(line, "gitswarm "); ok {
			all = append(all, strings.Fields(args))
		}
	}
	return all
}

// begin deploys the first stacks.
func (g *generator) begin() {
	g.step("edit add " + g.newService("shop", "db"))
	g.step("edit add " + g.newService("shop", "app"))
	if g.local {
		g.step("in shop gitswarm up")
		return
	}
	for _, name := range []string{"shop", "blog"} {
		if slices.Contains(g.features, "privileged") {
			g.step("gitswarm policy grant " + name + " privileged")
		}
	}
	if slices.Contains(g.features, "secret") {
		g.play("gitswarm secret set api_key <{password}")
	}
	g.addReplicas()
	g.addSite()
	g.addPortServer()
	g.step("commit")
	g.step(g.addSource())
	if g.chance(50) && !g.done() {
		g.step("commit add " + g.newService("blog", g.pick([]string{"app", "db"})))
	}
}

// react takes the step that a user is likely to take next, if there is one.
func (g *generator) react() bool {
	var subjects []string
	for _, p := range g.status.Problems {
		if p.Kind != "WARN" && p.Kind != "FAIL" {
			subjects = append(subjects, p.Subject)
		}
	}
	justRan := g.last != nil && g.last.step == len(g.script) && strings.Contains(g.script[len(g.script)-1], "gitswarm ")
	justRan = justRan && !strings.HasPrefix(g.script[len(g.script)-2], "meanwhile ") // its advice may be about the other command, which is over
	switch {
	case justRan && g.last.is("stack apply") && g.last.exit == 6 && g.chance(70):
		g.step("gitswarm stack apply TREE --source SOURCE --reason urgent --wait --approve PLAN")
	case justRan && suggestion(g.last.text()) != nil && g.chance(map[bool]int{true: 10, false: 50}[g.last.exit == 0]):
		g.step("follow")
	case !g.local && g.pendingPlan() != "" && g.chance(55):
		g.step("gitswarm approve PLAN")
	case g.outage && g.chance(30):
		g.step("outage off")
	case !g.local && g.production() == "" && g.chance(30):
		g.step(g.addSource())
	case !g.local && g.git.staging && len(g.status.Sources) == 1 && g.chance(50):
		g.step("gitswarm source add --env staging --yes")
	case len(subjects) > 0 && g.chance(20):
		g.step("follow " + g.pick(subjects))
	default:
		return false
	}
	return true
}

var variable = regexp.MustCompile(`\{[^}]+\}`)

// play runs the steps of a template, unless the world lacks something that they need.
func (g *generator) play(template string) bool {
	g.n++
	possible, chosen, tree := true, map[string]string{}, g.tree
	template, g.tree = g.inPull(template)
	text := variable.ReplaceAllStringFunc(template, func(choices string) string {
		value := cmp.Or(chosen[choices], g.value(g.pick(strings.Split(strings.Trim(choices, "{=}"), "|"))))
		if strings.HasPrefix(choices, "{=") {
			chosen[choices] = value
		}
		possible = possible && value != ""
		return value
	})
	g.tree = tree
	for line := range strings.SplitSeq(text, "\n") {
		if !possible || g.done() {
			break
		}
		edit, isCommit := strings.CutPrefix(line, "commit ")
		switch {
		case isCommit && g.local:
			g.step("edit " + edit)
			g.step("in " + g.value("git-stack") + " gitswarm up")
		case isCommit && g.overlap == nil && g.hurried == nil && g.chance(10): // the next commit has several changes
			g.step("edit " + edit)
		default:
			g.step(line)
		}
	}
	return possible
}

// value returns a random value of a kind, or "" if there is none. Any other word stands for itself.
func (g *generator) value(kind string) string {
	var list []string
	switch kind {
	case "n":
		return fmt.Sprint(g.n)
	case "password":
		return fmt.Sprint(secretPrefix, g.n)
	case "version":
		list = versions[:3]
	case "node":
		list = g.nodes
	case "worker":
		list = g.workers()
	case "git-stack":
		list = sortedKeys(g.tree.stacks)
	case "shop-service":
		list = sortedKeys(g.tree.stacks["shop"].services)
	case "other-stack":
		list = append(sortedKeys(g.tree.stacks), "store")
	case "new-service":
		return g.newService(g.value("other-stack"), g.pick([]string{"app", "db"}))
	case "toggle":
		feature, _, _ := strings.Cut(g.pick(g.features), "=")
		if slices.Contains([]string{"", "host", "directory", "tag", "canary", "shares", "location"}, feature) {
			return ""
		}
		list = []string{g.attribute(feature, ""), feature + "-"}
	case "was":
		if g.cluster.hasFeature("volume was") {
			return kind
		}
	case "stack", "granted":
		for _, st := range g.status.Stacks {
			if kind == "stack" || g.grants[st.Name] {
				list = append(list, st.Name)
			}
		}
	case "running", "app":
		for _, c := range g.running {
			if kind == "running" || c.env["ROLE"] == "app" {
				list = append(list, c.service())
			}
		}
	case "set-aside", "data-node", "down", "lost", "protected", "restorable", "restorable-directory", "lost-directory", "left-behind", "staged", "target", "spare-bucket":
		list = g.fromCopies(kind)
	case "volume", "backed-up":
		list = slices.DeleteFunc(g.volumes(), func(string) bool { return kind == "backed-up" && len(g.fromCopies("restorable")) == 0 })
	case "service", "db", "released", "tagged-stack", "location", "renamed-volume", "owned-volume", "web", "site", "site-stack":
		list = g.fromServices(kind)
	case "replicated", "member", "copy", "move", "member-volume", "crowded":
		list = g.fromReplicas(kind)
	case "port-server", "plain-worker":
		list = g.fromRoles(kind)
	case "mount", "server", "second-server", "sharer":
		list = g.fromMounts(kind)
	case "preview", "preview-stack", "closed-pull", "released-in-preview", "built":
		list = g.fromPreviews(kind)
	case "backed-db", "seed-volume", "staged-volume", "data-grant", "seed":
		list = g.fromSeeds(kind)
	default:
		return kind
	}
	return g.pick(list)
}

func (g *generator) fromServices(kind string) (list []string) {
	services := g.tree.services()
	for _, name := range sortedKeys(services) {
		switch s := services[name]; {
		case kind == "service", kind == "db" && s["image"] == "db":
			list = append(list, name)
		case kind == "web" && s.has("web"), kind == "site" && s.has("domain"):
			list = append(list, name)
		case kind == "site-stack" && s.has("domain"):
			list = append(list, stackOf(name))
		case kind == "released" && !g.tree.listed && g.inputs(g.tree, stackOf(name)) == g.inputs(g.git, stackOf(name)):
			list = append(list, name+"=REGISTRY/"+s.imageName())
		case kind == "owned-volume" && s.ownsVolume() && s["image"] == "db":
			list = append(list, stackOf(name)+"/"+s["volume"]+map[bool]string{true: " server"}[s.has("server")]) // the same image
		case kind == "tagged-stack" && s.has("tagvar"):
			list = append(list, stackOf(name))
		case kind == "location" && s.has("location"):
			list = append(list, fmt.Sprintf("%s LOCATION_%s=%[2]s-spare", stackOf(name), s["id"]))
		case kind == "renamed-volume" && s.ownsVolume() && !s.has("location") && g.cluster.hasFeature("volume was"):
			list = append(list, fmt.Sprintf("%s volume=renamed%d was=%s", name, g.n, s["volume"]))
		}
	}
	return list
}

func (g *generator) newService(stack, image string) string {
	g.n++
	name := fmt.Sprint(image, g.n)
	text := stack + "/" + name
	for _, feature := range slices.Concat(features[""], features[image], localFeatures[""], localFeatures[image], previewFeatures) {
		if slices.Contains(g.features, feature) && g.chance(60) {
			text += " " + g.attribute(feature, name)
		}
	}
	if g.sites != nil && image == "db" && !strings.Contains(text, " backup") && g.chance(90) {
		text += " backup"
	}
	if image == "db" {
		text += g.protection(strings.Fields(text)) + g.seedAttributes()
	}
	return text + g.mountAttributes(image, name)
}

func (g *generator) attribute(feature, service string) string {
	switch feature {
	case "host":
		return "volume=" + hostDir + "/" + service
	case "directory":
		return "volume=./rows-" + service
	case "override":
		return fmt.Sprintf("override=%04d", g.n)
	case "build":
		return fmt.Sprint("build=", g.n)
	}
	return feature
}
