package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// Removal thresholds: what a commit may remove without approval.
const (
	askStacks  = 2  // stacks of one source, within a day
	askPercent = 20 // of the services of one source, within a day
)

// Deletions is what a commit of a source removes, for JudgeDeletions.
type Deletions struct {
	Source   swarm.Source
	Moved    bool              // branch or path differ from what was last read
	Stacks   []swarm.StackName // that the commit removes, sorted
	Services []swarm.ServiceID // that the commit removes, those of Stacks included, sorted
	Owning   []swarm.StackName // of Stacks: those that own volumes
	Data     []string          // the volumes and host directories that Stacks leave behind
	WithKeys []swarm.StackName // of Stacks: those that have keys in the key-value store
	Keeping  bool              // the commit removes a service with volumes from a stack that stays
	Left     int               // stacks of the source that stay
	Unread   []swarm.StackName // new stacks that could not be read, sorted
	Existing int               // services of the source before the commit

	// What earlier commits removed within the last day.
	RecentStacks   int
	RecentServices int
}

// JudgeDeletions answers Allow, or Ask with the reason: data that
// is removed by mistake can't be restored.
func JudgeDeletions(d Deletions) swarm.Verdict {
	why := d.why()
	if why == "" {
		return swarm.Verdict{Answer: swarm.Allow}
	}
	if len(d.Data) > 0 {
		why += "; no service would use the data in " + strings.Join(d.Data, ", ")
	}
	return swarm.Verdict{Answer: swarm.Ask, Why: why}
}

// OfStaying is what remains to be judged if only these services go, of stacks that stay.
func (d Deletions) OfStaying(services []swarm.ServiceID) Deletions {
	d.Stacks, d.Owning, d.Data, d.WithKeys, d.Services = nil, nil, nil, nil, services
	return d
}

func (d Deletions) why() string {
	if !d.Source.Approved {
		return "the first deployment from a source needs your approval"
	}
	if len(d.Services) == 0 && len(d.Stacks) == 0 {
		return ""
	}
	switch {
	case d.Moved:
		return "the source's branch or path changed, which removes " + names(d.Services)
	case len(d.Owning) > 0:
		own := "owns"
		if len(d.Owning) > 1 {
			own = "own"
		}
		return fmt.Sprintf("this change removes %s, which %s volumes", stacks(d.Owning), own)
	case len(d.Data) > 0:
		return "this change removes " + stacks(d.Stacks)
	case len(d.WithKeys) > 0:
		return "this change removes " + stacks(d.WithKeys) + ", whose keys in the key-value store would be deleted after 7 days"
	case len(d.Stacks) > 0 && len(d.Unread) > 0:
		return "stack " + prose.Join(d.Unread, ", ") + " cannot be loaded, and may be the new name of " + prose.Join(d.Stacks, ", ")
	case len(d.Stacks) > 0 && d.Left == 0:
		return "this change removes the last stack of the source"
	case len(d.Stacks) > 0 && len(d.Stacks)+d.RecentStacks >= askStacks:
		return fmt.Sprintf("this change removes %s, for a total of %d stacks removed within a day", stacks(d.Stacks), len(d.Stacks)+d.RecentStacks)
	}
	if len(d.Stacks) == 0 && len(d.Services) == 1 && d.RecentServices == 0 && !d.Keeping {
		return "" // a commit brings it back as it was
	}
	removed, all := len(d.Services)+d.RecentServices, d.Existing+d.RecentServices
	if removed*100 >= askPercent*all {
		return fmt.Sprintf("with this change, %d of %d services are removed within a day; this change removes %s", removed, all, names(d.Services))
	}
	return ""
}

// stacks writes "stack shop" or "stacks blog, shop".
func stacks(names []swarm.StackName) string {
	if len(names) == 1 {
		return "stack " + string(names[0])
	}
	return "stacks " + prose.Join(names, ", ")
}

// names lists a few services and counts the rest.
func names(services []swarm.ServiceID) string {
	const shown = 5
	return prose.List(slices.Sorted(slices.Values(services)), shown)
}
