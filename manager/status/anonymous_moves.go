package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

var codeAnonymousMove = define(Definition{
	Code: "anonymous-volume-moving", Kind: "WAIT", Severity: Info,
	Meaning: "A replica is changing nodes, and waits until its anonymous volumes have been copied.",
	Remedy:  "Wait. If the old node is down, start it, or give up the data with `gitswarm restart`.",
})

// anonymousMoveProblems reports the replicas whose anonymous volumes are known to have files to copy.
func (s Snapshot) anonymousMoveProblems() (found []Problem) {
	for _, record := range s.examined() {
		tasks := s.Tasks[record.Name]
		for i := range tasks {
			task := &tasks[i]
			if !task.AwaitsLineage() || task.LineageMove.Size == 0 {
				continue
			}
			text := s.nameOf(*task) + " " + s.lineageWait(*task)
			if from := task.LineageMove.From; !s.there(from) {
				text += fmt.Sprintf(". Start %s, or give up that data with `gitswarm restart %s`", s.Hostname(from), task.Service)
			}
			found = append(found, Problem{Code: codeAnonymousMove, Subject: string(record.Name), Service: task.Service, Since: task.Created, Text: text})
		}
	}
	return found
}

func (s Snapshot) lineageWait(task swarm.Task) string {
	size := ""
	if task.LineageMove.Size > 0 {
		size = " (" + bytesize.Text(task.LineageMove.Size) + ")"
	}
	return fmt.Sprintf("waits for its anonymous volumes%s to be copied from %s to %s", size, s.Hostname(task.LineageMove.From), s.Hostname(task.Node))
}

// lineageWaits describes the replicas that still need a node's anonymous volumes in order to leave it.
func (s Snapshot) lineageWaits(node swarm.NodeID) (waits []string) {
	drained := s.node(node).Availability == swarm.NodeDrained
	for _, record := range s.Stacks {
		tasks := s.Tasks[record.Name]
		for _, task := range tasks {
			if task.LineageMove == nil || task.LineageMove.From != node || task.LineageMove.Stage >= swarm.LineageSkipped {
				continue
			}
			name := string(record.Name) + "/" + swarm.SlotName(task.Service.Name(), task.Slot)
			followed := slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Replica() == task.Replica() && t.Created.After(task.Created) })
			switch {
			case task.AwaitsLineage():
				waits = append(waits, name+" "+s.lineageWait(task))
			case task.Status.State == swarm.TaskRejected && drained && !followed && !record.IsStopped():
				waits = append(waits, name+" waits for another attempt to move: "+task.Status.Message)
			}
		}
	}
	return waits
}
