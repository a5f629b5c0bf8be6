package operations

import (
	"fmt"
	"slices"
	"strings"
)

const applyPreview = "gitswarm preview apply --name {pr|ci}-{pull} --ref refs/pull/{pull}/head "

// previewOperations are what happens to pull requests. In one with {pull}, which is the number of an
// open one, the other values come from its files.
var previewOperations = []operation{
	{3, withGit, "pr open {n} bump {service|site}"},
	{1, withGit, "pr open {n} set {service} tag={version|bad}"},
	{1, withGit, "pr open {n} readme {n}"},
	{4, withGit, "pr push {pull} bump {service|site}"},
	{3, withGit, "pr push {pull} set {service|site} tag={version|bad}"},
	{1, withGit, "pr push {pull} set {site} tag=500"},
	{2, withGit, "pr push {pull} set {service} {privileged|needy|secret}"},
	{1, withGit, "pr push {pull} typo {git-stack|none}"},
	{2, withGit, "pr push {pull} set {service} {toggle}"},
	{1, withGit, "pr push {pull} set {service} {built}"},
	{1, withGit, "pr push {pull} set {service} {stamped|tuned}"},
	{2, withGit, "pr push {pull} set {service} network={git-stack}"},
	{2, withGit, "pr push {pull} add {other-stack}/app{n} network={git-stack}"},
	{2, withGit, "pr push {pull} set {renamed-volume}"},
	{1, withGit, "pr push {pull} move {db} {other-stack} was"},
	{2, withGit, "pr push {pull} add {new-service}"},
	{2, withGit, "pr push {pull} remove {service|git-stack}"},
	{2, withGit, "pr push {pull} rename {service|site} renamed{n}"},
	{3, withGit, "pr push {pull} rename {git-stack} stack{n} was"},
	{1, withGit, "pr push {pull} rename {git-stack} stack{n}"},
	{2, withGit, "pr push {pull} move {service|site} {other-stack}"},
	{1, withGit, "pr push {pull} set {db} volume=other{n} was-"},
	{1, withGit, "pr edit {pull} add {=other-stack}/app{n} web tag={1|bad}\npr push {pull} domain {=other-stack}/app{n} www"},
	{1, withGit, "pr edit {pull} bump {service}\npr push {pull} set {service} tag=bad"},
	{1, withGit, "pr push {pull} readme {n}"},
	{2, withGit, "pr edit {pull} add {=other-stack}/app{n}\npr push {pull} after {=other-stack} {git-stack}"},
	{2, withGit, "pr push {pull} reset"},
	{2, withGit, "pr push {pull} mend"},
	{3, withGit, "pr force-push {pull}"},
	{2, withGit, "pr force-push {pull} bump {service}"},
	{2, withGit, "pr rebase {pull}"},
	{1, withGit, "pr mark {pull} {draft|skip}"},
	{2, withGit, "pr mark {pull} {draft|skip}\npr push {pull} bump {service}\npr mark {pull} ready"},
	{2, withGit, "pr close {pull}"},
	{2, withGit, "pr close {pull}\npr reopen {pull}"},
	{2, withGit, "pr reopen {closed-pull}"},
	{3, withGit, "pr merge {pull}"},
	{2, withGit, "idle"},
	{4, withGit, "idle\nvisit"},
	{2, withGit, "idle\npr push {pull} set {service} tag={version|bad}\nvisit"},
	{1, withGit, "idle\npr push {pull} readme {n}\nvisit"},
	{2, withGit, "idle\nrestart-daemon LEADER 1s\nvisit"},

	{2, withGit, hurry + "pr push {pull} set {service} tag={version|bad}\npr push {pull} bump {service}"},
	{1, withGit, hurry + "pr push {pull} bump {service}\npr {force-push|close|merge} {pull}"},
	{2, withGit, hurry + "pr push {pull} rename {git-stack} stack{n} was\npr {force-push|close} {pull}"},
	{1, withGit, hurry + "pr push {pull} reset\npr {force-push|rebase} {pull}"},
	{1, withGit, hurry + "pr close {pull}\npr reopen {pull}"},
	{2, withGit, hurry + "pr push {pull} bump {service}\nrestart-daemon LEADER {1s|8s}"},
	{1, withGit, hurry + "pr {close|rebase} {pull}\nrestart-daemon LEADER {1s|8s}"},
	{1, withGit, hurry + "pr push {pull} bump {service}\ncommit bump {service}"},

	{2, withGit, applyPreview + "--wait"},
	{2, withGit, applyPreview + "--stack {git-stack} --wait"},
	{2, withGit, applyPreview + "--image {released-in-preview}:{version|bad} --wait"},
	{1, withGit, applyPreview + "--ttl 10s"},
	{2, withGit, "gitswarm preview extend {preview} --ttl {5s|48h}"},
	{2, withGit, hurry + "pr push {pull} bump {service}\n" + applyPreview + "--image {released-in-preview}:{version} --wait"},
	{1, withGit, "gitswarm restart {preview-stack} --wait"},
	{1, withGit, "gitswarm retry {preview-stack} --wait"},
	{2, withGit, "gitswarm preview rm {preview}"},
	{1, withGit, "gitswarm preview share {preview}"},
	{1, withGit, "gitswarm var set {git-stack} PASSWORD=" + previewValue + "{n} --preview"},

	{1, withGit, "gitswarm source rm SOURCE"},
	{1, withGit, "commit set {service} {tuned|tuned-}"},
	{2, withGit, "commit add store/app{n} network={git-stack}"},
}

