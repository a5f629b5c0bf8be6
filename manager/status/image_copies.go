package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// CheckImage covers the copies of an image that exists only in the cluster.
const CheckImage DataKind = "image copies"

// imageRepairGrace delays the alert about an image, so that the leader can replace a lost copy first.
const imageRepairGrace = time.Minute

// ImageCopies is the API view of a built or pushed image that a stack uses.
type ImageCopies struct {
	Stack  swarm.StackName `json:"stack"`
	Image  string          `json:"image"`
	Copies int             `json:"copies" doc:"on nodes that are not down"`

	record swarm.ClusterImage
}

// imageCopies ignores previews. During a rollout, two builds have the same name; the one with fewer
// copies is reported.
func (s Snapshot) imageCopies() (all []ImageCopies) {
	for _, image := range s.Images {
		for _, service := range image.Services {
			if !slices.ContainsFunc(s.Stacks, func(r swarm.StackRecord) bool { return r.Name == service.Stack() && r.Preview == nil }) {
				continue
			}
			next := ImageCopies{Stack: service.Stack(), Image: image.Name(), record: image}
			for _, node := range image.Nodes {
				if s.there(node) {
					next.Copies++
				}
			}
			if at := slices.IndexFunc(all, func(c ImageCopies) bool { return c.Stack == next.Stack && c.Image == next.Image }); at < 0 {
				all = append(all, next)
			} else if next.Copies < all[at].Copies {
				all[at] = next
			}
		}
	}
	return all
}

// imageChecks fails for each image that has no copy, or only one although the cluster has more nodes.
func (s Snapshot) imageChecks() (all []DataCheck) {
	var usable int
	var changed time.Time
	for _, node := range s.Nodes {
		if changed = latest(changed, node.Since); node.Availability != swarm.NodeDrained {
			usable++
		}
	}
	for _, image := range s.imageCopies() {
		c := DataCheck{Event: swarm.NewsImageAtRisk, Instance: fmt.Sprint(image.Copies), action: listNodes}
		switch {
		case image.Copies == 0 && image.record.Pushed:
			c.Text = "no node that is up has this image, so new replicas cannot start until one returns or you push it again"
		case image.Copies == 0:
			c.Text = "no node that is up has this image, so new replicas cannot start until one returns or it is rebuilt"
			c.Cause = s.rebuildFailure(image)
		case image.Copies < min(usable, swarm.ImageCopies):
			c.Text, c.Cause = "only one node has this image", image.record.Problem
		default:
			c = passed
		}
		if c.failing() && image.record.Problem == "" {
			c.NotBefore = changed.Add(imageRepairGrace)
		}
		c.Kind, c.Stack, c.Image = CheckImage, image.Stack, image.Image
		all = append(all, c)
	}
	return all
}

// rebuildFailure returns why the rebuild of a lost image has failed or cannot start, or "".
func (s Snapshot) rebuildFailure(image ImageCopies) string {
	at := slices.IndexFunc(s.Stacks, func(r swarm.StackRecord) bool { return r.Name == image.Stack })
	if stack, found := s.contentWithSteps(Target(s.Stacks[at])); found {
		for _, service := range stack.Services {
			if build, _ := s.build(service.BuildID); build.Error != "" && service.Image.Manifest == image.record.Manifest {
				return build.Error
			}
		}
	}
	return ""
}
