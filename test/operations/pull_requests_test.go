package operations

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

const idleTimeout = time.Minute

// previewSetting sets a limit that no sequence reaches. Whether one that is reached refuses a preview would depend
// on the moment at which the others fall asleep.
func previewSetting(r repository) string {
	return `pull_requests: {comment: true, preview: true, filter: [-draft, "-label:skip"]}
previews: {max: 100, host: "{name}.{host}", idle: 1m, overrides: [preview.yaml]` + map[bool]string{true: ", data: production"}[r.data] + "}\n"
}

func hasPreviews(header string) bool { return strings.Contains(header, " previews") }

// pullRequest is a branch that its author wants to merge into main.
type pullRequest struct {
	forgePull
	commits []pullCommit // the first is the commit of main that it began with
	heads   []string     // all that it has had
	tree    repository   // the author's working tree
	edits   [][]string   // that turn the first commit into the tree

	automatic bool // the cluster has tried to start its preview, and has not given it up since
	refused   bool // its head cannot run in a preview
	unsure    bool // its last change came while no source could act on it
}

type pullCommit struct {
	id    string
	edits int // how many of the pull request's edits it has
}

func (p *pullRequest) name() string { return fmt.Sprint("pr-", p.number) }
func (p *pullRequest) ref() string  { return fmt.Sprintf("refs/pull/%d/head", p.number) }

func (p *pullRequest) edit(base repository, words []string) {
	switch {
	case len(words) == 1 && words[0] == "reset":
		p.tree, p.edits = base.clone(), append(p.edits, words)
	case len(words) == 1 && words[0] == "mend":
		p.tree.mend()
		p.edits = append(p.edits, words)
	case len(words) >= 2:
		p.tree.edit(words[0], words[1], words[2:])
		p.edits = append(p.edits, words)
	}
}

// rebased returns the pull request's edits applied to another tree.
func (p *pullRequest) rebased(onto repository) repository {
	moved := pullRequest{tree: onto.clone()}
	for _, words := range p.edits {
		moved.edit(onto, words)
	}
	return moved.tree
}

// pullStep runs a line of the form "pr VERB NUMBER [CHANGE]". It ignores one that does not fit.
func (w *world) pullStep(verb, target string, change []string) {
	number, _ := strconv.Atoi(target)
	if w.previews == nil || w.repo.head() == "" {
		return
	}
	p := w.previews.pulls[number]
	if (verb == "open" || verb == "fork") && p == nil {
		p = &pullRequest{commits: []pullCommit{{id: w.repo.head()}}, tree: w.git.clone()}
		p.number, p.open, p.fork = number, true, verb == "fork"
		w.previews.pulls[number] = p
	}
	if p == nil || p.merged || p.open == (verb == "reopen") {
		return
	}
	w.label = "pr " + verb
	was := p.forgePull
	if w.changePull(p, verb, change); verb == "edit" {
		return
	}
	if !slices.Contains(p.heads, p.head) {
		p.heads = append(p.heads, p.head)
	}
	if w.repo.setRef(p.ref(), p.head); !p.fork {
		w.repo.setBranch(p.branch(), p.head)
	}
	w.forge.setPull(p.forgePull)
	w.expectPull(p, was)
	w.sendWebhook()
	w.counts["steps "+w.label]++
	if verb == "merge" {
		w.merge(p)
	} else {
		w.endPreviewStep()
	}
}

func (w *world) changePull(p *pullRequest, verb string, change []string) {
	switch verb {
	case "edit":
		p.edit(w.treeOf(p.commits[0].id), change)
	case "force-push":
		if len(p.commits) > 2 || len(change) > 0 && len(p.commits) > 1 {
			p.commits = p.commits[:len(p.commits)-1]
		}
		last := p.commits[len(p.commits)-1]
		p.head, p.tree, p.edits = last.id, w.treeOf(last.id).clone(), p.edits[:last.edits]
		if len(change) > 0 {
			w.commitPull(p, change)
		}
	case "rebase":
		p.commits, p.tree = []pullCommit{{id: w.repo.head()}}, p.rebased(w.git)
		w.commitPull(p, nil)
	case "open", "fork", "push":
		w.commitPull(p, change)
	case "mark":
		p.draft, p.skipped = slices.Contains(change, "draft"), slices.Contains(change, "skip")
	case "close", "merge", "reopen":
		p.open, p.merged = verb == "reopen", verb == "merge"
	default:
		panic("unknown step: pr " + verb)
	}
}

