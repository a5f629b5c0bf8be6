package status

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// domainConflictProblems reports services whose routes are inactive because another stack owns the
// domain. Normally a rollout waits until the domain is free. Routes from Traefik labels can bypass
// that wait, because they can appear long after the rollout.
func (s Snapshot) domainConflictProblems(r swarm.StackRecord) []Problem {
	content, _ := s.ContentOf(Target(r))
	if content == nil || s.Hosts == nil || r.Removing {
		return nil
	}
	var texts []string
	for _, service := range content.Services {
		if err := s.Hosts(swarm.NewServiceID(r.Name, service.Name), service.Routes); err != nil {
			texts = append(texts, fmt.Sprintf("%s is not receiving HTTP requests yet: %v", service.Name, err))
		}
	}
	if len(texts) == 0 {
		return nil
	}
	if more := len(texts) - 1; more > 0 {
		texts[0] += fmt.Sprintf(" (+%d more)", more)
	}
	return []Problem{{Code: codeDomainConflict, Subject: string(r.Name), Text: texts[0], Command: "gitswarm route ls"}}
}
