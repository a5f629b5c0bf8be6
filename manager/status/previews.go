package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// PreviewMark identifies the pull request preview that a stack belongs to.
type PreviewMark struct {
	Name   string    `json:"name"`
	Source string    `json:"source"`
	Ref    string    `json:"ref" doc:"git ref as requested"`
	By     string    `json:"by,omitempty"`
	Until  time.Time `json:"until" doc:"when the preview expires and is removed"`
	URLs   []string  `json:"urls,omitempty"`

	Idle *time.Time `json:"idle,omitempty" doc:"when the containers were stopped for lack of requests; the next request starts them"`
}

// split separates the snapshot into production stacks and preview stacks, so that previews never
// affect the reported health of the cluster.
func (s Snapshot) split() (production Snapshot, previews []swarm.StackRecord) {
	isPreview := map[swarm.StackName]bool{}
	for i := range s.Stacks {
		if record := &s.Stacks[i]; record.Preview != nil {
			previews, isPreview[record.Name] = append(previews, *record), true
		}
	}
	if len(previews) == 0 {
		return s, nil
	}
	s.Stacks = slices.DeleteFunc(slices.Clone(s.Stacks), func(r swarm.StackRecord) bool { return isPreview[r.Name] })
	s.Endpoints = slices.DeleteFunc(slices.Clone(s.Endpoints), func(e swarm.Endpoint) bool { return isPreview[e.Service.Stack()] })
	return s, previews
}

// previewOf returns the PreviewMark of a stack, or nil if the stack is not a preview.
func previewOf(r swarm.StackRecord, content *swarm.Stack) *PreviewMark {
	preview := r.Preview
	if preview == nil {
		return nil
	}
	return &PreviewMark{
		Name: preview.Name, Source: string(preview.Source), Ref: preview.Ref, By: preview.By, Until: preview.Until, URLs: content.URLs(), Idle: optionalTime(preview.Idle),
	}
}