// previewReads must change nothing.
var previewReads = []operation{
	{2, withGit, "gitswarm preview inspect {preview}"},
	{1, withGit, "idle\ngitswarm preview inspect {preview}"},
	{1, withGit, "gitswarm preview ls"},
	{1, withGit, "gitswarm var get {stack|preview-stack} " + generatedName},
}

// choosePreviews gives about half of the steps to previewOperations. It leaves out the second environment,
// whose source would run previews of the same names.
func (g *generator) choosePreviews() {
	if g.previews == nil {
		return
	}
	g.enabled = slices.DeleteFunc(g.enabled, func(op operation) bool { return strings.Contains(op.template, "staging") })
	var chosen []operation
	for i, op := range slices.Concat(previewOperations, previewReads) {
		if (i == 0 || g.chance(50)) && (g.cluster.hasFeature("500") || !strings.Contains(op.template, "500")) {
			chosen = append(chosen, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	g.enabled = append(g.enabled, slices.Repeat(chosen, 1+len(g.enabled)*3/2/len(chosen))...)
	g.features = slices.DeleteFunc(g.features, func(feature string) bool {
		return (slices.Contains(refusedInPreviews, feature) || feature == "host") && g.chance(80)
	})
	for _, feature := range previewFeatures {
		if g.chance(40) {
			g.features = append(g.features, feature)
		}
	}
	if g.chance(40) {
		g.step("edit generate on")
	}
	if g.chance(30) {
		g.step("edit window open") // lists the stacks in gitswarm.yaml
	}
}

// previewFeatures are the attributes that matter only in a preview.
var previewFeatures = []string{"stamped", "tuned"}

// openFirstPull begins the sequence with a preview.
func (g *generator) openFirstPull() {
	if g.previews != nil && !g.done() {
		_ = g.play("pr open {n} bump {service|site}") || g.play("pr open {n} bump {service}")
	}
}

// inPull chooses the pull request for a template, and returns its files. It returns main's for other templates.
func (g *generator) inPull(template string) (string, repository) {
	if !strings.Contains(template, "{pull}") {
		return template, g.tree
	}
	open := slices.DeleteFunc(sortedKeys(g.previews.pulls), func(number int) bool { return !g.previews.pulls[number].open })
	if len(open) == 0 {
		return previewOperations[0].template, g.tree
	}
	number := open[g.rand.IntN(len(open))]
	return strings.ReplaceAll(template, "{pull}", fmt.Sprint(number)), g.previews.pulls[number].tree
}

func (g *generator) fromPreviews(kind string) (list []string) {
	switch kind {
	case "preview":
		for _, p := range g.lookAtPreviews().listed {
			list = append(list, p.Name)
		}
	case "preview-stack":
		for _, p := range g.lookAtPreviews().listed {
			list = append(list, p.Stacks...)
		}
	case "closed-pull":
		for _, number := range sortedKeys(g.previews.pulls) {
			if p := g.previews.pulls[number]; !p.open && !p.merged {
				list = append(list, fmt.Sprint(number))
			}
		}
	case "released-in-preview":
		for _, name := range sortedKeys(g.tree.services()) {
			list = append(list, name+"=REGISTRY/"+g.tree.services()[name]["image"])
		}
	case "built":
		if g.cluster.hasFeature("build") {
			list = []string{g.attribute("build", "")}
		}
	}
	return list
}