func (w *world) commitPull(p *pullRequest, change []string) {
	p.edit(w.treeOf(p.commits[0].id), change)
	parent := p.commits[len(p.commits)-1].id
	p.head = w.repo.commit(parent, w.render(p.tree), fmt.Sprint("step ", len(w.script), " of ", p.name()))
	p.commits = append(p.commits, pullCommit{p.head, len(p.edits)})
	w.previews.commits[p.head], w.parents[p.head] = p.tree.clone(), parent
}

// treeOf returns the files of a commit of main or of a pull request.
func (w *world) treeOf(commit string) repository {
	if tree, ofPull := w.previews.commits[commit]; ofPull {
		return tree
	}
	return w.commits[commit]
}

// merge fast-forwards main to a pull request with one commit, if it can. Otherwise it squashes the changes.
func (w *world) merge(p *pullRequest) {
	w.label = "commit"
	p.edits = p.edits[:p.commits[len(p.commits)-1].edits]
	risky := slices.ContainsFunc(slices.Collect(maps.Values(w.treeOf(p.head).services())), service.hasRiskyMigration)
	if len(p.commits) == 2 && p.commits[0].id == w.repo.head() && w.treeOf(p.head).after == w.git.after && !risky {
		w.tree = w.treeOf(p.head).clone()
		w.noteNames(w.tree)
		w.push(p.head, nil)
		return
	}
	w.tree = p.rebased(w.tree)
	w.tree.after = w.git.after // the checks of production know no order
	w.tree.mendMigrations()
	w.commit(nil)
}

// sendWebhook tells each source that its pull requests have changed.
func (w *world) sendWebhook() {
	for _, source := range w.status.Sources {
		var hook api.Webhook
		if w.get("/v1/sources/"+source.ID+"/webhook", &hook) != nil {
			continue // the cluster polls the forge too
		}
		if response, err := w.client.Post("http://gitswarm"+hook.Path, "application/json", http.NoBody); err == nil {
			response.Body.Close()
		}
	}
}

// endPreviewStep ends a step that concerns only previews.
func (w *world) endPreviewStep() {
	if !w.hurrying {
		w.awaitPreviews()
		w.settle()
		w.check(nil)
	}
}

// idleStep leaves all previews without requests until they sleep.
func (w *world) idleStep() {
	if w.previews == nil {
		return
	}
	w.awaitPreviews()
	began := time.Now()
	for _, p := range w.previews.expected {
		p.quietSince = began
	}
	time.Sleep(idleTimeout)
	w.endPreviewStep()
}

// visitStep opens each sleeping preview, as a reviewer does.
func (w *world) visitStep() {
	if w.previews == nil {
		return
	}
	for _, p := range w.lookAtPreviews().listed {
		domains := w.domainsOf(p)
		if p.State != "idle" || len(domains) == 0 {
			continue
		}
		domain := sortedKeys(domains)[len(w.script)%len(domains)]
		got, err := w.cluster.request(w.nodes[len(w.script)%len(w.nodes)], domain, w.previews.passwords[p.Name])
		if w.applies("preview wake", w.skipUnlessPlaceable(), w.skipInOverlap()) && got != domains[domain] {
			w.fail("preview wake", "%s was idle, and the response from %s is %q (%v)", p.Name, domain, got, err)
		}
	}
	w.endPreviewStep()
}

// isPreviewStep reports whether the step must leave production alone.
func (w *world) isPreviewStep() bool {
	verb, _, _ := strings.Cut(w.label, " ")
	return slices.Contains([]string{"pr", "preview", "idle", "visit", "age-seeds"}, verb)
}

// recoverPreviews verifies that a good commit gives each open pull request a preview, and that all can be removed.
func (w *world) recoverPreviews() {
	if w.previews == nil {
		return
	}
	for _, number := range sortedKeys(w.previews.pulls) {
		p, target := w.previews.pulls[number], fmt.Sprint(number)
		if p.open && p.tree.listed != w.git.listed && !w.done() {
			w.pullStep("rebase", target, nil)
		}
		if p.open && !p.qualifies() && !p.fork && !w.done() {
			w.pullStep("mark", target, []string{"ready"})
		}
		if !w.done() {
			w.pullStep("push", target, []string{"mend"})
		}
		if !w.done() {
			w.pullStep("close", target, nil)
		}
	}
	for _, p := range w.lookAtPreviews().listed {
		if !w.done() {
			w.run(invocation{args: []string{"preview", "rm", p.Name}})
		}
	}
}
