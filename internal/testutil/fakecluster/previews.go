package fakecluster

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// Rehearsed gives a preview its data and the result of its rehearsal.
func (c *Cluster) Rehearsed(name string, data previewenv.Volume, rehearsal previewenv.Rehearsal) {
	c.update(func(s *state) {
		for _, p := range previewenv.Join(s.stacks, view{state: *s}.PreviewRecord) {
			if p.Name == name {
				p.Request.DataFrom, p.Data.Volumes = source, []previewenv.Volume{data}
				rehearsal.Subject, rehearsal.Ended = p.RehearsalSubject(), time.Now()
				p.Rehearsal = rehearsal
				s.previews = append([]previewenv.Record{p.Record()}, s.previews...)
			}
		}
	})
}

func (v view) PreviewRecord(_ swarm.SourceID, name string) (previewenv.Record, bool) {
	if at := slices.IndexFunc(v.previews, func(r previewenv.Record) bool { return r.Name == name }); at >= 0 {
		return v.previews[at], true
	}
	return previewenv.Record{}, false
}
