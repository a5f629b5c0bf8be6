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
	for _, r := range s.Stacks {
		content, _ := s.ContentOf(Target(r))
		if content == nil || r.Removing {
			continue
		}
		var moved []string
		for _, service := range content.Services {
			latest, known := s.Tag(service.Task.Image)
			if known && service.ImageUpdate.Track != swarm.TrackDigest && service.Image.Manifest != "" && latest != service.Image.Manifest && !slices.Contains(moved, service.Task.Image) {
				moved = append(moved, service.Task.Image)
			}
		}
		if len(moved) > 0 {
			text := fmt.Sprintf("a newer image is available for %s", FirstFew(moved))
			found = append(found, Problem{Code: codeImageOutdated, Stack: r.Name, Subject: string(r.Name), Text: text, Command: fmt.Sprintf("gitswarm restart %s --pull", r.Name)})
		}
	}
	return found
}
