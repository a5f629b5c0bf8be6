package operations

import (
	"fmt"
	"slices"
	"time"
)

// commit plans the working tree on a branch, pushes it to main, and compares.
func (w *world) commit(edit []string) {
	if !w.local && len(w.tree.stacks) > 0 {
		w.push(w.newCommit(w.repo.head()), edit)
	}
}

func (w *world) newCommit(parent string) string {
	id := w.repo.commit(parent, w.files(w.tree), fmt.Sprint("step ", len(w.script)))
	w.parents[id] = parent
	return id
}

// forcePush drops the newest commit. With an edit, it pushes another one in its place.
func (w *world) forcePush(edit []string) {
	id := w.parents[w.repo.head()]
	if id == "" || w.commits[id].listed != w.git.listed { // a source cannot lose its environment
		return
	}
	if w.tree = w.commits[id].clone(); len(edit) > 0 {
		w.edit(edit)
		id = w.newCommit(id)
	}
	w.push(id, nil)
}

func (w *world) push(id string, edit []string) {
	var plans []plan
	if w.hurried == nil { // otherwise the cluster changes between the plan and the push
		w.awaitFirstWrites()
		w.repo.setBranch("try", id)
		plans = w.plans("try")
	}
	w.repo.setBranch("main", id)
	if p := w.pushed(); w.label != "commit" && !w.hurrying {
		w.checkPipeline(p)
	}
	if w.fetch(); w.hurrying {
		return
	}
	w.settle()
	w.checkPlans(plans)
	w.checkHeld()
	w.checkScale()
	if len(edit) == 2 && edit[0] == "bump" && w.hurried == nil {
		w.checkHarmlessCommit(stackOf(edit[1]))
	}
	w.check(nil)
}

// fetch has the cluster fetch main, as a webhook does.
func (w *world) fetch() {
	for _, source := range w.status.Sources {
		w.quietly("source", "sync", source.ID)
	}
}

// hurry takes a step and then only pauses, so that the next step meets the cluster at work. The
// checks after that step cover both.
func (w *world) hurry(delay string, words []string) {
	pause, err := time.ParseDuration(delay)
	must(err)
	if w.hurried == nil {
		w.hurried = new(w.observation)
	}
	w.hurrying = true
	w.act(words)
	if w.hurrying = false; w.previews != nil && !w.isPreviewStep() {
		w.previews.productionHurried = true
	}
	time.Sleep(pause)
	w.observe()
	w.log.WriteString(w.summary())
	w.noteProblems()
	w.counts["steps that did not wait for the cluster"]++
}

func (w *world) restartDaemon(node, delay string) {
	if node == "LEADER" {
		node = w.cluster.leader()
	}
	pause, err := time.ParseDuration(delay)
	if err != nil || !slices.Contains(w.nodes, node) {
		return
	}
	leader := w.cluster.leader()
	w.cluster.restartDaemon(node, pause)
	if w.cluster.leader() != leader {
		w.counts["leader changes"]++
	}
	w.settle()
	if w.hurried == nil { // a commit may have removed services
		w.checkStillRunning()
	}
	w.check(nil)
}
