package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// movedTagProblems reports image tags that now point to a different image than the one deployed. It
// does not contact registries; it uses the results of earlier lookups. The cluster never deploys
// the newer image automatically.
func (s Snapshot) movedTagProblems() []Problem {
	if s.Tag == nil {
		return nil
	}
	var found []Problem
	for _, r := range s.examined() {
		content, _ := s.ContentOf(Target(r))
		if content == nil || r.Removing {
			continue
		}
		if moved := s.movedTags(content); len(moved) > 0 && !s.newestImagesFailed(r) {
			text := fmt.Sprintf("a newer image is available for %s", FirstFew(moved))
			found = append(found, Problem{Code: codeImageOutdated, Stack: r.Name, Subject: string(r.Name), Text: text, Action: updateImages(r.Name)})
		}
	}
	return found
}

func (s Snapshot) movedTags(content *swarm.Stack) (moved []string) {
	for _, service := range content.Services {
		latest, known := s.Tag(service.Task.Image)
		differs := known && service.Image.Manifest != "" && latest != service.Image.Manifest
		if differs && service.ImageUpdate.Track != swarm.TrackDigest && !slices.Contains(moved, service.Task.Image) {
			moved = append(moved, service.Task.Image)
		}
	}
	return moved
}

// newestImagesFailed reports whether the commit that runs, or another with the same content, was already
// rolled back with the images that a pull would bring.
func (s Snapshot) newestImagesFailed(r swarm.StackRecord) bool {
	target := Target(r)
	return slices.ContainsFunc(r.History, func(ended swarm.Ended) bool {
		sameCommit := func(as swarm.Rendered) bool {
			return as.Revision == ended.To.Revision && as.Variables == ended.To.Variables
		}
		hadSameContent := func(e swarm.Ended) bool { return e.To.Content == target.Content && sameCommit(e.To) }
		if !quarantined(r, ended.To) || !sameCommit(target) && !slices.ContainsFunc(r.History, hadSameContent) {
			return false
		}
		content, known := s.ContentOf(ended.To)
		return known && len(s.movedTags(content)) == 0
	})
}
