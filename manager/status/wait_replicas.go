package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// judgeServices evaluates what runs now, while no rollout does.
func (w wait) judgeServices(r swarm.StackRecord) (Outcome, bool) {
	name := fmt.Sprintf("%s: %s", r.Name, Target(r).Revision.Short())
	if outcome, found := w.incompleteDataOutcome(r); found {
		return outcome, true
	}
	waits, final := w.unsettled(r)
	switch {
	case w.lostToRollback(r):
		return Outcome{CodeFailed, "rolled-back", fmt.Sprintf("%s: %s was rolled back: %s", r.Name, r.Rollout.To.Revision.Short(), r.Rollout.Why)}, true
	case len(waits) == 0 && len(w.goal.Services) > 0:
		return Outcome{CodeHealthy, "healthy", w.replicasText(r)}, true
	case len(waits) == 0 && awaitsVerification(r):
		return Outcome{Text: name + " is about to be retried"}, false
	case len(waits) == 0:
		return Outcome{CodeHealthy, "healthy", name + " is healthy"}, true
	case final:
		word := "down"
		if w.stackOf(r).Runtime == RuntimeHealthy { // what was there before serves on
			word = "failed"
		}
		return Outcome{CodeFailed, word, fmt.Sprintf("%s failed after its rollout: %s", name, FirstFew(waits))}, true
	}
	return Outcome{Text: fmt.Sprintf("%s is not ready: %s", name, FirstFew(waits))}, false
}

// lostToRollback reports whether a rollback has removed one of the goal's services.
func (w wait) lostToRollback(r swarm.StackRecord) bool {
	content, known := w.ContentOf(Target(r))
	return known && r.Rollout.Phase == swarm.PhaseRolledBack && slices.ContainsFunc(w.goal.Services, func(name string) bool {
		_, exists := content.Service(name)
		return !exists
	})
}

// replicasText: "shop/web 3/3, db 1/1".
func (w wait) replicasText(r swarm.StackRecord) string {
	var counts []string
	for _, service := range w.stackOf(r).Services {
		if name := swarm.ServiceID(service.ID).Name(); slices.Contains(w.goal.Services, name) {
			counts = append(counts, fmt.Sprintf("%s %d/%d", name, service.Replicas.Well, service.Replicas.Of))
		}
	}
	return fmt.Sprintf("%s: %s", r.Name, strings.Join(counts, ", "))
}

// unsettled lists what is not as it must be, of the goal's services or of the whole
// stack, and whether some of it needs an operator.
func (w wait) unsettled(r swarm.StackRecord) (waits []string, final bool) {
	content, known := w.ContentOf(Target(r))
	if !known {
		return []string{"waiting for the revision to load"}, false
	}
	tasks, _ := swarm.SplitRuns(w.Tasks[r.Name])
	for _, service := range content.Services {
		if len(w.goal.Services) > 0 && !slices.Contains(w.goal.Services, service.Name) {
			continue
		}
		count := w.count(r, service, tasks)
		waits, final = append(waits, count.waits...), final || count.final
	}
	for _, task := range tasks {
		if _, stays := content.Service(task.Service.Name()); !stays && len(w.goal.Services) == 0 {
			waits = append(waits, w.leaving([]swarm.Task{task}, 0)...)
		}
	}
	return waits, final
}
