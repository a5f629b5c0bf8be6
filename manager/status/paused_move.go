package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// pausedMoveProblems reports a service that another stack has stopped for a paused rollout, and that does not
// serve there either.
func (s Snapshot) pausedMoveProblems(r swarm.StackRecord) []Problem {
	next := rollBack(r.Name)
	if r.Healthy.Content == "" {
		next = stopStack(r.Name)
	}
	for _, giver := range s.Stacks {
		if giver.Joint.StalledBy != r.Name || !giver.Joint.MayReturn() {
			continue
		}
		if name := s.downAfterMove(giver, r); name != "" {
			return []Problem{{
				Code: codeStackDegraded, Subject: string(r.Name), Service: swarm.NewServiceID(r.Name, name), Action: next,
				Text: fmt.Sprintf("%s is down because its move is paused; push a fix, or return it to stack %s", name, giver.Name),
			}}
		}
	}
	return nil
}

// downAfterMove returns a service of the receiver that has the name or the data of one of the giver's, if
// neither of the two serves.
func (s Snapshot) downAfterMove(giver, receiver swarm.StackRecord) string {
	from, _ := s.ContentOf(giver.Joint.From)
	to, _ := s.ContentOf(receiver.Accepted)
	if from == nil || to == nil {
		return ""
	}
	down := func(stack swarm.StackName, service swarm.Service) bool {
		longRunning := !service.Mode.Job() && service.Schedule.Line == "" && service.PreStart == nil
		return longRunning && !slices.ContainsFunc(s.Tasks[stack], func(t swarm.Task) bool {
			return t.Service.Name() == service.Name && t.Run == nil && serves(t)
		})
	}
	kept, _ := s.ContentOf(giver.Accepted)
	for _, service := range to.Services {
		writer := swarm.Writer{Stack: receiver.Name, Spec: &service.Task}
		for _, old := range from.Services {
			_, stays := kept.Service(old.Name)
			takesName := old.Name == service.Name && (giver.Removing || !stays) && down(giver.Name, old)
			takesData := len(writer.Shared(swarm.Writer{Stack: giver.Name, Spec: &old.Task})) > 0
			if (takesName || takesData) && down(receiver.Name, service) {
				return service.Name
			}
		}
	}
	return ""
}
